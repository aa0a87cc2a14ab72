// Rules for a replica that cannot get or replay the WAL that it needs.

import PatroniClusterModel

/// A rewound or restored replica needs WAL before it accepts connections, so the rules also apply while it is starting.
enum StalledReplicaRules {
    static let rules = [cloneAfterFailedReplay, cloneWithoutWAL, reportObstacle]

    static let cloneAfterFailedReplay = Rule(
        "clone-after-failed-replay",
        """
        If the backup from which this member is being rebuilt cannot be replayed, the agent continues the rebuild with \
        another method.
        """
    ) { situation in
        guard let why = situation.observation.backupReplayFailure else { return nil }
        return reinitialize(situation, because: .reinitializingAfterFailedReplay(why))
    }

    /// It also applies to a leader, because a replica that has received the WAL can be promoted before it has replayed it.
    static let restartAfterReplay = Rule(
        "restart-after-replay",
        """
        If a member that was rebuilt from a backup has replayed the WAL since then, the agent restarts PostgreSQL, which \
        has been listening on a temporary port so that no client could read old rows.
        """
    ) { situation in
        guard situation.observation.needsRestartAfterBackupReplay == true,
            situation.isPrimary || !situation.holdsLeaderLock || situation.isStandbyCluster
        else { return nil }
        return .act(.startJob(.restart(startTimeout: nil)), because: .restartingAfterBackupReplay)
    }

    private static let cloneWithoutWAL = Rule(
        "clone-without-log",
        """
        The agent reinitializes a replica that needs WAL that the leader has removed, unless the replica is \
        restoring that WAL from the archive. This requires remove_data_directory_on_rewind_failure or \
        remove_data_directory_on_diverged_timelines.
        """
    ) { situation in
        guard case .walRemoved(let why) = situation.observation.streamingObstacle, let leader = situation.leader,
            FollowerRules.desiredUpstream(situation) == .member(leader),
            situation.server == .starting
                ? situation.ruleState.configuredUpstream == .member(leader) : situation.facts.upstream == .upToDate,
            !FollowerRules.isRestoringFromArchive(situation),
            situation.settings.removeDataDirectoryOnRewindFailure
                || situation.settings.removeDataDirectoryOnDivergedTimelines
        else { return nil }
        return reinitialize(situation, because: .reinitializingMissingWAL(why))
    }

    private static let reportObstacle = Rule(
        "not-streaming",
        """
        If the replica cannot stream from its upstream server and the cause is known, the agent logs the \
        cause as a warning.
        """
    ) { situation in
        guard let obstacle = situation.observation.streamingObstacle, let leader = situation.leader,
            isFollower(situation),
            !FollowerRules.isRestoringFromArchive(situation)
        else { return nil }
        return .endCycle(.notStreaming(leader: leader, obstacle))
    }

    private static func isFollower(_ situation: Situation) -> Bool {
        !situation.holdsLeaderLock && (situation.server != .starting || situation.ruleState.role != .primary)
    }

    private static func reinitialize(_ situation: Situation, because reason: Reason) -> Decision? {
        guard !situation.isPaused, !situation.isStandbyCluster, let leader = situation.leader, isFollower(situation),
            RejoinLeaderRules.isLeaderRunningAsPrimary(situation),
            situation.ruleState.cloneFailure.flatMap(situation.remainingBackoff) == nil
        else { return nil }
        let source = EmptyDataDirectoryRules.cloneSource(situation, leader: leader)
        return .act(.startJob(.reinitialize(from: source)), because: reason)
    }
}
