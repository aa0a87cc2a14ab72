// The log lines for bootstrap, name conflicts, a restored DCS and failover requests. See `Reason+Text.swift`.

import PatroniClusterModel
import PatroniSupport

extension Reason {
    func bootstrapLogLine(for me: MemberName) -> String? {
        switch self {
        case .bootstrapping: "trying to bootstrap a new cluster"
        case .bootstrappingStandbyLeader: "trying to bootstrap a new standby leader"
        case .lostInitializeRace: "failed to acquire initialize lock"
        case .initializeKeyOutcomeUnknown(let failure):
            "could not determine whether the initialize key was created: \(failure)"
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
        case .dataDirectoryVanished: "the data directory is empty, but PostgreSQL is still running"
        case .dataDirectoryInaccessible(let why): "data directory is not accessible: \(why)"
        case .systemIdentifierUnreadable:
            "data dir for the cluster is not empty, but system ID is invalid; consider doing reinitialize"
        case .initializedCluster: "initialized a new cluster"
        case .bootstrapFailed(let why): "Failed to bootstrap cluster: \(why)"
        case .finishingBootstrap: "bootstrap has finished; registering the new cluster in the DCS"
        case .foreignSystemIdentifier(let own, let cluster):
            "system ID mismatch, node \(me) belongs to a different cluster: \(cluster) != \(own)"
        case .releasedLockOnSystemIdentifierMismatch: "released leader key voluntarily due to the system ID mismatch"
        case .systemIdentifierChangedWhilePaused(let own, let cluster):
            "system ID has changed while in paused mode: \(cluster) != \(own)"
        case .replicaWithoutInitializeKey:
            "No initialize key in DCS and PostgreSQL is running as replica, aborting start"
        case .memberNameIsTaken: "Can't start; there is already a node named '\(me)' running"
        case .upgrading(let version): "upgrading the cluster to PostgreSQL \(version)"
        case .dataPredatesMajorUpgrade:
            """
            the cluster was upgraded to a new major version of PostgreSQL, but this member still has the old data \
            directory
            """
        case .cloningUpgradedLeader(let leader): "reinitializing from \"\(leader)\" after the major upgrade"
        case .switchingToRestoredData: "switching to the restored data"
        case .dataPredatesRestore: "the cluster was restored, but this member still has the previous data"
        case .cloningRestoredLeader(let leader): "reinitializing from \"\(leader)\" after the restore"
        case .hasOnlyRestoredCopy: "only this member has the restored data, so it must become the leader"
        case .writingInitializeKey:
            """
            writing the local system identifier to the initialize key, so that no other member bootstraps a new \
            cluster
            """
        case .registeringNewDatabase:
            """
            resetting the timeline history in the DCS, because the initialize key was deleted and the local data \
            directory is new to this cluster
            """
        case .resettingKeysOfFormerRole(let keys):
            "resetting DCS keys from before the demotion of this cluster: \(keys)"
        case .writingMissingDynamicConfiguration: "writing the dynamic configuration because it is missing from the DCS"
        case .recordingTimelineHistory: "recording the timeline history"
        default: nil
        }
    }

    func nameConflictOrDCSRestoreLogLine(for me: MemberName) -> String? {
        switch self {
        case .lockHeldByOtherAgent:
            """
            the leader lock has this member's name (\"\(me)\"), but was acquired on another host or before a reboot; \
            waiting until the previous agent is known to be gone or its lease has ended
            """
        case .cannotBePromoted(let obstacle): "not promoting because \(me) \(obstacle)"
        case .releasedUnverifiedLock(let obstacle):
            """
            releasing the leader lock instead of promoting: the lock has this member's name, but this agent did \
            not acquire it in an election, and \(me) \(obstacle)
            """
        case .sameNamedAgentIsFailsafePrimary:
            """
            another agent named "\(me)" was recently running as the primary in failsafe mode; waiting for its leader \
            lock to expire
            """
        case .waitingForPrimaryInEmptyDCS(let left):
            """
            the DCS has no configuration for this cluster; delaying the election for \(left.wholeSeconds) s in \
            case a primary is still running
            """
        case .reclaimingLockAfterDCSRestore: "the DCS has lost recent changes; reclaiming the leader lock"
        case .rewritingKeysAfterDCSRestore:
            """
            the DCS has lost recent changes; rewriting /sync and the other cluster keys so that a failover does \
            not use outdated values
            """
        case .releasedLockAfterDCSRestore:
            "the DCS has lost recent changes; releasing the leader lock to start an election"
        case .waitingForOldLeaseAfterDCSRestore(let leader, let left):
            """
            the DCS has lost recent changes, and "\(leader)" might still be the primary; waiting \
            \(left.wholeSeconds) s for its leader lock to expire
            """
        case .mightLackCommitsAfterDCSRestore(let names):
            """
            the DCS has lost recent changes, and this member might lack acknowledged commits; waiting for \
            \(names.map(\.text).joinedAsList("or")), or for a manual failover
            """
        default: nil
        }
    }

    func failoverRequestLogLine(for me: MemberName) -> String {
        switch self {
        case .lacksWALInSwitchover(let lag):
            "switchover: not taking over, because this member lacks \(lag.humanReadable) of the former leader's WAL"
        case .awaitingScheduledSwitchover(let time): "Awaiting switchover at \(time.iso8601Text)"
        case .preparingHandover(let request): "\(request.operationName): running a checkpoint before the shutdown"
        case .leavingDisruptedPod(let candidate):
            "requesting a switchover to \"\(candidate)\", because this pod is terminating or its node is not ready"
        case .demotingOnRequest(let request): "\(request.operationName): demoting myself"
        case .failoverRequestNamesOtherLeader(let request):
            "\(request.operationName): leader name does not match: \(request.leader?.text ?? "") != \(me)"
        case .failoverRequestTargetsSelf(let request):
            """
            \(request.operationName): I am already the leader, no need to \
            \(request.isSwitchover ? "switchover" : "failover")
            """
        case .failoverRequestNeedsCandidate(let request):
            """
            \(request.isSwitchover ? "Switchover" : "Manual Failover") is possible only to a specific candidate in a \
            paused state
            """
        case .failoverRequestStale(let request):
            "Found a stale switchover value, cleaning up: \(request.scheduledAt?.iso8601Text ?? "")"
        case .noHealthyCandidate(let request, let obstacles):
            """
            \(request.operationName): no healthy members found, \(request.isSwitchover ? "switchover" : "failover") \
            is not possible
            """
                + obstacles.sorted { $0.key < $1.key }.map { "; \($0.key) \($0.value)" }.joined()
        case .failoverRequestFulfilled:
            "the requested switchover or failover has produced a new leader; removing the request"
        case .cycleStepLimitExceeded:
            "the HA loop cycle did not finish within the maximum number of steps; starting a new cycle"
        default: "\(self)"
        }
    }
}
