// Rules for a member that rejoins a leader. If the member's WAL has diverged, the member is rewound or reinitialized
// before it replicates.

import PatroniClusterModel

/// The steps before a member follows the leader: compare timelines, rewind, and reinitialize. A stopped server is not
/// started until they are complete (HA-146). ``StoppedServerRules`` uses them for a stopped server, and ``FollowerRules`` for a
/// running one.
enum RejoinLeaderRules {
    /// The rules for a stopped server.
    static let rulesForStoppedServer = [
        waitForLeaderPromotion, compareTimelines, waitForCheckpointBeforeRewind, delayRewindRetry, rewind,
        keepDivergedDataWhilePaused, cloneAfterFailedRewind, cloneIfDiverged,
        waitForManualReinit, startAsReplica,
    ]
    /// The rules for a running replica that is not streaming. They do not apply in maintenance mode.
    static let rulesForRunningReplica = [
        compareTimelines, waitForCheckpointBeforeRewind, delayRewindRetry, rewind, cloneAfterFailedRewind,
        cloneIfDiverged, waitForManualReinit,
    ].map(FollowerRules.whenNotPaused)
    /// The rules for a standby leader. They do not wait for a checkpoint on the remote primary, because the rewind job
    /// checks that itself.
    static let rulesForStandbyLeader = [compareTimelines, delayRewindRetry, rewind, waitForManualReinit].map(
        FollowerRules.whenNotPaused)

    private static let waitForLeaderPromotion = Rule(
        "not-ready",
        """
        If the new leader has not finished its promotion, the agent waits up to loop_wait, because timelines can be \
        compared only with a running primary (HA-236). A member that has just stepped down waits up to ttl, because \
        it would start without an upstream server. A synchronous standby waits up to primary_start_timeout, because it \
        could confirm commits although it has diverged.
        """
    ) {
        situation in
        let settings = situation.settings
        var limit = situation.ruleState.role == .demoted ? settings.ttl : settings.loopWait
        if settings.isSynchronous, situation.cluster?.sync.includingFallback.hasStandby(situation.me) == true,
            situation.ruleState.ownTimeline == nil
        {
            limit = max(limit, settings.primaryStartTimeout)
        }
        guard let leader = serverToCompareTimelinesWith(situation)?.member, !isLeaderRunningAsPrimary(situation),
            situation.hasElapsed(lessThan: limit, since: situation.ruleState.stoppedSince)
        else { return nil }
        return .endCycle(.waitingForLeaderToPromote(leader), again: .milliseconds(200))
    }

    private static let compareTimelines = Rule(
        "compare",
        """
        If this member is not streaming, the agent compares its timeline and LSN with the primary's to check whether \
        it has diverged (HA-234).
        """
    ) { situation in
        guard let leader = serverToCompareTimelinesWith(situation), isLeaderRunningAsPrimary(situation),
            needsTimelineComparison(situation)
        else {
            return nil
        }
        return .act(.startJob(.checkDivergence(from: leader)), because: .comparingTimelines(with: leader))
    }

    private static let waitForCheckpointBeforeRewind = Rule(
        "rewind-checkpoint",
        """
        If this member has diverged and the leader has not completed a checkpoint since its promotion, the agent \
        waits. pg_rewind needs that checkpoint to detect the leader's timeline (HA-239).
        """
    ) { situation in
        guard situation.ruleState.divergence == .diverged, canRewind(situation), !situation.isStandbyCluster,
            let leader = situation.cluster?.leaderMember, leader.awaitsCheckpointAfterPromotion
        else { return nil }
        return .endCycle(.waitingForCheckpointBeforeRewind(leader.name), again: .milliseconds(500))
    }

    private static let delayRewindRetry = Rule(
        "rewind-later",
        """
        If the last pg_rewind attempt could not start or was cancelled, the agent waits for loop_wait seconds before \
        it retries (HA-246).
        """
    ) { situation in
        guard situation.ruleState.divergence == .diverged, canRewind(situation),
            let leader = serverToCompareTimelinesWith(situation),
            situation.hasElapsed(lessThan: situation.settings.loopWait, since: situation.ruleState.rewindPostponedAt)
        else { return nil }
        return .endCycle(.rewindPostponed(leader), again: .seconds(1))
    }

    private static let rewind = Rule(
        "rewind",
        """
        If this member's timeline has diverged and pg_rewind is enabled and usable, the agent runs pg_rewind to \
        discard the changes that the primary does not have (HA-238).
        """
    ) {
        situation in
        guard situation.ruleState.divergence == .diverged, canRewind(situation),
            let leader = serverToCompareTimelinesWith(situation)
        else {
            return nil
        }
        return .act(.startJob(.rewind(from: leader)), because: .rewinding(leader))
    }

    private static let keepDivergedDataWhilePaused = Rule(
        "paused-diverged",
        """
        In maintenance mode, if this member has diverged and cannot be rewound, the agent keeps the data directory and \
        leaves PostgreSQL stopped until maintenance mode ends (HA-167).
        """
    ) { situation in
        guard situation.isPaused, situation.server == .stopped, serverToCompareTimelinesWith(situation) != nil,
            needsCloning(situation)
        else {
            return nil
        }
        return .endCycle(.notRunningWhilePaused)
    }

    private static let cloneAfterFailedRewind = Rule(
        "clone-after-failed-rewind",
        """
        If pg_rewind failed, the agent reinitializes this member. This requires \
        remove_data_directory_on_rewind_failure or remove_data_directory_on_diverged_timelines (HA-245).
        """
    ) {
        situation in
        guard case .rewindFailed = situation.ruleState.divergence, serverToCompareTimelinesWith(situation) != nil,
            situation.settings.removeDataDirectoryOnRewindFailure
                || situation.settings.removeDataDirectoryOnDivergedTimelines
        else { return nil }
        return reinitialize(situation)
    }

    private static let cloneIfDiverged = Rule(
        "clone-diverged",
        """
        If this member has diverged and pg_rewind cannot be used, the agent reinitializes the member. This requires \
        remove_data_directory_on_diverged_timelines (HA-247). In a standby cluster, a replica waits until the leader streams, \
        because the leader might have diverged too (HA-230).
        """
    ) {
        situation in
        guard
            situation.ruleState.divergence == .diverged && !canRewind(situation)
                || reasonToReinitialize(situation) != nil,
            serverToCompareTimelinesWith(situation) != nil, situation.leader != nil,
            !situation.isStandbyCluster || situation.holdsLeaderLock
                || situation.cluster?.leaderMember?.replicationState == "streaming",
            situation.settings.removeDataDirectoryOnDivergedTimelines
        else { return nil }
        return reinitialize(situation)
    }

    private static let waitForManualReinit = Rule(
        "needs-copy",
        """
        If this member and the leader have different timelines with the same ID, the agent neither starts nor \
        rewinds PostgreSQL, because mixing their WAL would corrupt the data. The same applies if a rewind would \
        destroy acknowledged commits whose WAL could not be saved. An operator must reinitialize the member.
        """
    ) { situation in
        guard let why = reasonToReinitialize(situation), serverToCompareTimelinesWith(situation) != nil else {
            return nil
        }
        return .endCycle(.needsReinit(why))
    }

    private static let startAsReplica = Rule(
        "start",
        "If PostgreSQL is stopped and another member is the leader, the agent starts PostgreSQL as a replica."
    ) { situation in
        guard situation.server == .stopped, situation.leader != nil, !situation.holdsLeaderLock else { return nil }
        let target = UpstreamTimelineCheck.upstreamAtStartup(
            desired: FollowerRules.desiredUpstream(situation), situation)
        return .act(.startJob(.start(.standby(target))), because: .startingAsReplica)
    }

    /// Returns the server to compare timelines with, or nil if no other member is the leader. In a standby cluster, all
    /// members including the leader compare with the remote primary (HA-229).
    private static func serverToCompareTimelinesWith(_ situation: Situation) -> HistorySource? {
        if let remote = situation.settings.standbyCluster { return remote.hasRemoteServer ? .remote : nil }
        guard let leader = situation.leader, leader != situation.me else { return nil }
        return .member(leader)
    }

    /// A refused attempt keeps the data directory, so the backoff of ``EmptyDataDirectoryRules`` does not apply.
    private static func reinitialize(_ situation: Situation) -> Decision {
        if let failure = situation.ruleState.cloneFailure, let left = situation.remainingBackoff(failure) {
            return .endCycle(.cloneFailed(failure.reason), again: left)
        }
        return .act(.startJob(.reinitialize(from: cloneSource(situation))), because: .reinitializingDiverged)
    }

    /// Returns the clone source for a reinitialization.
    private static func cloneSource(_ situation: Situation) -> CloneSource {
        guard let leader = situation.leader, leader != situation.me else { return .remote }
        return EmptyDataDirectoryRules.cloneSource(situation, leader: leader)
    }

    /// Whether to compare timelines now. An inconclusive comparison is repeated after a delay. A replica that is still
    /// not streaming after `ttl` is compared again, because the leader might have changed state since.
    static func needsTimelineComparison(_ situation: Situation) -> Bool {
        switch situation.ruleState.divergence {
        case .unchecked: true
        case .comparisonFailed:
            !situation.hasElapsed(
                lessThan: comparisonRetryDelay(situation), since: situation.ruleState.divergenceCheckedAt)
        // Compare again after `ttl` even if a reinitialization is needed, because a later leader might have the same
        // history as this member.
        case .needsReinit:
            !situation.hasElapsed(lessThan: situation.settings.ttl, since: situation.ruleState.divergenceCheckedAt)
        case .none:
            FollowerRules.shouldStream(situation)
                && !situation.hasElapsed(
                    lessThan: hasReplayedBeyondFork(situation)
                        ? situation.settings.loopWait / 2 : situation.settings.ttl,
                    since: situation.ruleState.divergenceCheckedAt)
        case .diverged, .rewindFailed: false
        }
    }

    /// A replica can replay such WAL from `pg_wal` after it has been compared.
    private static func hasReplayedBeyondFork(_ situation: Situation) -> Bool {
        guard let server = situation.runningServer, let replayed = server.standby?.replayed else { return false }
        return situation.cluster?.history?.rows.contains { $0.timeline == server.timeline && $0.switchpoint < replayed }
            == true
    }

    /// The delay before an inconclusive comparison is retried. It is longer for a running replica in a standby cluster,
    /// because the remote primary can be unreachable for long and waiting costs nothing.
    private static func comparisonRetryDelay(_ situation: Situation) -> Duration {
        situation.isStandbyCluster && situation.runningServer != nil
            ? situation.settings.ttl : situation.settings.loopWait
    }

    /// Whether the leader reports that it is a running primary. The result is always true in a standby cluster, because
    /// the remote primary has no member key to check.
    static func isLeaderRunningAsPrimary(_ situation: Situation) -> Bool {
        if situation.isStandbyCluster { return true }
        guard let leader = situation.cluster?.leaderMember else { return false }
        return leader.role == .primary && leader.connectionURL != nil
    }

    /// Whether this member has diverged in a way that a rewind cannot repair, so that it must be reinitialized.
    private static func needsCloning(_ situation: Situation) -> Bool {
        if case .rewindFailed = situation.ruleState.divergence { return true }
        return situation.ruleState.divergence == .diverged && !canRewind(situation)
            || reasonToReinitialize(situation) != nil
    }

    private static func reasonToReinitialize(_ situation: Situation) -> String? {
        if case .needsReinit(let why) = situation.ruleState.divergence { why } else { nil }
    }

    private static func canRewind(_ situation: Situation) -> Bool {
        situation.settings.usePgRewind && situation.controlData?.allowsRewind == true
    }
}
