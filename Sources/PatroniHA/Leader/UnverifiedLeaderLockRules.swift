// Rules for a member that finds the leader lock in its own name but has no valid lease for it.

import PatroniClusterModel

/// Checks that this member would win an election before it is promoted under an unverified leader lock. A lock is
/// unverified if it might come from a restored DCS, from the previous agent process, or from a request whose response
/// was lost.
enum UnverifiedLeaderLockRules {
    static let table = RuleTable(
        "unverified-lock",
        """
        The leader lock has this member's name, but this agent did not acquire it in an election, and PostgreSQL is \
        not a primary.
        """,
        when: { situation in
            situation.ruleState.hasLockWithoutProofOfElection == true && situation.facts.lockRenewal == .held
                && situation.job == nil
                && !situation.isPaused
                && !situation.isManualFailoverToSelf
                && (situation.server == .stopped || situation.runningServer?.standby != nil)
        },
        [
            Rule(
                "restored",
                """
                If a DCS restore has brought back an old leader lock of this member, the agent releases the lock to \
                start an election.
                """
            ) { situation in
                situation.observation.dcsRollback == nil
                    ? nil : decisionToReleaseLock(situation, because: .releasedLockAfterDCSRestore)
            },
            Rule(
                "ask",
                """
                If the leader lock has this member's name but this agent did not acquire the lock, the agent queries \
                the other members. Another member might have been the leader in the meantime.
                """
            ) { situation in
                situation.pendingPeerQuery
            },
            Rule(
                "not-eligible",
                """
                If the leader lock has this member's name but the member would lose an election, the agent releases \
                the lock instead of making PostgreSQL the primary.
                """
            ) {
                situation in
                reasonToLoseElection(situation).map {
                    decisionToReleaseLock(situation, because: .releasedUnverifiedLock($0))
                }
            },
        ])

    /// Returns the reason why this member would lose an election, or nil. Preferences are no reason to change the leader.
    /// The lag limit and the recorded timeline do not apply here, because the lock might come from a manual failover.
    private static func reasonToLoseElection(_ situation: Situation) -> PromotionObstacle? {
        guard situation.runningServer != nil else { return obstacleIfPeerHasNewerTimeline(situation) }
        var election = Election(
            situation, situation.cluster ?? Cluster(), peers: situation.facts.peers ?? [], request: nil)
        (election.own.obstacle, election.own.isExemptFromLagLimit) = (nil, true)
        (election.waitsForPreferences, election.required.allowsOlderTimeline) = (false, true)
        return election.reason(against: election.own)?.promotionObstacle(of: situation.me, in: election)
    }

    /// Returns an obstacle if another member has a newer timeline, which means that this member was replaced as the
    /// primary. LSNs are not compared, because the local server is stopped and reports none.
    private static func obstacleIfPeerHasNewerTimeline(_ situation: Situation) -> PromotionObstacle? {
        guard let own = situation.controlData?.newestTimeline, let cluster = situation.cluster else { return nil }
        let newest = max(own, cluster.newestTimeline)
        let hasSuccessor =
            situation.facts.peers?.contains { $0.response?.timeline.map { $0 > newest } == true } ?? false
        return hasSuccessor ? .olderTimeline(own) : nil
    }

    private static func decisionToReleaseLock(_ situation: Situation, because reason: Reason) -> Decision {
        situation.hasPerformed(.releaseLeaderLock)
            ? .endCycle(reason, again: .milliseconds(100)) : .act(.releaseLeaderLock, because: reason)
    }
}
