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
                The agent demotes a primary that no member can reach, and releases the leader lock, if a successor is ready \
                among the members that report the primary as unreachable. With asynchronous replication, all other members \
                must report that. If there are several replicas, the successor must reach another one.
                """
            ) { situation in
                guard isIsolated(situation), let cluster = situation.cluster,
                    situation.settings.takeoverListKey == .successors
                        || cluster.sealedFailoverObstacle(situation.settings) == nil
                else { return nil }
                // The leader cannot query the members, so the election uses their member keys.
                let reporting = cluster.membersMissingLeader
                let isSynchronous = situation.settings.isSynchronous
                // A synchronous primary without its standbys cannot commit, so it serves no other member either.
                let isMissedByAll = isSynchronous || situation.isPrimary && reporting.count == cluster.members.count - 1
                let takeover = EarlyTakeover(
                    from: isMissedByAll ? .stoppedServing : .unknown,
                    to: reporting.filter { isSynchronous || $0.timeline == situation.timeline }
                        .map(PeerStatus.init(publishedBy:)), situation.clusterWithOwnLSN, situation.settings)
                guard let successor = takeover.successor.flatMap({ cluster.member($0.name) }),
                    successor.sealedFailoverStatus?.reachesOtherReplica == true || cluster.members.count == 2
                else { return nil }
                return .act(
                    .startJob(.demote(.immediate)), because: .demotingBecauseUnreachable(by: reporting.map(\.name)))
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
}
