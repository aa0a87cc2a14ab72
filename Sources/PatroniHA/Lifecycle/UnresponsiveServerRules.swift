// Rules for a running postmaster whose status query timed out.

import PatroniClusterModel
import PatroniSupport

enum UnresponsiveServerRules {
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
                    situation.observation.now - since >= timeoutBeforeKill(situation)
                else { return nil }
                return situation.decideIfFailoverIsPossible(killUnlessAlive(situation))
            },
            Rule("primary-without-key", "Another member leads or may, and this one may still accept writes (HA-133).") {
                situation in
                guard !situation.holdsLeaderLock, situation.leader != nil || situation.remainingLease == .zero,
                    situation.ruleState.role == .primary,
                    !situation.isPaused
                else { return nil }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedWithoutLock)
            },
            Rule("wait", "Busy, or its disk is; the next look tells (HA-037).") { situation in
                guard case .unresponsive(let why) = situation.server else { return nil }
                let evidence =
                    recentSignOfLife(situation).map { "; PostgreSQL is left running because \($0.text)" } ?? ""
                return .endCycle(.serverUnresponsive(why + evidence), again: .seconds(1))
            },
        ])

    /// Returns the decision to kill the unresponsive primary, unless one more liveness check finds it alive. That check
    /// runs after the slow queries of the other members, so that its result is current when the primary is killed.
    private static func killUnlessAlive(_ situation: Situation) -> Decision? {
        if situation.facts.ownPrimaryLiveness == nil { return .fetch(.ownPrimaryLiveness) }
        return recentSignOfLife(situation) == nil
            ? .act(.startJob(.demote(.immediate)), because: .stoppedUnresponsivePrimary) : nil
    }

    private static func recentSignOfLife(_ situation: Situation) -> SignOfLife? {
        guard case .seen(let sign, let at) = situation.facts.ownPrimaryLiveness,
            situation.hasElapsed(lessThan: timeoutBeforeKill(situation), since: at)
        else { return nil }
        return sign
    }

    private static func timeoutBeforeKill(_ situation: Situation) -> Duration {
        situation.cluster?.sealedFailoverObstacle(situation.settings) == nil
            ? min(max(.seconds(5), situation.settings.effectiveSealedFailoverSilence), situation.settings.ttl / 2)
            : situation.settings.ttl / 2
    }
}
