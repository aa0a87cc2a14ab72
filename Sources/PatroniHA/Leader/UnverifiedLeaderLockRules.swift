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
                && !LeaderRace.isManualFailoverToSelf(situation)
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

    /// Returns the reason why this member would lose an election, or nil. The failover priorities and sites of other
    /// members are ignored, because they are not a reason to change the leader.
    private static func reasonToLoseElection(_ situation: Situation) -> PromotionObstacle? {
        guard situation.runningServer != nil else { return obstacleIfPeerHasNewerTimeline(situation) }
        if situation.isMissingFromSyncKey, situation.settings.synchronousMode == .on { return .notSynchronous }
        if situation.isOutrankedClone { return .notSynchronous }
        let situation = ignoringIncompleteRecords(situation)
        let decisions =
            ([UnrecordedPeerTimelineCheck.rule] + RaceComparison.peerComparisonRules).map { $0.decide(situation) }
            + [RaceComparison.waitDecisionIfTooFewVotes(situation)]
        for case .endCycle(let reason, _)? in decisions {
            if case .peerHasPriority = reason { continue }
            if case .peerIsInPreferredSite = reason { continue }
            return reason.promotionObstacle(in: situation)
        }
        return nil
    }

    /// A crashed primary's WAL can end inside a record. Its own LSN excludes that record, but the received LSN of its
    /// replicas includes it. Such a replica has replayed exactly what the rebooted leader has.
    private static func ignoringIncompleteRecords(_ situation: Situation) -> Situation {
        guard situation.isReturningLeader else { return situation }
        var facts = situation.facts
        facts.peers = facts.peers?.map { peer in
            guard peer.response?.replayedPosition == situation.ownLSN else { return peer }
            var peer = peer
            peer.response?.position = situation.ownLSN
            return peer
        }
        return Situation(situation.observation, situation.ruleState, facts)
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

/// Keeps this member out of the election if a peer is ahead on a timeline that the DCS does not record. The rule is
/// needed for an agent that started after a DCS restore, because such an agent has no earlier reads that would reveal
/// the restore.
enum UnrecordedPeerTimelineCheck {
    static let rule = Rule(
        "unrecorded-timeline",
        """
        This member is not promoted if another member is on a newer timeline than the DCS has recorded, provided that \
        the other member is a primary or has more WAL. The newer timeline shows that the /sync key is out of date.
        """
    ) { situation in
        guard situation.settings.isSynchronous, !situation.isStandbyCluster, let cluster = situation.cluster,
            !cluster.sync.isEmpty,
            let peers = situation.facts.peers
        else { return nil }
        let better = peers.first { peer in
            guard let response = peer.response, response.systemIdentifier == situation.systemIdentifier,
                let timeline = response.timeline, timeline > cluster.newestTimeline
            else { return false }
            // This member has already replaced that timeline. The peer lets it win, even if the peer has more WAL.
            if response.isInRecovery, situation.observation.lastTimelineSwitch?.timeline == timeline { return false }
            // The members of a promoted standby cluster can all be streaming a newer timeline from the remote primary.
            let isFollowingSameTimeline =
                timeline == situation.timeline
                && RaceComparison.isSlightlyBehindWhileStreaming(situation, comparedTo: peer)
            return !response.isInRecovery || response.position ?? .zero > situation.ownLSN && !isFollowingSameTimeline
        }
        return better.map { .endCycle($0.reasonToLetPeerWinElection, again: .seconds(1)) }
    }
}
