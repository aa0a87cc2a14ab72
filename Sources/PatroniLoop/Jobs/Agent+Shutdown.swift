// PostgreSQL stops and the leadership is handed over: at the end of the agent, and on an operator's request.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension Agent {
    /// The agent was told to end (HA-012 to HA-015), or may not go on. In maintenance mode everything stays as it is.
    func shutDown(_ purpose: Shutdown.Purpose = .handingOver, isHalted: Bool = false) async {
        if !isHalted { await askForRelease() }
        let renewing = keepKeyWhileStopping()
        let ending = await stopAndHandOver(
            observation(of: cluster, job: job), purpose: purpose)
        renewing.cancel()
        if let text = ending.text { log.info("\(text)") }
        if purpose != .neverJoined { await stopIfSuspended() }
        // A server that is stopped, or left running on purpose, needs no fencing.
        if case .stopFailed = ending {} else { lease.leaveServerAlone() }
        if case .stopped = ending { await parts.callbacks.stopped(as: memory.role) }
    }

    /// Drives the core's ``Shutdown`` to its end.
    func stopAndHandOver(_ observation: Observation, purpose: Shutdown.Purpose = .handingOver) async -> Shutdown.Ending
    {
        var notes = ShutdownRecord(observation, purpose: purpose)
        var shutdown = notes.beginning
        let wasLeading = lease.isValid(at: now)
        // Each shutdown has its own: one can begin beside a demotion that still waits for PostgreSQL's end.
        let stopped = Stopped()
        var reported: ShutdownCheckpoint?
        while true {
            let step = shutdown.next()
            let began = now
            let event: Shutdown.Event
            switch step {
            case .cancelJob:
                await cancelJob()
                event = .jobEnded
            case .orderStop(let mode):
                if wasLeading, look.status.isPrimary, purpose == .handingOver { await holdClients() }
                Task { await self.stop(mode, by: nil, stopped) }
                event = .stopOrdered
            case .watchServer(let limit):
                event = await watchStop(stopped, atMost: limit, reported: reported, wasLeading: wasLeading)
                if case .checkpointWritten(let checkpoint, _) = event {
                    reported = checkpoint
                    lease.hasStoppedWriting()
                }
            case .askPeers(let members):
                let answers = await parts.members.status(of: members, by: now + .seconds(2))
                event = .peers(answers, at: now)
            case .releaseKey(let position): event = .keyReleased(await releaseKey(position: position))
            case .writePosition(let position):
                _ = await parts.store.writeStatus(ClusterStatus(position: position), by: now + .seconds(1))
                event = .positionWritten
            case .publishMember:
                serverSight.see(await lookInTime(since: now))
                if job == nil {
                    publishStatusBoard()
                    if cluster != nil { await publishToStore() }
                }
                event = .memberPublished
            case .finished(let ending):
                notes.note(ShutdownRecord.Step(step, nil, began: began))
                notes.took = now - observation.now
                record(.letGo(notes))
                return ending
            }
            notes.note(ShutdownRecord.Step(step, event, began: began, took: now - began))
            shutdown.learn(event)
        }
    }

    /// How the last order to stop went; nothing while it is under way.
    private typealias Stopped = PendingAnswer<Result<Void, JobFailure>>

    private func stop(_ mode: StopMode, by deadline: Moment?, _ stopped: Stopped) async {
        do throws(JobFailure) {
            try await parts.server.postmaster.stop(mode, by: deadline)
            stopped.give(.success(()))
        } catch { stopped.give(.failure(error)) }
    }

    /// Waits for the shutdown checkpoint, the end of the server or the limit, whichever comes first. A leader that has not
    /// written its last WAL record when the lease ends is stopped in immediate mode.
    private func watchStop(
        _ stopped: Stopped, atMost limit: Duration?, reported: ShutdownCheckpoint?, wasLeading: Bool
    ) async -> Shutdown.Event {
        let end = limit.map { now + $0 }
        var isHard = false
        while true {
            switch stopped.given {
            case .success: return .serverStopped(await parts.server.monitor.shutdownCheckpoint(by: now + .seconds(2)))
            case .failure(let failure): return .stopFailed(failure.explanation)
            case nil: break
            }
            if reported == nil, let checkpoint = await parts.server.monitor.shutdownCheckpoint(by: now + .seconds(2)) {
                return .checkpointWritten(checkpoint, at: now)
            }
            if let end, now >= end { return .nothingYet }
            if wasLeading, reported == nil, !isHard, isLeaseEnding {
                isHard = true
                log.error("the lease ends and PostgreSQL has not stopped, stopping it the hard way")
                Task { await self.stop(.immediate, by: now + Self.hardStopMargin - .seconds(1), stopped) }
            }
            // In a task of its own: in a job that was called off, sleep would return at once.
            let time = parts.time
            await Task { await time.sleep(until: time.now + .milliseconds(10)) }.value
        }
    }

    /// Renews the key during a stop, which can take longer than the lease: no standby may be promoted beside a primary that is
    /// still stopping.
    private func keepKeyWhileStopping() -> Task<Void, Never> {
        Task {
            while !Task.isCancelled {
                await parts.time.sleep(until: now + min(settings.loopWait, settings.ttl / 3))
                if !Task.isCancelled, !lease.isReleasing, lease.isValid(at: now) {
                    _ = await leaderKey(.renewLeaderKey, reports: false)
                }
            }
        }
    }
}
