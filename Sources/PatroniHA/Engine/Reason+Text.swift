// The log line for each reason. Lines that operators and tools search for match Patroni's exactly (HA-348 to HA-351,
// HA-353 to HA-355, HA-357 to HA-359, HA-361, HA-362, HA-370).

import PatroniClusterModel
import PatroniSupport

extension Reason {
    /// Returns the log line as written by the member `me`.
    package func logLine(for me: MemberName) -> String {
        switch self {
        case .leading: "no action. I am (\(me)), the leader with the lock"
        case .primaryWithoutLockWhilePaused: "continue to run as primary without lock"
        case .agentConnectionRejected(let leader, let refusal):
            (leader == me ? Reason.leading : .following(leader: leader)).logLine(for: me) + ". \(refusal)"
        case .following(let leader): "no action. I am (\(me)), a secondary, and following a leader (\(leader))"
        case .notStreaming(let leader, let obstacle):
            Reason.following(leader: leader).logLine(for: me) + ", but nothing is streamed: \(obstacle)"
        case .followingNobody: "no action. I am (\(me))"
        case .standbyLeading: "no action. I am (\(me)), the standby leader with the lock"
        case .standbyLeadingNotStreaming(let obstacle):
            Reason.standbyLeading.logLine(for: me) + ", but nothing is streamed: \(obstacle)"
        case .followingStandbyLeader(let leader):
            "no action. I am (\(me)), a secondary, and following a standby leader (\(leader))"
        case .followingOldStandbyLeader: "continue following the old known standby leader"
        case .becameStandbyLeaderByAcquiringLock: "promoted self to a standby leader by acquiring session lock"
        case .becameStandbyLeaderWhileHoldingLock: "promoted self to a standby leader because i had the session lock"
        case .noLongerStandbyLeader: "changing role to replica because another member has become the standby leader"
        case .promotedAfterAcquiringLock: "promoted self to leader by acquiring session lock"
        case .promotedWhileHoldingLock: "promoted self to leader because I had the session lock"
        case .acquiredLockAsPrimary: "acquired session lock as a leader"
        case .renewedLock(let job): "updated leader lock during \(job.name)"
        case .startingAfterDemotion: "starting after demotion in progress"
        case .jobInProgress(let job): "\(job.name) in progress"
        case .recheckingAfterJobCancellation: "a background job was cancelled; rechecking the state of PostgreSQL"
        case .waitingToBecomePrimary: "waiting to become primary after promote..."
        case .changingUpstream(.member(let member)):
            "no action. I am (\(me)), a secondary, and following a leader (\(member)), changing primary_conninfo"
        case .changingUpstream(.remote): "following the remote member, changing primary_conninfo"
        case .changingUpstream(.nobody): "no action. I am (\(me)), a secondary, not streaming from any server"
        case .waitingForLeaderToPromote(let leader): "waiting for the leader (\(leader)) to become primary"
        case .comparingTimelines(let source): "comparing timelines with \(source)"
        case .resumingReplay: "Resuming paused WAL replay for PostgreSQL 14+"
        case .waitingForNewLeaderAfterDemotion: "waiting for a new leader before starting as a replica"
        case .waitingForCheckpointBeforeRewind(let leader): "Waiting for checkpoint on \(leader) before rewind"
        case .divergenceUnknown(let why): "could not compare timelines with the leader, will retry: \(why)"
        case .copyingSlots(let names):
            "Copying logical slots [\(names.map { "'\($0)'" }.joined(separator: ", "))] from the primary"
        case .reinitializingDiverged: "reinitializing due to diverged timelines"
        case .reinitializingAfterFailedReplay(let why):
            "reinitializing because the restored backup could not be replayed: \(why)"
        case .restartingAfterBackupReplay:
            "restarting PostgreSQL on its configured port because it has replayed the WAL since the backup"
        case .reinitializingMissingWAL(let why):
            "reinitializing because required WAL has been removed from the upstream server: \(why)"
        default:
            blockedPromotionLogLine() ?? leaderRaceLogLine(for: me) ?? sealedFailoverLogLine() ?? demotionLogLine(
                for: me) ?? startOrStopLogLine(
                    for: me) ?? bootstrapLogLine(for: me) ?? nameConflictOrDCSRestoreLogLine(for: me)
                ?? failoverRequestLogLine(for: me)
        }
    }

    private func blockedPromotionLogLine() -> String? {
        switch self {
        case .formerLeaderRunsWithoutAgent(let leader):
            """
            not promoting because PostgreSQL is still running on \(leader), whose agent stopped responding in \
            maintenance mode (start that agent, or stop that server)
            """
        case .confirmingFormerLeaderIsDown(let leader):
            """
            not promoting until PostgreSQL on \(leader) has been unreachable for retry_timeout, because nothing fences a \
            leader whose agent stopped responding in maintenance mode
            """
        case .formerLeaderIsRecovering(let leader):
            """
            not promoting because \(leader) is in crash recovery and might have more commits (waiting for \
            up to primary_start_timeout; "patronictl failover" ends the wait)
            """
        case .awaitingFormerPrimary:
            "not promoting yet, because the former primary might be starting too, and might have more commits"
        case .awaitingOnlyStandby(let member):
            """
            not promoting yet, because \(member), the only member that can confirm commits, might then need a rewind or a \
            reinit ("patronictl failover" ends the wait)
            """
        case .examiningStoppedPrimary: "checking for unlogged tables and later WAL before PostgreSQL starts"
        case .unfinishedRebuild:
            "not promoting, because this member is being rebuilt from a backup and lacks commits from before the rebuild"
        case .behindSource:
            """
            not promoting, because this member lacks WAL of the demoted source (set standby_cluster again to fetch it, or \
            accept the loss with "patronictl failover")
            """
        case .planUnreadable(let key): "not promoting because the DCS key \"\(key)\" does not contain a valid plan"
        default: nil
        }
    }

    /// Whether this is a routine result, which Patroni logs as "no action" (HA-345, CFG-065).
    package var isLoggedAsNoAction: Bool {
        switch self {
        case .leading, .agentConnectionRejected, .following, .notStreaming, .followingNobody, .standbyLeading,
            .standbyLeadingNotStreaming, .followingStandbyLeader, .changingUpstream(.member),
            .changingUpstream(.nobody):
            true
        default: false
        }
    }

    private func leaderRaceLogLine(for me: MemberName) -> String? {
        let notHealthiest = "following a different leader because i am not the healthiest node"
        return switch self {
        case .taggedNoFailover: "following a different leader because I am not allowed to promote"
        case .watchdogUnusable(let why): "\(notHealthiest): Watchdog device is not usable: \(why)"
        case .releasedLockWatchdogUnusable(let why):
            "Not promoting self because watchdog could not be activated: \(why)"
        case .olderTimeline(let own, let recorded) where own == recorded:
            """
            \(notHealthiest): local timeline \(recorded) has the same ID as the cluster's timeline, but was created \
            by a different promotion
            """
        case .olderTimeline(let own, let recorded):
            """
            \(notHealthiest): local timeline \(own.map(\.description) ?? "unknown") is older than the cluster's \
            timeline \(recorded)
            """
        case .tooFarBehind(let lag):
            "\(notHealthiest): replication lag of \(lag) exceeds maximum_lag_on_failover"
        case .primaryStillAlive(let peer): "\(notHealthiest): Primary (\(peer)) is still alive"
        case .peerIsAhead(let peer): "\(notHealthiest): Wal position of \(peer) is ahead of my wal position"
        case .peerIsInPreferredSite(let peer, let site):
            "\(notHealthiest): \(peer) has the same LSN and is in the preferred site \(site)"
        case .peerIsInUnaffectedPod(let peer):
            "\(notHealthiest): \(peer) has the same LSN, and this pod is terminating or its node is not ready"
        case .formerLeaderHasReturned(let peer): "\(notHealthiest): the former leader \(peer) has returned with all WAL"
        case .peerHasLessToReplay(let peer): "\(notHealthiest): \(peer) has the same LSN and less WAL to replay"
        case .peerHasPriority(let peer, let theirs, let ours):
            """
            \(notHealthiest): \(peer) has equally tolerable WAL position and priority \(theirs), while this node has \
            priority \(ours)
            """
        case .notPromotingInMaintenanceMode: notHealthiest
        case .backingOffAfterFailedPromotion:
            "backoff: skip leader race after pre_promote script failure and releasing the lock voluntarily"
        case .healthiestInLeaderRace: "trying to acquire the leader lock because this member is the best candidate"
        case .lostRace: "following new leader after trying and failing to obtain lock"
        case .lockAcquisitionOutcomeUnknown(let failure):
            "could not determine whether the leader lock was acquired: \(failure)"
        case .raceBackoff(let left):
            "My (\(me)) wal position moved since last heart beat loop, \(left.wholeSeconds) seconds until leader race"
        case .notInFailsafeMap:
            "\(notHealthiest): this member is not listed in the /failsafe key"
        case .mayHaveFailsafePromise(let others):
            "\(notHealthiest): "
                + others.map(\.text).joined(separator: " or ")
                + " might be running as the primary in failsafe mode; "
                + "waiting up to ttl seconds after the agent restart to prevent split-brain"
        case .boundByFailsafePromise(let leader):
            """
            delaying promotion: this member recently accepted a failsafe request from "\(leader)", which might still \
            be running as the primary
            """
        case .notSynchronous:
            "\(notHealthiest): this member is not a synchronous standby"
        case .tooFewVotes(let votes, let quorum):
            """
            \(notHealthiest): this member might lack acknowledged commits (quorum standbys confirmed to be at or \
            behind its LSN: \(votes), required: \(quorum))
            """
        case .unconfirmedClone:
            """
            \(notHealthiest): the data directory was cloned or restored after /sync listed this member, so it might lack \
            acknowledged commits. HINT: Start another member that /sync lists, or accept the loss with "patronictl failover".
            """
        case .yieldingToCandidate(let peer):
            "\(notHealthiest): \"\(peer)\" is the switchover or failover candidate"
        default: nil
        }
    }

    private func sealedFailoverLogLine() -> String? {
        switch self {
        case .leaderUnreachable(let leader):
            "leader \"\(leader)\" is unreachable: neither its agent nor its PostgreSQL server is responding"
        case .leaderReachableByOtherMember(let leader, let other):
            """
            not failing over: leader "\(leader)" is unreachable from this member, but "\(other)" can still reach it
            """
        case .disconnectingFromFormerLeader:
            "stopping replication from the former leader so that it cannot commit transactions during the election"
        case .sealed(let leader):
            """
            sealed failover: stopping replication from unreachable leader "\(leader)" so that a replica can take \
            over safely
            """
        case .tooFewSealedStandbys(let count, let needed):
            """
            sealed failover: waiting for more synchronous standbys to stop replicating from the unreachable leader \
            (stopped: \(count), required: \(needed))
            """
        case .primaryMightBeServing: "sealed failover: not taking over: the leader might still be serving clients"
        case .replayingBeforeTakeover: "sealed failover: not taking over yet: this member has WAL to replay"
        case .couldNotCommitAfterTakeover:
            """
            sealed failover: not taking over yet: synchronous_mode_strict is on, and no other replica is available to \
            confirm commits
            """
        case .yieldingTakeover(let other):
            "sealed failover: waiting for \"\(other)\" to take over from the unreachable leader"
        case .takingOverWithEnoughSealedStandbys(let members, let needed):
            """
            sealed failover: taking over from the unreachable leader without data loss: \
            \(members.map(\.text).joinedAsList("and")) stopped replicating from it (standbys required: \(needed))
            """
        case .takingOverAsMostAdvancedReplica:
            """
            sealed failover: taking over from the unreachable leader as the most advanced reachable replica; any \
            commits that were not replicated are lost
            """
        case .alreadyLeaderInSyncKey:
            "sealed failover: completing the takeover because the /sync key already shows this member as the leader"
        case .promotedInSealedFailover:
            """
            promoted self to leader in a sealed failover, without waiting for the lock of the unreachable leader to \
            expire
            """
        case .demotingBecauseUnreachable(let others):
            """
            demoting self because \(others.map(\.text).joined(separator: ", ")) cannot reach this primary and can \
            take over
            """
        case .demotingBecauseReplaced(let other): "demoting self because \(other) has taken over"
        default: nil
        }
    }

    private func demotionLogLine(for me: MemberName) -> String? {
        switch self {
        case .demotedWithoutLock: "demoting self because I do not have the lock and I was a leader"
        case .demotedByLosingRace: "demoted self after trying and failing to obtain lock"
        case .demotedAfterFailedLockRenewal: "demoted self because failed to update leader lock in DCS"
        case .demotedNotHealthiest: "demoting self because i am not the healthiest node"
        case .demotedBecauseTaggedNoFailover: "demoting self because I am not allowed to become primary"
        case .demotedWithoutWatchdog(let why): "Demoting self because watchdog could not be activated: \(why)"
        case .demotedDCSUnreachable: "demoted self because DCS is not accessible and I was a leader"
        case .cannotBePrimaryInStandbyCluster(holdsKey: true): "cannot be a real primary in standby cluster"
        case .cannotBePrimaryInStandbyCluster(holdsKey: false): "cannot be a real primary in a standby cluster"
        case .leaderKeyGone:
            "the leader lock has disappeared from the DCS; checking whether this member can reacquire it"
        case .notPromotingAfterFailedLockRenewal: "not promoting because failed to update leader lock in DCS"
        case .stayingPrimaryAfterFailedRenewalWhilePaused:
            "continue to run as primary after failing to update leader lock in DCS"
        case .lockLostBeforePromotion: "lost leader before promote"
        case .lockLostDuringJob(let job): "lost leader lock during \(job.name)"
        case .dcsUnreachable(let failure): "DCS is not accessible: \(failure)"
        case .dcsUnreachableLeaseValid(let left, let failure):
            "DCS is not accessible, the leader lock expires in \(left.wholeSeconds) s: \(failure)"
        case .continuingInFailsafe:
            "continue to run as a leader because failsafe mode is enabled and all members are accessible"
        case .failsafeNotAccepted(_, let objections) where objections.isEmpty:
            "DCS is not accessible, the leader lock has expired, and another member might have been promoted since"
        case .failsafeNotAccepted(let left, let objections):
            "DCS is not accessible, the leader lock expires in \(left.wholeSeconds) s, "
                + "and not all members have accepted the failsafe request: "
                + objections.sorted { $0.key < $1.key }.map { "\($0.key): \($0.value)" }.joined(separator: "; ")
        case .releasedLockBecauseNotPrimary:
            "removed leader lock because postgres is not running as primary"
        default: nil
        }
    }

    private func startOrStopLogLine(for me: MemberName) -> String? {
        switch self {
        case .startingPrimary: "starting primary after failure"
        case .startingReadOnlyWithLock: "starting as readonly because i had the session lock"
        case .startingAsReplica: "starting as a secondary"
        case .startingAsStandbyLeader: "starting as a standby leader because i had the session lock"
        case .followingRemoteMember: "trying to follow a remote member because standby cluster is unhealthy"
        case .startingReadOnlyWithoutDCS: "starting as readonly because DCS is not accessible"
        case .releasedLockAfterFailedStart: "removed leader key after trying and failing to start postgres"
        case .startFailed(let why): "failed to start postgres: \(why)"
        case .stoppedToFailOver: "stopped PostgreSQL to fail over after a crash"
        case .stoppedAfterStartTimeout: "stopped PostgreSQL because of startup timeout"
        case .promotionCancelledForFailover:
            "cancelling the promotion, which has not completed, because a manual failover has been requested"
        case .promotionStalled:
            "cancelling the promotion: WAL replay has made no progress for 60 s, and another member can take over"
        case .restartingToDiscardPromotionRequest:
            """
            restarting PostgreSQL to prevent a promotion without the leader lock: an earlier promotion request might \
            still be pending
            """
        case .primarySuspendedTooLong:
            """
            restarting PostgreSQL as a replica: it has been suspended for longer than ttl, and another member might \
            have taken over
            """
        case .stoppedAfterLockLostDuringStart: "stopped PostgreSQL while starting up because leader key was lost"
        case .stillStarting(let left): "PostgreSQL is still starting up, \(left.wholeSeconds) seconds until timeout"
        case .startTimedOutWithoutFailoverCandidate:
            "primary start has timed out, but continuing to wait because failover is not possible"
        case .starting: "PostgreSQL is still starting up"
        case .notRunningWhilePaused: "postgres is not running"
        case .releasedLockBecauseNotRunning: "removed leader lock because postgres is not running"
        case .serverUnresponsive(let why): "Error communicating with PostgreSQL. Will try again later: \(why)"
        case .stoppedUnresponsivePrimary:
            "stopped PostgreSQL because it is not responding and another member can take over"
        case .rewinding(let leader): "running pg_rewind from \(leader)"
        case .rewindFailed(let why): "pg_rewind failed: \(why)"
        case .needsReinit(let why):
            "this member cannot replicate from the leader and must be reinitialized \(ReinitAdvice.marker): \(why)"
        case .rewindPostponed(let leader): "could not run pg_rewind from \(leader), will retry"
        default: nil
        }
    }
}
