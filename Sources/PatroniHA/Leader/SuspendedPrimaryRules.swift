// Rules for a primary that the agent has suspended to prevent split-brain.

import PatroniClusterModel

/// Restarts a primary as a replica if it has been suspended for longer than `ttl`, because a suspended server serves no
/// clients.
///
/// A suspension normally ends when the standbys respond, the DCS accepts a write or the lease expires. None of these
/// events happens in maintenance mode, or if the lease is extended while the DCS rejects writes.
enum SuspendedPrimaryRules {
    static let table = RuleTable(
        "suspension", "The agent has suspended PostgreSQL to prevent split-brain.",
        when: { $0.observation.postgresSuspendedSince != nil && $0.server.hasPostmaster && $0.job == nil },
        [
            Rule(
                "too-long",
                """
                If a primary that was suspended to prevent split-brain cannot be resumed within ttl, the agent \
                restarts PostgreSQL as a replica to serve reads. This also applies in maintenance mode. Outside that \
                mode, the agent does so at once if another member has been promoted.
                """
            ) { situation in
                let isOverdue = !situation.hasElapsed(
                    lessThan: situation.settings.ttl, since: situation.observation.postgresSuspendedSince)
                let isReplaced =
                    !situation.isPaused && situation.isPrimary && situation.holdsLeaderLock
                    && (situation.outdatedTimelineReason != nil || situation.isMissingFromSyncKey)
                guard isOverdue || isReplaced else { return nil }
                // A clone of this host might hold the lock.
                let isOwnLock = situation.holdsLeaderLock && situation.observation.nameConflict == nil
                let demotion: DemotionMode = isOwnLock ? .immediate : .immediateWithoutLock
                return .act(
                    .startJob(.demote(demotion)), because: isOverdue ? .primarySuspendedTooLong : .demotedNotHealthiest)
            }
        ])
}
