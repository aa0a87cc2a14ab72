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
        case .noLongerStandbyLeader: "another member is the standby leader from now on"
        case .promotedAfterAcquiringLock: "promoted self to leader by acquiring session lock"
        case .promotedWhileHoldingLock: "promoted self to leader because I had the session lock"
        case .acquiredLockAsPrimary: "acquired session lock as a leader"
        case .renewedLock(let job): "updated leader lock during \(job.name)"
        case .startingAfterDemotion: "starting after demotion in progress"
        case .jobInProgress(let job): "\(job.name) in progress"
        case .recheckingAfterJobCancellation: "a task was called off, looking again"
        case .waitingToBecomePrimary: "waiting to become primary after promote..."
        case .changingUpstream(.member(let member)):
            "no action. I am (\(me)), a secondary, and following a leader (\(member)), changing primary_conninfo"
        case .changingUpstream(.remote): "following the remote member, changing primary_conninfo"
        case .changingUpstream(.nobody): "no action. I am (\(me)), a secondary, not streaming from anybody"
        case .waitingForLeaderToPromote(let leader): "waiting for the leader (\(leader)) to become primary"
        case .comparingTimelines(let source): "comparing timelines with \(source)"
        case .resumingReplay: "Resuming paused WAL replay for PostgreSQL 14+"
        case .waitingForNewLeaderAfterDemotion: "waiting for a new leader before coming back as a replica"
        case .waitingForCheckpointBeforeRewind(let leader): "Waiting for checkpoint on \(leader) before rewind"
        case .divergenceUnknown(let why): "can not compare timelines with the leader yet: \(why)"
        case .copyingSlots(let names):
            "Copying logical slots [\(names.map { "'\($0)'" }.joined(separator: ", "))] from the primary"
        case .reinitializingDiverged: "reinitializing due to diverged timelines"
        case .reinitializingMissingWAL(let why): "reinitializing because the WAL that is needed next is gone: \(why)"
        default:
            leaderRaceLogLine(for: me) ?? sealedFailoverLogLine() ?? demotionLogLine(for: me) ?? startOrStopLogLine(
                for: me) ?? bootstrapLogLine(for: me) ?? nameConflictOrDCSRestoreLogLine(for: me)
                ?? failoverRequestLogLine(for: me)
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
        switch self {
        case .taggedNoFailover: "following a different leader because I am not allowed to promote"
        case .watchdogUnusable(let why):
            "following a different leader because i am not the healthiest node: Watchdog device is not usable: \(why)"
        case .releasedLockWatchdogUnusable(let why):
            "Not promoting self because watchdog could not be activated: \(why)"
        case .olderTimeline(let own, let recorded) where own == recorded:
            "following a different leader because i am not the healthiest node: my timeline \(recorded) is another one than the cluster's, which somebody else has begun"
        case .olderTimeline(let own, let recorded):
            "following a different leader because i am not the healthiest node: my timeline \(own.map(\.description) ?? "unknown") is behind the cluster's timeline \(recorded)"
        case .tooFarBehind(let lag):
            "following a different leader because i am not the healthiest node: \(lag) behind the last known leader position, more than maximum_lag_on_failover"
        case .primaryStillAlive(let peer):
            "following a different leader because i am not the healthiest node: Primary (\(peer)) is still alive"
        case .peerIsAhead(let peer):
            "following a different leader because i am not the healthiest node: Wal position of \(peer) is ahead of my wal position"
        case .peerHasPriority(let peer, let theirs, let ours):
            "following a different leader because i am not the healthiest node: \(peer) has equally tolerable WAL position and priority \(theirs), while this node has priority \(ours)"
        case .notPromotingInMaintenanceMode: "following a different leader because i am not the healthiest node"
        case .backingOffAfterFailedPromotion:
            "backoff: skip leader race after pre_promote script failure and releasing the lock voluntarily"
        case .healthiestInLeaderRace: "no reachable member is ahead of me, acquiring the leader key"
        case .lostRace: "following new leader after trying and failing to obtain lock"
        case .lockAcquisitionOutcomeUnknown(let failure):
            "the store did not say whether the leader key is ours: \(failure)"
        case .raceBackoff(let left):
            "My (\(me)) wal position moved since last heart beat loop, \(left.wholeSeconds) seconds until leader race"
        case .notInFailsafeMap:
            "following a different leader because i am not the healthiest node: I am not listed in /failsafe"
        case .mayHaveFailsafePromise(let others):
            "following a different leader because i am not the healthiest node: I may have let "
                + others.map(\.text).joined(separator: " or ")
                + " go on without the DCS before I was restarted, waiting until that ends"
        case .boundByFailsafePromise(let leader):
            "not promoting: I have let \(leader) go on without the DCS, waiting until that ends"
        case .notSynchronous:
            "following a different leader because i am not the healthiest node: I am not a synchronous standby"
        case .tooFewVotes(let votes, let quorum):
            "following a different leader because i am not the healthiest node: \(votes) votes, \(quorum) are needed"
        case .yieldingToCandidate(let peer):
            "following a different leader because i am not the healthiest node: \(peer) is the candidate"
        default: nil
        }
    }

    private func sealedFailoverLogLine() -> String? {
        switch self {
        case .leaderUnreachable(let leader):
            "nothing is heard of the leader (\(leader)), neither of its agent nor of its PostgreSQL"
        case .leaderReachableByOtherMember(let leader, let other):
            "nothing is heard of the leader (\(leader)) here, but \(other) hears it: it stays the leader"
        case .disconnectingFromFormerLeader: "receiving nothing more from the leader that has lost its lock"
        case .sealed(let leader): "giving the silent leader (\(leader)) up"
        case .tooFewSealedStandbys(let count, let needed):
            "waiting for more synchronous standbys to give the silent leader up: \(count) have, \(needed) are needed"
        case .yieldingTakeover(let other): "\(other) takes over from the silent leader"
        case .takingOverWithEnoughSealedStandbys(let members, let needed):
            "taking over from the silent leader: \(members.map(\.text).joined(separator: " and ")) "
                + "\(members.count == 1 ? "has" : "have") given it up (\(needed) needed), and no acknowledged commit is missing here"
        case .takingOverAsMostAdvancedReplica:
            "taking over from the silent leader: no standby that answers has more WAL; commits that the leader had not sent are lost"
        case .alreadyLeaderInSyncKey: "taking over from the silent leader: /sync names this member already"
        case .promotedInSealedFailover:
            "promoted self to leader in place of the silent one, without waiting for its lock to expire"
        case .demotingBecauseUnreachable(let others):
            "demoting self because \(others.map(\.text).joined(separator: ", ")) can't reach this primary and can lead without it"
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
        case .leaderKeyGone: "the leader key is gone from the DCS, looking whether it may be taken again"
        case .notPromotingAfterFailedLockRenewal: "not promoting because failed to update leader lock in DCS"
        case .stayingPrimaryAfterFailedRenewalWhilePaused:
            "continue to run as primary after failing to update leader lock in DCS"
        case .lockLostBeforePromotion: "lost leader before promote"
        case .lockLostDuringJob(let job): "lost leader lock during \(job.name)"
        case .dcsUnreachable(let failure): "DCS is not accessible: \(failure)"
        case .dcsUnreachableLeaseValid(let left, let failure):
            "DCS is not accessible, the leader lock is still good for \(left.wholeSeconds) s: \(failure)"
        case .continuingInFailsafe:
            "continue to run as a leader because failsafe mode is enabled and all members are accessible"
        case .failsafeNotAccepted(let left, let objections):
            "DCS is not accessible, the leader lock is still good for \(left.wholeSeconds) s, not all members agree to go on: "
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
        case .promotionStalled:
            "ending the promotion: PostgreSQL has replayed nothing for \(RunningJobRules.replayStallTimeout.wholeSeconds) s, and another member can take over"
        case .restartingToDiscardPromotionRequest:
            "restarting PostgreSQL: the agent before this one held the leader key, and may have told it to promote"
        case .primarySuspendedTooLong:
            "restarting PostgreSQL as a replica: it has been suspended for longer than ttl, and a takeover by another member cannot be ruled out"
        case .stoppedAfterLockLostDuringStart: "stopped PostgreSQL while starting up because leader key was lost"
        case .stillStarting(let left): "PostgreSQL is still starting up, \(left.wholeSeconds) seconds until timeout"
        case .startTimedOutWithoutFailoverCandidate:
            "primary start has timed out, but continuing to wait because failover is not possible"
        case .starting: "PostgreSQL is still starting up"
        case .notRunningWhilePaused: "postgres is not running"
        case .releasedLockBecauseNotRunning: "removed leader lock because postgres is not running"
        case .serverUnresponsive(let why): "Error communicating with PostgreSQL. Will try again later: \(why)"
        case .stoppedUnresponsivePrimary:
            "stopped PostgreSQL because it did not answer for half a ttl and another member can take over"
        case .rewinding(let leader): "running pg_rewind from \(leader)"
        case .rewindFailed(let why): "pg_rewind failed: \(why)"
        case .needsReinit(let why):
            "this member's data can't follow the leader and needs to be copied anew \(ReinitAdvice.marker): \(why)"
        case .rewindPostponed(let leader): "pg_rewind from \(leader) could not be done yet, it will be tried again"
        default: nil
        }
    }

    private func bootstrapLogLine(for me: MemberName) -> String? {
        switch self {
        case .bootstrapping: "trying to bootstrap a new cluster"
        case .bootstrappingStandbyLeader: "trying to bootstrap a new standby leader"
        case .lostInitializeRace: "failed to acquire initialize lock"
        case .initializeKeyOutcomeUnknown(let failure):
            "the store did not say whether the initialize key is ours: \(failure)"
        case .waitingForLeaderToBootstrap: "waiting for leader to bootstrap"
        case .waitingForStandbyLeaderToBootstrap: "waiting for standby_leader to bootstrap"
        case .cloning(.leader(let name)): "trying to bootstrap from leader '\(name)'"
        case .cloning(.replica(let name)): "trying to bootstrap from replica '\(name)'"
        case .cloning(.backup): "trying to bootstrap (without leader)"
        case .cloning(.remote): "trying to bootstrap from the remote member"
        case .cloneFailed(let why): "failed to bootstrap: \(why)"
        case .dataDirectoryEmptyWhilePaused: "running with empty data directory"
        case .releasedLockDataDirectoryEmpty: "released leader key voluntarily as data dir empty and currently leader"
        case .releasedLockDataDirectoryInaccessible:
            "released leader key voluntarily as data dir not accessible and currently leader"
        case .releasedLockSystemIdentifierUnreadable:
            "released leader key voluntarily as the system ID is invalid and currently leader"
        case .dataDirectoryVanished: "the data directory is empty although PostgreSQL runs"
        case .dataDirectoryInaccessible(let why): "data directory is not accessible: \(why)"
        case .systemIdentifierUnreadable:
            "data dir for the cluster is not empty, but system ID is invalid; consider doing reinitialize"
        case .initializedCluster: "initialized a new cluster"
        case .bootstrapFailed(let why): "Failed to bootstrap cluster: \(why)"
        case .finishingBootstrap: "the new database runs, publishing it"
        case .foreignSystemIdentifier(let own, let cluster):
            "system ID mismatch, node \(me) belongs to a different cluster: \(cluster) != \(own)"
        case .releasedLockOnSystemIdentifierMismatch: "released leader key voluntarily due to the system ID mismatch"
        case .systemIdentifierChangedWhilePaused(let own, let cluster):
            "system ID has changed while in paused mode: \(cluster) != \(own)"
        case .replicaWithoutInitializeKey:
            "No initialize key in DCS and PostgreSQL is running as replica, aborting start"
        case .memberNameIsTaken: "Can't start; there is already a node named '\(me)' running"
        case .upgrading(let version): "bringing the cluster to PostgreSQL \(version)"
        case .dataPredatesMajorUpgrade:
            "the cluster has a new major version of PostgreSQL, and the data here are from before"
        case .cloningUpgradedLeader(let leader): "copying \(leader), which has the new major version of PostgreSQL"
        case .writingInitializeKey: "writing the initialize key with the own system identifier"
        case .writingMissingDynamicConfiguration: "writing the dynamic configuration, the store has none"
        case .recordingTimelineHistory: "recording the timeline history"
        default: nil
        }
    }

    private func nameConflictOrDCSRestoreLogLine(for me: MemberName) -> String? {
        switch self {
        case .lockHeldByOtherAgent:
            "the leader lock of \"\(me)\" was acquired on another host or before a reboot; waiting for it to expire"
        case .releasedUnverifiedLock(let obstacle):
            "releasing a leader lock that this agent has not won: \(me) \(obstacle)"
        case .sameNamedAgentIsFailsafePrimary:
            "another agent named \"\(me)\" has recently continued as the primary in failsafe mode; waiting for its lease to expire"
        case .waitingForPrimaryInEmptyDCS(let left):
            "the DCS has no configuration for this cluster; waiting \(left.wholeSeconds) s for a running primary to acquire the leader lock"
        case .reclaimingLockAfterDCSRestore: "the DCS has lost recent changes; reclaiming the leader lock"
        case .rewritingKeysAfterDCSRestore: "the DCS has lost recent changes; rewriting the keys of the leader"
        case .releasedLockAfterDCSRestore:
            "the DCS has lost recent changes; releasing the leader lock to start an election"
        case .waitingForOldLeaseAfterDCSRestore(let leader, let left):
            "the DCS has lost recent changes, and \"\(leader)\" might still be the primary; waiting \(left.wholeSeconds) s for its lease to expire"
        case .mightLackCommitsAfterDCSRestore(let names):
            "the DCS has lost recent changes, and this member might lack acknowledged commits; waiting for \(names.map(\.text).joinedAsList("or")), or for a manual failover"
        default: nil
        }
    }

    private func failoverRequestLogLine(for me: MemberName) -> String {
        switch self {
        case .awaitingScheduledSwitchover(let time): "Awaiting switchover at \(time.iso8601Text)"
        case .demotingOnRequest(let request): "\(request.operationName): demoting myself"
        case .failoverRequestNamesOtherLeader(let request):
            "\(request.operationName): leader name does not match: \(request.leader?.text ?? "") != \(me)"
        case .failoverRequestTargetsSelf(let request):
            "\(request.operationName): I am already the leader, no need to \(request.isSwitchover ? "switchover" : "failover")"
        case .failoverRequestNeedsCandidate(let request):
            "\(request.isSwitchover ? "Switchover" : "Manual Failover") is possible only to a specific candidate in a paused state"
        case .failoverRequestStale(let request):
            "Found a stale switchover value, cleaning up: \(request.scheduledAt?.iso8601Text ?? "")"
        case .noHealthyCandidate(let request, let obstacles):
            "\(request.operationName): no healthy members found, \(request.isSwitchover ? "switchover" : "failover") is not possible"
                + obstacles.sorted { $0.key < $1.key }.map { "; \($0.key) \($0.value)" }.joined()
        case .failoverRequestFulfilled: "the request has been fulfilled"
        case .cycleStepLimitExceeded: "this turn did not come to an end; the next one starts over"
        default: "\(self)"
        }
    }
}
