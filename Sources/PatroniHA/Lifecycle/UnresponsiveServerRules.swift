// Rules for a running postmaster whose status query timed out.

import PatroniClusterModel
import PatroniSupport

enum UnresponsiveServerRules {
    static let table = RuleTable(
        "not-answering",
        "PostgreSQL is running but did not respond to the agent's status query in time.",
        when: { if case .unresponsive = $0.server { true } else { false } },
        [
            Rule(
                "give-way",
                """
                If the primary stays unresponsive and a replica can take over, the agent kills PostgreSQL after a \
                final check. The old primary then cannot resume after the failover. The timeout is half of ttl, or \
                typically 5 s if sealed failover (fast failover) is available.
                """
            ) { situation in
                guard situation.holdsLeaderLock, !situation.isPaused, situation.ruleState.role == .primary,
                    let since = situation.ruleState.unresponsiveSince,
                    situation.observation.now - since >= timeoutBeforeKill(situation)
                else { return nil }
                return situation.decideIfFailoverIsPossible(killUnlessAlive(situation))
            },
            Rule(
                "primary-without-key",
                """
                If an unresponsive primary does not hold the leader lock, the agent stops PostgreSQL to prevent \
                split-brain. An unresponsive primary might still accept writes (HA-133).
                """
            ) {
                situation in
                guard !situation.holdsLeaderLock, situation.leader != nil || situation.remainingLease == .zero,
                    situation.ruleState.role == .primary,
                    !situation.isPaused
                else { return nil }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedWithoutLock)
            },
            Rule(
                "wait",
                """
                If PostgreSQL is not responding, the agent retries in the next HA loop cycle, because the server or \
                its storage might only be overloaded (HA-037).
                """
            ) { situation in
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
        situation.settings.timeoutBeforeKillingPrimary(in: situation.cluster)
    }
}

extension ClusterSettings {
    /// How long a primary must be unresponsive and inactive before it is killed.
    package func timeoutBeforeKillingPrimary(in cluster: Cluster?) -> Duration {
        cluster?.sealedFailoverObstacle(self) == nil
            ? min(max(.seconds(5), effectiveSealedFailoverSilence), ttl / 2) : ttl / 2
    }
}
