// Rules for a running postmaster whose status query timed out.

import PatroniClusterModel
import PatroniSupport

enum UnresponsiveServer {
    static let table = RuleTable(
        "not-answering", "A postmaster runs that did not answer within its deadline.",
        when: { if case .unresponsive = $0.server { true } else { false } },
        [
            Rule(
                "give-way",
                "A primary that has shown no sign of life for half a ttl (5 s with sealed failover) and fails a final check is killed, so that it cannot resume after the failover."
            ) { situation in
                guard situation.holdsLeaderLock, !situation.isPaused, situation.ruleState.role == .primary,
                    let since = situation.ruleState.unresponsiveSince,
                    situation.observation.now - since >= timeout(situation)
                else { return nil }
                return situation.whenFailoverIsPossible(killUnlessAlive(situation))
            },
            Rule("primary-without-key", "Another member leads or may, and this one may still accept writes (HA-133).") {
                situation in
                guard !situation.holdsLeaderLock, situation.leader != nil || situation.remainingLease == .zero,
                    situation.ruleState.role == .primary,
                    !situation.isPaused
                else { return nil }
                return .act(.begin(.demote(.immediateWithoutLock)), because: .demotedWithoutLock)
            },
            Rule("wait", "Busy, or its disk is; the next look tells (HA-037).") { situation in
                guard case .unresponsive(let why) = situation.server else { return nil }
                let evidence =
                    recentSignOfLife(situation).map { "; PostgreSQL is left running because \($0.text)" } ?? ""
                return .settled(.serverUnresponsive(why + evidence), again: .seconds(1))
            },
        ])

    /// Kills the primary unless a final check finds it alive. The check runs after the other members have been queried,
    /// so that nothing slow happens between it and the kill.
    private static func killUnlessAlive(_ situation: Situation) -> Decision? {
        if situation.facts.liveness == nil { return .fetch(.liveness) }
        return recentSignOfLife(situation) == nil
            ? .act(.begin(.demote(.immediate)), because: .stoppedUnresponsive) : nil
    }

    private static func recentSignOfLife(_ situation: Situation) -> SignOfLife? {
        guard case .seen(let sign, let at) = situation.facts.liveness, situation.isWithin(timeout(situation), of: at)
        else { return nil }
        return sign
    }

    private static func timeout(_ situation: Situation) -> Duration {
        situation.cluster?.sealingObstacle(situation.settings) == nil
            ? min(max(.seconds(5), situation.settings.takeoverSilence), situation.settings.ttl / 2)
            : situation.settings.ttl / 2
    }
}
