// Rules for a leader lock that has this member's name, although this agent had no valid lease when it found the lock.

import PatroniClusterModel

/// Compares this member with the other members before it becomes a primary under a leader lock that it might not have
/// won in an election. Such a lock can come from a restored DCS, from the previous agent process, or from a request
/// whose response was lost.
enum UnverifiedLeaderLockRules {
    static let table = RuleTable(
        "unverified-lock", "This agent found the leader lock in its name, and PostgreSQL is not a primary.",
        when: { situation in
            situation.ruleState.hasLockWithoutProofOfElection == true && situation.facts.lockRenewal == .held
                && situation.job == nil
                && !situation.isPaused
                && !LeaderRace.isManualFailoverToSelf(situation)
                && (situation.server == .stopped || situation.runningServer?.standby != nil)
        },
        [
            Rule("restored", "The lock is from a backup of the DCS, so an election must decide.") { situation in
                situation.observation.dcsRollback == nil
                    ? nil : decisionToReleaseLock(situation, because: .releasedLockAfterDCSRestore)
            },
            Rule("ask", "Only the other members can show that one of them has been the leader since.") { situation in
                situation.facts.peers == nil && !situation.otherMembers.isEmpty ? .fetch(.statusOfPeers) : nil
            },
            Rule("not-eligible", "This member would lose an election, so it must not become the primary.") {
                situation in
                reasonToLoseElection(situation).map {
                    decisionToReleaseLock(situation, because: .releasedUnverifiedLock($0))
                }
            },
        ])

    /// Returns the reason why this member would lose an election, or nil. A higher failover priority of another member
    /// is ignored, because it is not a reason to change the leader.
    private static func reasonToLoseElection(_ situation: Situation) -> PromotionObstacle? {
        guard situation.runningServer != nil else { return obstacleIfPeerHasNewerTimeline(situation) }
        if situation.isMissingFromSyncKey, situation.settings.synchronousMode == .on { return .notSynchronous }
        let decisions =
            ([UnrecordedPeerTimelineCheck.rule] + RaceComparison.peerComparisonRules).map { $0.decide(situation) }
            + [RaceComparison.waitDecisionIfTooFewVotes(situation)]
        for case .endCycle(let reason, _)? in decisions {
            if case .peerHasPriority = reason { continue }
            return reason.promotionObstacle(in: situation)
        }
        return nil
    }

    /// Returns an obstacle if another member has a newer timeline, which shows that it has replaced this member as the
    /// primary. Only timelines are compared, because the stopped local server has no LSN.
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

/// Defers to a member that is ahead on a timeline that the DCS never recorded. This rule protects an agent that was
/// started after a restore of the DCS, and so cannot detect the restore from its own earlier reads.
enum UnrecordedPeerTimelineCheck {
    static let rule = Rule(
        "unrecorded-timeline",
        "A member on a timeline that the DCS never recorded shows that /sync is out of date, so it counts if it is ahead."
    ) { situation in
        guard situation.settings.isSynchronous, !situation.isStandbyCluster, let cluster = situation.cluster,
            !cluster.sync.isEmpty,
            let peers = situation.facts.peers
        else { return nil }
        let better = peers.first { peer in
            guard let response = peer.response, response.systemIdentifier == situation.systemIdentifier,
                let timeline = response.timeline, timeline > cluster.newestTimeline
            else { return false }
            return !response.isInRecovery || response.position ?? .zero > situation.ownLSN
        }
        return better.map { .endCycle($0.reasonToYieldElection, again: .seconds(1)) }
    }
}
