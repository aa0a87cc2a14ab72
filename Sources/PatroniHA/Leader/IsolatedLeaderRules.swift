// The rule for a leader that still holds the lock, although a sealed failover has replaced it.

import PatroniClusterModel

/// A leader that reaches the DCS but no member keeps its primary, as under Patroni. The clients might be on either side.
enum IsolatedLeaderRules {
    static let table = RuleTable(
        "unheard-leader",
        """
        This member has renewed the leader lock, but a replica is allowed to take over before the lock expires (sealed \
        failover).
        """,
        when: { $0.holdsLeaderLock && $0.facts.lockRenewal == .held && $0.job == nil && !$0.isPaused },
        [
            Rule(
                "replaced",
                """
                If the /sync or /successors key shows that another member has taken over in a sealed failover (fast \
                failover), the agent demotes the primary and releases the leader lock.
                """
            ) { situation in
                memberThatReplacedThisLeader(situation).map {
                    .act(.startJob(.demote(.immediate)), because: .demotingBecauseReplaced(by: $0))
                }
            }
        ])

    /// Returns the member that has replaced this leader, or nil if there is none.
    private static func memberThatReplacedThisLeader(_ situation: Situation) -> MemberName? {
        guard let cluster = situation.cluster else { return nil }
        // Check the assigned role instead of `mayBeWritable`. The leader lock must be released even if the fencer has
        // already terminated PostgreSQL, which can happen with asynchronous replication.
        if situation.ruleState.role == .primary,
            let name = situation.observation.sealedFailover.replacementLeader
                ?? cluster.memberThatReplaced(leader: situation.me, in: cluster.successors)
        {
            return name
        }
        guard situation.mayBeWritable else { return nil }
        // If `/sync` names another leader, treat that member as the successor even if `synchronous_mode` is now off.
        // Otherwise this primary would stay suspended forever, because a suspended primary cannot rewrite `/sync`.
        if situation.observation.sealedFailover.isReplacedAsLeader,
            !situation.settings.isSynchronous || situation.runningServer == nil,
            let name = cluster.sync.leader, !name.matches(situation.me)
        {
            return name
        }
        return situation.settings.isSynchronous
            ? cluster.memberThatReplaced(leader: situation.me, in: TakeoverList(cluster.sync)) : nil
    }
}
