// Rules for a running postmaster whose status query timed out.

import PatroniClusterModel
import PatroniSupport

enum NotAnswering {
    static let table = RuleTable(
        "not-answering", "A postmaster runs that did not answer within its deadline.",
        when: { if case .unresponsive = $0.server { true } else { false } },
        [
            Rule(
                "give-way",
                "A primary that has shown no sign of life for half a ttl (5 s with sealed failover) and fails a final check is killed, so that it cannot resume after the failover."
            ) { now in
                guard now.holdsLeaderKey, !now.isPaused, now.memory.role == .primary,
                    let since = now.memory.unresponsiveSince, now.observation.now - since >= timeout(now)
                else { return nil }
                return now.whenFailoverIsPossible(killUnlessAlive(now))
            },
            Rule("primary-without-key", "Another member leads or may, and this one may still accept writes (HA-133).") {
                now in
                guard !now.holdsLeaderKey, now.leader != nil || now.leaseLeft == .zero, now.memory.role == .primary,
                    !now.isPaused
                else { return nil }
                return .act(.begin(.demote(.immediateWithoutKey)), because: .demotedWithoutKey)
            },
            Rule("wait", "Busy, or its disk is; the next look tells (HA-037).") { now in
                guard case .unresponsive(let why) = now.server else { return nil }
                let evidence = recentSignOfLife(now).map { "; PostgreSQL is left running because \($0.text)" } ?? ""
                return .settled(.serverDoesNotAnswer(why + evidence), again: .seconds(1))
            },
        ])

    /// Kills the primary unless a final check finds it alive. The check runs after the other members have been queried,
    /// so that nothing slow happens between it and the kill.
    private static func killUnlessAlive(_ now: Situation) -> Decision? {
        if now.facts.liveness == nil { return .ask(.liveness) }
        return recentSignOfLife(now) == nil ? .act(.begin(.demote(.immediate)), because: .stoppedUnresponsive) : nil
    }

    private static func recentSignOfLife(_ now: Situation) -> SignOfLife? {
        guard case .seen(let sign, let at) = now.facts.liveness, now.isWithin(timeout(now), of: at) else { return nil }
        return sign
    }

    private static func timeout(_ now: Situation) -> Duration {
        now.cluster?.sealingObstacle(now.settings) == nil
            ? min(max(.seconds(5), now.settings.takeoverSilence), now.settings.ttl / 2) : now.settings.ttl / 2
    }
}
