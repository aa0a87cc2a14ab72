// The order in which PostgreSQL is stopped and the leader lock is released when the agent exits or hands over.

import PatroniClusterModel
import PatroniSupport

/// A state machine for the shutdown. Call ``nextStep()``, perform the step and record the resulting event. Repeat until
/// the step is ``Step/finished(_:)``.
///
/// The running job is cancelled first. In maintenance mode nothing else changes. Otherwise PostgreSQL gets a fast
/// shutdown. The leader lock is released as soon as a candidate has the shutdown checkpoint. Finally the member is
/// published as "stopped" (HA-012 to HA-015). An exiting agent does not wait for a slow checkpoint if the successor has all
/// WAL before it.
///
/// If no candidate receives the checkpoint before the postmaster exits, ``HandoverAfterExit`` decides whether the lock is
/// kept. A manual failover always releases it, because the operator accepts a loss of commits.
package struct ShutdownSequence: Sendable, Hashable {
    package enum Step: Sendable, Hashable, Codable {
        /// Cancel the running job and everything that it started.
        case cancelJob(Job)
        /// Request the shutdown without waiting for it to complete.
        case requestStop(StopMode)
        /// Wait until `pg_control` shows "shut down", the postmaster exits, or the optional timeout expires.
        case waitForCheckpointOrExit(atMost: Duration?)
        /// Query the LSNs of these members.
        case queryPeerLSNs([Member])
        /// Wait before the next query. The postmaster has already exited.
        case waitBeforeQuery(Duration)
        /// Read the current members from the DCS.
        case readMembers
        /// Write the LSN to the DCS, then release the leader lock.
        case releaseLock(position: LSN?)
        /// Write the LSN of the last WAL record to the DCS and keep the leader lock.
        case writeLastLSNToDCS(LSN)
        /// Publish the member as stopped.
        case publishMemberAsStopped
        case finished(Outcome)

        private enum CodingKeys: String, CodingKey {
            case cancelJob, requestStop = "orderStop", waitForCheckpointOrExit = "watchServer", queryPeerLSNs =
                "askPeers", releaseLock = "releaseKey",
                writeLastLSNToDCS = "writePosition", publishMemberAsStopped = "publishMember", finished, waitBeforeQuery
            case readMembers
        }
        private enum WaitForCheckpointOrExitCodingKeys: String, CodingKey { case atMost }
        private enum ReleaseLockCodingKeys: String, CodingKey { case position }
    }

    package enum Event: Sendable, Hashable, Codable {
        case jobEnded
        case stopRequested
        /// `pg_control` shows "shut down" while the postmaster is still running.
        case checkpointWritten(ShutdownCheckpoint, at: Moment)
        /// The checkpoint is overdue. PostgreSQL can no longer commit, and the successor has its WAL, which ends at this LSN.
        case successorHasAllWAL(LSN)
        /// Nothing changed before the timeout.
        case timedOut
        case peerStatusesReceived([PeerStatus], at: Moment)
        /// The members are nil if the DCS did not respond.
        case membersRead([Member]?)
        /// The postmaster has exited. The checkpoint is nil if the shutdown was not clean.
        case serverStopped(ShutdownCheckpoint?)
        /// PostgreSQL could not be stopped in time.
        case stopFailed(String)
        case lockReleased(WriteOutcome)
        case lastLSNWrittenToDCS
        case memberPublished

        private enum CodingKeys: String, CodingKey {
            case jobEnded, stopRequested = "stopOrdered", checkpointWritten, timedOut = "nothingYet",
                peerStatusesReceived = "peers",
                serverStopped, stopFailed, lockReleased = "keyReleased"
            case lastLSNWrittenToDCS = "positionWritten", memberPublished, membersRead, successorHasAllWAL
        }
        private enum CheckpointWrittenCodingKeys: String, CodingKey { case _0, at }
        private enum PeerStatusesReceivedCodingKeys: String, CodingKey { case _0, at }
    }

    package enum Outcome: Sendable, Hashable, Codable {
        /// PostgreSQL and the leader lock are left unchanged.
        case leftRunning(Reason)
        case stopped
        /// PostgreSQL has stopped, but no candidate has all WAL, so the leader lock was kept. The value is the reason.
        case stoppedWithoutHandover(String)
        /// PostgreSQL is still running, so the leader lock must be kept (HA-015).
        case stopFailed(String)

        private enum CodingKeys: String, CodingKey { case leftRunning, stopped, stoppedWithoutHandover, stopFailed }

        package enum Reason: String, Sendable, Hashable, Codable {
            case maintenanceMode = "paused"
            /// The agent never joined the cluster (HA-031).
            case neverJoinedCluster = "neverJoined"
        }

        package var handoverFailure: String? { if case .stoppedWithoutHandover(let why) = self { why } else { nil } }

        /// The line for the agent's log (HA-366, HA-367), or nil if there is nothing to report.
        package var text: String? {
            switch self {
            case .leftRunning(.maintenanceMode):
                "Leader key is not deleted and Postgresql is not stopped due paused state"
            case .leftRunning(.neverJoinedCluster):
                "leaving PostgreSQL running because this member never joined the cluster"
            case .stopped: nil
            case .stoppedWithoutHandover(let why):
                "not releasing the leader lock, because a promotion could lose commits: \(why)"
            case .stopFailed(let why): "PostgreSQL shutdown failed, leader key not removed. \(why)"
            }
        }
    }

    /// Why PostgreSQL stops.
    package enum Purpose: Sendable, Hashable, Codable {
        /// The agent is exiting, or an operator requested a switchover or failover.
        case agentExitOrSwitchover
        /// The cluster is becoming a standby cluster (HA-144). Without archiving, the leader lock is released only if
        /// another member has received all WAL. With archiving, the lock is kept so that the last segment can be
        /// archived, and the LSN in the DCS is not updated (HA-394).
        case becomingStandbyCluster(isArchiving: Bool)
        /// The rules made the agent exit before this member became part of the cluster (HA-031).
        case neverJoinedCluster

        private enum CodingKeys: String, CodingKey {
            case agentExitOrSwitchover = "handingOver", becomingStandbyCluster = "becomingStandby", neverJoinedCluster =
                "neverJoined"
        }
        private enum BecomingStandbyClusterCodingKeys: String, CodingKey { case isArchiving }
    }

    private enum Phase: Sendable, Hashable {
        case notStarted
        case stopping
        case handingOverLock(LeaderLockHandover, HandoverPhase)
        case releasingLock(position: LSN?, hasPostmasterExited: Bool)
        case awaitingExitAfterLockRelease
        case confirmingHandover(HandoverAfterExit, next: Step)
        case recordingFailedHandover(LSN)
        case releasingLockAfterExit(LSN?)
        case publishingMemberAsStopped
        case ended(Outcome)
    }

    private enum HandoverPhase: Sendable, Hashable {
        case queryCandidates
        case waitBeforeRetry(Duration)
        case writeLastLSNToDCS(retryDelay: Duration?)
        case waitForPostmasterExit
    }

    private let me: MemberName
    private let cluster: Cluster?
    private let settings: ClusterSettings
    private let isLeader: Bool
    private let wasPrimary: Bool
    private let purpose: Purpose
    private let reasonToKeepRunning: Outcome.Reason?
    private var jobToCancel: Job?
    private var phase = Phase.notStarted
    private var hasWrittenLastLSNToDCS = false
    private var hasReleasedLock = false
    /// Why the leader lock is kept, once the handover has failed.
    private var handoverFailure: String?

    package init(_ observation: Observation, purpose: Purpose = .agentExitOrSwitchover) {
        me = observation.me
        self.purpose = purpose
        settings = observation.settings
        jobToCancel = observation.job?.job
        // In maintenance mode, PostgreSQL is stopped for an operator's failover but not when the agent exits (HA-169,
        // HA-172).
        reasonToKeepRunning =
            observation.settings.isPaused && observation.isAgentShuttingDown
            ? .maintenanceMode : purpose == .neverJoinedCluster ? .neverJoinedCluster : nil
        cluster = observation.clusterForHandover
        wasPrimary = observation.isOrWasPrimary
        if case .cluster(let cluster) = observation.dcs {
            isLeader = cluster.leader?.name == observation.me && observation.lease.isValid(at: observation.now)
        } else {
            isLeader = observation.lease.isValid(at: observation.now)
        }
    }

    /// Returns the next step. Calling it again returns the same step.
    package func nextStep() -> Step {
        if let jobToCancel { return .cancelJob(jobToCancel) }
        switch phase {
        case .notStarted: return reasonToKeepRunning.map { .finished(.leftRunning($0)) } ?? .requestStop(.fast)
        case .stopping, .awaitingExitAfterLockRelease: return .waitForCheckpointOrExit(atMost: nil)
        case .handingOverLock(let handover, .queryCandidates): return .queryPeerLSNs(handover.candidates)
        case .handingOverLock(_, .waitBeforeRetry(let pause)): return .waitForCheckpointOrExit(atMost: pause)
        case .handingOverLock(let handover, .writeLastLSNToDCS):
            return .writeLastLSNToDCS(lastLeaderLSN(from: handover.checkpoint))
        case .handingOverLock(_, .waitForPostmasterExit): return .waitForCheckpointOrExit(atMost: nil)
        case .confirmingHandover(_, let step): return step
        case .recordingFailedHandover(let position): return .writeLastLSNToDCS(position)
        case .releasingLock(let position, _), .releasingLockAfterExit(let position):
            return .releaseLock(position: position)
        case .publishingMemberAsStopped: return .publishMemberAsStopped
        case .ended(let ending): return .finished(ending)
        }
    }

    /// Records the result of a step. Late events are ignored.
    package mutating func record(_ event: Event) {
        switch (phase, event) {
        case (_, .jobEnded): jobToCancel = nil
        case (.ended, _): break
        case (_, .stopFailed(let why)): phase = .ended(.stopFailed(why))
        case (_, .serverStopped(let checkpoint)): handleServerStop(checkpoint)
        case (.notStarted, .stopRequested): phase = .stopping
        case (.stopping, .checkpointWritten(let checkpoint, let now)): handleCheckpoint(checkpoint, now)
        case (.stopping, .successorHasAllWAL(let end)):
            phase = .releasingLock(position: end, hasPostmasterExited: false)
        case (.handingOverLock(let handover, .queryCandidates), .peerStatusesReceived(let peers, let now)):
            evaluateHandover(handover, peers, now)
        case (.handingOverLock(let handover, .writeLastLSNToDCS(let pause)), .lastLSNWrittenToDCS):
            hasWrittenLastLSNToDCS = true
            phase = .handingOverLock(handover, pause.map(HandoverPhase.waitBeforeRetry) ?? .waitForPostmasterExit)
        case (.handingOverLock(let handover, .waitBeforeRetry), .timedOut):
            phase = .handingOverLock(handover, .queryCandidates)
        case (.releasingLock(_, let thenStopped), .lockReleased(let outcome)):
            hasReleasedLock = outcome.isWritten || outcome == .conflict
            phase = thenStopped ? .publishingMemberAsStopped : .awaitingExitAfterLockRelease
        case (.confirmingHandover(var handover, .queryPeerLSNs), .peerStatusesReceived(let peers, let now)):
            apply(handover.record(peers, at: now), of: handover)
        case (.confirmingHandover(var handover, .readMembers), .membersRead(let members)):
            apply(handover.record(members: members), of: handover)
        case (.confirmingHandover(let handover, .waitBeforeQuery), .timedOut):
            phase = .confirmingHandover(handover, next: .queryPeerLSNs(handover.membersToQuery))
        case (.releasingLockAfterExit, .lockReleased), (.recordingFailedHandover, .lastLSNWrittenToDCS):
            phase = .publishingMemberAsStopped
        case (.publishingMemberAsStopped, .memberPublished):
            phase = .ended(handoverFailure.map(Outcome.stoppedWithoutHandover) ?? .stopped)
        default: break
        }
    }

    private mutating func handleCheckpoint(_ checkpoint: ShutdownCheckpoint, _ now: Moment) {
        guard isLeader, purpose != .becomingStandbyCluster(isArchiving: true), let cluster else { return }
        let handover = LeaderLockHandover(
            me: me, cluster: cluster, settings: settings, checkpoint: checkpoint, shutDownSince: now)
        phase = .handingOverLock(
            handover, handover.candidates.isEmpty ? .writeLastLSNToDCS(retryDelay: nil) : .queryCandidates)
    }

    /// Returns the LSN to write to the DCS as the leader's last position. If the cluster is becoming a standby cluster,
    /// this is the LSN of the shutdown checkpoint, because the cluster continues from there.
    private func lastLeaderLSN(from checkpoint: ShutdownCheckpoint) -> LSN {
        if case .becomingStandbyCluster = purpose { checkpoint.location } else { checkpoint.lastLeaderLSN }
    }

    private mutating func evaluateHandover(_ handover: LeaderLockHandover, _ peers: [PeerStatus], _ now: Moment) {
        switch handover.evaluate(peers, at: now) {
        case .releaseLock:
            phase = .releasingLock(position: lastLeaderLSN(from: handover.checkpoint), hasPostmasterExited: false)
        // After one second of waiting, the LSN of the last WAL record is written to the DCS for the other members.
        case .retry(let pause) where !hasWrittenLastLSNToDCS && now - handover.shutDownSince >= .seconds(1):
            phase = .handingOverLock(handover, .writeLastLSNToDCS(retryDelay: pause))
        case .retry(let pause): phase = .handingOverLock(handover, .waitBeforeRetry(pause))
        case .noCandidates: phase = .handingOverLock(handover, .writeLastLSNToDCS(retryDelay: nil))
        }
    }

    private mutating func handleServerStop(_ checkpoint: ShutdownCheckpoint?) {
        switch phase {
        case .releasingLock(let position, _): phase = .releasingLock(position: position, hasPostmasterExited: true)
        case .confirmingHandover, .recordingFailedHandover, .releasingLockAfterExit, .publishingMemberAsStopped, .ended:
            break
        case _ where !isLeader || hasReleasedLock || purpose != .agentExitOrSwitchover:
            phase = .publishingMemberAsStopped
        case .awaitingExitAfterLockRelease: phase = .releasingLockAfterExit(checkpoint?.lastLeaderLSN)
        case .notStarted, .stopping, .handingOverLock: beginHandoverAfterExit(checkpoint)
        }
    }

    private mutating func beginHandoverAfterExit(_ checkpoint: ShutdownCheckpoint?) {
        phase = .releasingLockAfterExit(checkpoint?.lastLeaderLSN)
        guard let cluster, wasPrimary || checkpoint != nil, cluster.failover?.isSwitchover != false else { return }
        let handover = HandoverAfterExit(me: me, cluster: cluster, settings: settings, checkpoint: checkpoint)
        if handover.membersToQuery.isEmpty, cluster.failover == nil { return }
        phase = .confirmingHandover(handover, next: .queryPeerLSNs(handover.membersToQuery))
    }

    private mutating func apply(_ outcome: HandoverAfterExit.Outcome, of handover: HandoverAfterExit) {
        switch outcome {
        case .releaseLock(let position): phase = .releasingLockAfterExit(position)
        case .keepLock(let reason):
            handoverFailure = reason
            phase = handover.checkpoint.map { .recordingFailedHandover($0.lastLeaderLSN) } ?? .publishingMemberAsStopped
        case .queryAgain: phase = .confirmingHandover(handover, next: .waitBeforeQuery(.milliseconds(30)))
        case .readMembers: phase = .confirmingHandover(handover, next: .readMembers)
        }
    }
}

extension Observation {
    /// The last known cluster state, without a switchover that is scheduled for later.
    package var clusterForHandover: Cluster? {
        var cluster = if case .cluster(let cluster) = dcs { cluster } else { lastClusterWithLeader }
        if let due = cluster?.failover?.scheduledAt?.time, due > wallTime { cluster?.failover = nil }
        return cluster
    }

    /// Whether PostgreSQL is a primary or, if it does not respond, last ran as one.
    package var isOrWasPrimary: Bool {
        if let running = server.running { return running.isPrimary }
        return if case .initialized(let control) = dataDirectory { control.state.wasPrimary } else { false }
    }
}
