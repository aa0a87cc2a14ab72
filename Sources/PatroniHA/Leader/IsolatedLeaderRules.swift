// Rules for a leader that is isolated from all replicas but can still reach the DCS.

import PatroniClusterModel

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
            },
            Rule(
                "give-way",
                """
                The agent demotes a primary that no member can reach, and releases the leader lock. It first waits \
                until the synchronous standbys needed for a takeover have reported the primary as unreachable, and \
                one of them could be promoted and commit. The isolated primary cannot complete any commits.
                """
            ) { situation in
                guard situation.settings.isSynchronous, isIsolated(situation), let cluster = situation.cluster,
                    cluster.sealedFailoverObstacle(situation.settings) == nil
                else { return nil }
                let missing = cluster.members.filter { member in
                    member.sealedFailoverStatus?.unreachableLeader == situation.me
                        && cluster.sync.hasStandby(member.name)
                }
                guard hasSuccessor(among: missing, situation) else { return nil }
                return .act(
                    .startJob(.demote(.immediate)), because: .demotingBecauseUnreachable(by: missing.map(\.name)))
            },
            Rule(
                "give-way-without-sync",
                """
                With asynchronous replication, the agent demotes the primary and releases the leader lock if all other \
                members report the primary as unreachable. This requires a replica that is eligible for promotion and \
                within maximum_lag_on_failover.
                """
            ) { situation in
                guard situation.settings.takeoverListKey == .successors, situation.isPrimary, isIsolated(situation),
                    let cluster = situation.cluster
                else { return nil }
                let others = cluster.members.filter { $0.name != situation.me }
                guard others.allSatisfy({ $0.sealedFailoverStatus?.unreachableLeader == situation.me }),
                    hasSuccessor(among: others.filter { $0.timeline == situation.timeline }, situation)
                else { return nil }
                return .act(
                    .startJob(.demote(.immediate)), because: .demotingBecauseUnreachable(by: others.map(\.name)))
            },
        ])

    private static func isIsolated(_ situation: Situation) -> Bool {
        situation.mayBeWritable && !situation.observation.sealedFailover.isReachableByAnyMember
    }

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

    /// The leader cannot query the members, so the election uses their member keys.
    private static func hasSuccessor(among members: [Member], _ situation: Situation) -> Bool {
        guard let cluster = situation.cluster else { return false }
        var election = Election(
            withoutLeaderOf: cluster, situation.settings, replicas: members.map(PeerStatus.init(publishedBy:)))
        election.requireCommits(without: situation.me, cluster, situation.settings)
        if !situation.settings.isSynchronous { election.required.leaderLSN = situation.ownLSN }
        return election.winner != nil
    }
}
