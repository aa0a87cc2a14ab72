// The order in which PostgreSQL is stopped and the leader lock is released when the agent exits or hands over.

import PatroniClusterModel
import PatroniSupport

/// A state machine for the shutdown. Call ``next()``, perform the step, and pass the result to ``record(_:)``, until
/// the step is ``Step/finished(_:)``.
///
/// The running job is cancelled first. In maintenance mode nothing else changes. Otherwise PostgreSQL gets a fast
/// shutdown, the leader lock is released as soon as another member has all WAL or PostgreSQL has exited, and the member
/// is published as "stopped" (HA-012 to HA-015).
package struct Shutdown: Sendable, Hashable {
    package enum Step: Sendable, Hashable, Codable {
        /// Cancel the running job and everything that it started.
        case cancelJob(Job)
        /// Request the shutdown without waiting for it to complete.
        case requestStop(StopMode)
        /// Wait until `pg_control` shows "shut down", the postmaster exits, or the optional timeout expires.
        case watchServer(atMost: Duration?)
        /// Query the LSNs of these members.
        case queryPeers([Member])
        /// Write the LSN to the DCS, then release the leader lock.
        case releaseLock(position: LSN?)
        /// Write the LSN of the last WAL record to the DCS and keep the leader lock.
        case writePosition(LSN)
        /// Publish the member as stopped.
        case publishMember
        case finished(Outcome)

        private enum CodingKeys: String, CodingKey {
            case cancelJob, requestStop = "orderStop", watchServer, queryPeers = "askPeers", releaseLock = "releaseKey",
                writePosition, publishMember, finished
        }
        private enum WatchServerCodingKeys: String, CodingKey { case atMost }
        private enum ReleaseLockCodingKeys: String, CodingKey { case position }
    }

    package enum Event: Sendable, Hashable, Codable {
        case jobEnded
        case stopRequested
        /// `pg_control` shows "shut down" while the postmaster is still running.
        case checkpointWritten(ShutdownCheckpoint, at: Moment)
        /// Nothing changed before the timeout.
        case timedOut
        case peers([PeerStatus], at: Moment)
        /// The postmaster has exited. The checkpoint is nil if the shutdown was not clean.
        case serverStopped(ShutdownCheckpoint?)
        /// PostgreSQL could not be stopped in time.
        case stopFailed(String)
        case lockReleased(WriteOutcome)
        case positionWritten
        case memberPublished

        private enum CodingKeys: String, CodingKey {
            case jobEnded, stopRequested = "stopOrdered", checkpointWritten, timedOut = "nothingYet", peers,
                serverStopped, stopFailed, lockReleased = "keyReleased"
            case positionWritten, memberPublished
        }
        private enum CheckpointWrittenCodingKeys: String, CodingKey { case _0, at }
        private enum PeersCodingKeys: String, CodingKey { case _0, at }
    }

    package enum Outcome: Sendable, Hashable, Codable {
        /// PostgreSQL and the leader lock are left unchanged.
        case leftRunning(Reason)
        case stopped
        /// PostgreSQL is still running, so the leader lock must be kept (HA-015).
        case stopFailed(String)

        private enum CodingKeys: String, CodingKey { case leftRunning, stopped, stopFailed }

        package enum Reason: String, Sendable, Hashable, Codable {
            case paused
            /// The agent never joined the cluster (HA-031).
            case neverJoined
        }

        /// The line for the agent's log (HA-366, HA-367), or nil if there is nothing to report.
        package var text: String? {
            switch self {
            case .leftRunning(.paused): "Leader key is not deleted and Postgresql is not stopped due paused state"
            case .leftRunning(.neverJoined): "PostgreSQL is left running: this member never joined the cluster"
            case .stopped: nil
            case .stopFailed(let why): "PostgreSQL shutdown failed, leader key not removed. \(why)"
            }
        }
    }

    /// Why PostgreSQL stops.
    package enum Purpose: Sendable, Hashable, Codable {
        /// The agent is exiting, or an operator requested a switchover or failover.
        case handingOver
        /// The cluster is becoming a standby cluster (HA-144). The leader lock is kept unless another member has
        /// received all WAL. With archiving it is always kept, because the last segment still has to be archived, and
        /// the LSN in the DCS is not updated (HA-394).
        case becomingStandby(isArchiving: Bool)
        /// The rules made the agent exit before this member became part of the cluster (HA-031).
        case neverJoined

        private enum CodingKeys: String, CodingKey { case handingOver, becomingStandby, neverJoined }
        private enum BecomingStandbyCodingKeys: String, CodingKey { case isArchiving }
    }

    private enum Phase: Sendable, Hashable {
        case begin
        case stopping
        case handingOver(Handover, HandoverPhase)
        case releasing(position: LSN?, thenStopped: Bool)
        case released
        case stopped(LSN?)
        case publishing
        case ended(Outcome)
    }

    private enum HandoverPhase: Sendable, Hashable {
        case ask
        case wait(Duration)
        case writePosition(then: Duration?)
        case waitForEnd
    }

    private let me: MemberName
    private let cluster: Cluster?
    private let settings: ClusterSettings
    private let isLeader: Bool
    private let purpose: Purpose
    private let reasonToKeepRunning: Outcome.Reason?
    private var job: Job?
    private var phase = Phase.begin
    private var hasWrittenPosition = false
    private var hasReleasedLock = false

    package init(_ observation: Observation, purpose: Purpose = .handingOver) {
        me = observation.me
        self.purpose = purpose
        settings = observation.settings
        job = observation.job?.job
        // In maintenance mode, PostgreSQL is stopped for an operator's failover but not when the agent exits (HA-169,
        // HA-172).
        reasonToKeepRunning =
            observation.settings.isPaused && observation.isShuttingDown
            ? .paused : purpose == .neverJoined ? .neverJoined : nil
        if case .cluster(let cluster) = observation.dcs {
            self.cluster = cluster
            isLeader = cluster.leader?.name == observation.me && observation.lease.isValid(at: observation.now)
        } else {
            cluster = observation.lastClusterWithLeader
            isLeader = observation.lease.isValid(at: observation.now)
        }
    }

    /// Returns the next step. Calling it again returns the same step.
    package func next() -> Step {
        if let job { return .cancelJob(job) }
        switch phase {
        case .begin: return reasonToKeepRunning.map { .finished(.leftRunning($0)) } ?? .requestStop(.fast)
        case .stopping, .released: return .watchServer(atMost: nil)
        case .handingOver(let handover, .ask): return .queryPeers(handover.candidates)
        case .handingOver(_, .wait(let pause)): return .watchServer(atMost: pause)
        case .handingOver(let handover, .writePosition): return .writePosition(position(handover.checkpoint))
        case .handingOver(_, .waitForEnd): return .watchServer(atMost: nil)
        case .releasing(let position, _), .stopped(let position): return .releaseLock(position: position)
        case .publishing: return .publishMember
        case .ended(let ending): return .finished(ending)
        }
    }

    /// Records the result of a step. Late events are ignored.
    package mutating func record(_ event: Event) {
        switch (phase, event) {
        case (_, .jobEnded): job = nil
        case (.ended, _): break
        case (_, .stopFailed(let why)): phase = .ended(.stopFailed(why))
        case (_, .serverStopped(let checkpoint)): handleServerStop(checkpoint)
        case (.begin, .stopRequested): phase = .stopping
        case (.stopping, .checkpointWritten(let checkpoint, let now)): handleCheckpoint(checkpoint, now)
        case (.handingOver(let handover, .ask), .peers(let peers, let now)): evaluateHandover(handover, peers, now)
        case (.handingOver(let handover, .writePosition(let pause)), .positionWritten):
            hasWrittenPosition = true
            phase = .handingOver(handover, pause.map(HandoverPhase.wait) ?? .waitForEnd)
        case (.handingOver(let handover, .wait), .timedOut): phase = .handingOver(handover, .ask)
        case (.releasing(_, let thenStopped), .lockReleased(let outcome)):
            hasReleasedLock = outcome.isWritten || outcome == .conflict
            phase = thenStopped ? .publishing : .released
        case (.stopped, .lockReleased): phase = .publishing
        case (.publishing, .memberPublished): phase = .ended(.stopped)
        default: break
        }
    }

    private mutating func handleCheckpoint(_ checkpoint: ShutdownCheckpoint, _ now: Moment) {
        guard isLeader, purpose != .becomingStandby(isArchiving: true), let cluster else { return }
        let handover = Handover(
            me: me, cluster: cluster, settings: settings, checkpoint: checkpoint, shutDownSince: now)
        phase = .handingOver(handover, handover.candidates.isEmpty ? .writePosition(then: nil) : .ask)
    }

    /// Returns the LSN to write to the DCS as the leader's last position. If the cluster is becoming a standby cluster,
    /// this is the LSN of the shutdown checkpoint, because the cluster continues from there.
    private func position(_ checkpoint: ShutdownCheckpoint) -> LSN {
        if case .becomingStandby = purpose { checkpoint.location } else { checkpoint.lastPosition }
    }

    private mutating func evaluateHandover(_ handover: Handover, _ peers: [PeerStatus], _ now: Moment) {
        switch handover.evaluate(peers, at: now) {
        case .release: phase = .releasing(position: position(handover.checkpoint), thenStopped: false)
        // After one second of waiting, the LSN of the last WAL record is written to the DCS for the other members.
        case .retry(let pause) where !hasWrittenPosition && now - handover.shutDownSince >= .seconds(1):
            phase = .handingOver(handover, .writePosition(then: pause))
        case .retry(let pause): phase = .handingOver(handover, .wait(pause))
        case .noCandidates: phase = .handingOver(handover, .writePosition(then: nil))
        }
    }

    private mutating func handleServerStop(_ checkpoint: ShutdownCheckpoint?) {
        if case .releasing(let position, _) = phase {
            phase = .releasing(position: position, thenStopped: true)
        } else if case .publishing = phase {
            return
        } else {
            let releases = isLeader && !hasReleasedLock && purpose == .handingOver
            phase = releases ? .stopped(checkpoint?.lastPosition) : .publishing
        }
    }
}
