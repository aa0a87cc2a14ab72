// Stops PostgreSQL cleanly and hands over the leader lock, by executing the steps of the `ShutdownSequence` state machine.

import Logging
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ShutdownCoordinator {
    private typealias StopResult = ShutdownFence.StopResult

    /// After this time, a replica publishes the state "stopping", so that a leader that is stopped at the same time does
    /// not keep the leader lock because of it.
    private static let stoppingStateDelay: Duration = .seconds(1)

    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let jobRunner: JobRunner
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let observations: ObservationBuilder
    private let postgresObserver: PostgresObserver
    private let suspension: SuspensionController
    private let publisher: StatusPublisher
    private let board: StatusBoard
    private let memberStatus: MemberStatus
    private let citusWorker: CitusWorker
    private let handover: HandoverMonitor
    private let stalledShutdown: StalledShutdownMonitor
    private let fence: ShutdownFence
    private let flightRecord: FlightRecordKeeper
    private let dcs: any DCSClient
    private let peers: any PeerClient
    private let postmaster: any PostmasterControl
    private let monitor: any ServerMonitoring
    private let callbacks: any RoleCallbacks
    private let time: any TimeSource
    private let log: Logger

    init(
        cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder, jobs: JobStatus,
        jobRunner: JobRunner, lease: LeaseStatus, leaseKeeper: LeaseKeeper, observations: ObservationBuilder,
        postgresObserver: PostgresObserver, suspension: SuspensionController, publisher: StatusPublisher,
        board: StatusBoard, memberStatus: MemberStatus, citusWorker: CitusWorker, handover: HandoverMonitor,
        stalledShutdown: StalledShutdownMonitor, fence: ShutdownFence, flightRecord: FlightRecordKeeper,
        dcs: any DCSClient,
        peers: any PeerClient, postmaster: any PostmasterControl, monitor: any ServerMonitoring,
        callbacks: any RoleCallbacks, time: any TimeSource, log: Logger
    ) {
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.jobs = jobs
        self.jobRunner = jobRunner
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.observations = observations
        self.postgresObserver = postgresObserver
        self.suspension = suspension
        self.publisher = publisher
        self.board = board
        self.memberStatus = memberStatus
        self.citusWorker = citusWorker
        self.handover = handover
        self.stalledShutdown = stalledShutdown
        self.fence = fence
        self.flightRecord = flightRecord
        self.dcs = dcs
        self.peers = peers
        self.postmaster = postmaster
        self.monitor = monitor
        self.callbacks = callbacks
        self.time = time
        self.log = log
    }

    private var now: Moment { time.now }

    /// Shuts down before the agent exits (HA-012 to HA-015). In maintenance mode PostgreSQL keeps running. `isHalted` is true if
    /// the rules have stopped the agent because of a fatal condition.
    func shutDown(_ purpose: ShutdownSequence.Purpose, isHalted: Bool, isolation: isolated any Actor = #isolation) async
    {
        suspension.prepareForAgentExit()
        if !isHalted { await publisher.beginSyncStandbyOptOut() }
        let renewal = leaseKeeper.startRenewing()
        // A successor's pod might have been replaced, with a new address, since the last HA cycle.
        if lease.isValid, cluster.current != nil,
            let latest = try? await dcs.readLatestCluster(by: min(now + .seconds(2), lease.dcsRequestDeadline()))
        {
            cluster.recordMembers(latest.members)
        }
        let result = await run(observations.current(), purpose: purpose)
        renewal.cancel()
        if let text = result.text { log.log(level: result.handoverFailure == nil ? .info : .warning, "\(text)") }
        if purpose != .neverJoinedCluster { await suspension.stopIfSuspended() }
        if case .stopFailed = result { return }
        leaseKeeper.record(.fencingUnneeded)
        if case .leftRunning = result { return }
        // A halted agent might have the name of another member.
        if !isHalted { await leaseKeeper.announceDeparture() }
        if ruleState.role != .uninitialized { await callbacks.didStop(as: ruleState.role) }
    }

    /// Stops the primary as part of the running demotion job. Returns the reason if the handover has failed, in which
    /// case this member still holds the leader lock.
    @discardableResult
    func stopForDemotion(_ purpose: ShutdownSequence.Purpose, isolation: isolated any Actor = #isolation)
        async throws(JobFailure) -> String?
    {
        let result = await run(observations.current(ignoringJob: true), purpose: purpose)
        if case .stopFailed(let reason) = result { throw JobFailure(reason) }
        return result.handoverFailure
    }

    /// Stops PostgreSQL without depending on the DCS. The lease ends as soon as PostgreSQL can no longer commit, and the
    /// shutdown then takes as long as it needs, so that the replicas receive all WAL.
    func stopWithoutDCS(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        let latest = lease.expiry.map { $0 - Timeouts.fencingMarginBeforeLeaseExpiry } ?? now + .seconds(2)
        let fencingTime = max(latest, now + .milliseconds(500))
        let (result, observation) = (StopResult(), observations.current())
        beginFastShutdown(after: observation, requestBy: now + (fencingTime - now) / 2, reportingTo: result)
        await fence.start(result, notBefore: fencingTime).value
        leaseKeeper.endLeaseWithoutReleasingLock()
        await disarmFencerIfFenced()
        while observation.isOrWasPrimary, await stalledShutdown.waitForEarlyHandover(during: result) != nil {
            if await !leaseKeeper.release(lastLSN: nil).isUnknown { break }
        }
        while true {
            if let outcome = await result.value(by: now + .seconds(10), time: time) { return try outcome.get() }
        }
    }

    private func run(
        _ observation: Observation, purpose: ShutdownSequence.Purpose, isolation: isolated any Actor = #isolation
    )
        async -> ShutdownSequence.Outcome
    {
        var record = ShutdownRecord(observation, purpose: purpose)
        var shutdown = record.initialState
        let wasLeader = lease.isValid
        // Each run has its own stop result, because the agent's shutdown can overlap a demotion that is still waiting
        // for PostgreSQL to exit.
        let stopResult = StopResult()
        let earlyHandover = PendingValue<LSN>()
        var hasFinalLSN = false
        var isDCSUnresponsive = false
        var supervision: (monitoring: Task<Bool, Never>, fencing: Task<Void, Never>)?
        defer { supervision?.monitoring.cancel() }
        while true {
            let step = shutdown.nextStep()
            let start = now
            let event: ShutdownSequence.Event
            switch step {
            case .cancelJob:
                await jobRunner.cancel()
                event = .jobEnded
            case .requestStop:
                if wasLeader, postgres.status.isPrimary, purpose == .agentExitOrSwitchover {
                    await citusWorker.pauseClients()
                }
                beginFastShutdown(after: observation, reportingTo: stopResult)
                if wasLeader { supervision = superviseLeaderShutdown(stopResult, earlyHandover) }
                event = .stopRequested
            case .waitForCheckpointOrExit(let timeout):
                event = await waitForShutdownCheckpointOrExit(
                    stopResult, earlyHandover, timeout: timeout, hasFinalLSN: hasFinalLSN, wasLeader: wasLeader)
                switch event {
                case .checkpointWritten, .successorHasAllWAL:
                    hasFinalLSN = true
                    supervision?.fencing.cancel()
                    recordEndOfWrites(isExitingLeader: wasLeader && observation.isAgentShuttingDown)
                case .serverStopped:
                    supervision?.monitoring.cancel()
                    if await supervision?.monitoring.value == true { return .stopped }
                default: break
                }
            case .queryPeerLSNs(let members):
                event = await .peerStatusesReceived(peers.status(of: members, by: now + .seconds(2)), at: now)
            case .waitBeforeQuery(let delay):
                await sleepEvenIfCancelled(for: delay)
                event = .timedOut
            case .readMembers: event = .membersRead(try? await dcs.readLatestCluster(by: now + .seconds(2)).members)
            case .releaseLock(let position):
                let outcome = await releaseLock(at: position, after: observation)
                isDCSUnresponsive = outcome.isUnknown
                event = .lockReleased(outcome)
            case .writeLastLSNToDCS(let position):
                await writeLastLSN(position)
                event = .lastLSNWrittenToDCS
            case .publishMemberAsStopped:
                await publishMemberAsStopped(isDCSUnresponsive: isDCSUnresponsive)
                event = .memberPublished
            case .finished(let result):
                record.append(ShutdownRecord.Step(step, nil, began: start))
                record.took = now - observation.now
                flightRecord.record(.shutdown(record))
                return result
            }
            record.append(ShutdownRecord.Step(step, event, began: start, took: now - start))
            shutdown.record(event)
        }
    }

    private func recordEndOfWrites(isExitingLeader: Bool, isolation: isolated any Actor = #isolation) {
        leaseKeeper.record(.writesStopped)
        guard isExitingLeader else { return }
        // The successor queries this member, which must not wait for a postmaster that has stopped accepting connections.
        memberStatus.recordShutdownInProgress()
        board.publishSnapshot()
    }

    private func releaseLock(
        at position: LSN?, after observation: Observation, isolation: isolated any Actor = #isolation
    ) async -> WriteOutcome {
        // The successor has all WAL, and might need this server as its synchronous standby. An agent that exits might
        // never return to archive its backlog.
        postmaster.limitArchiver(skipping: observation.isAgentShuttingDown ? .stalledFile : .backlog)
        let outcome = await leaseKeeper.release(lastLSN: position)
        await disarmFencerIfFenced()
        return outcome
    }

    /// Call it once the lease has ended. The fencer has only the process titles, so it can mistake a logical WAL sender for a
    /// session, and would kill the server before the consumer has all rows.
    private func disarmFencerIfFenced(isolation: isolated any Actor = #isolation) async {
        if await postmaster.isFenced(), !lease.isValid { leaseKeeper.record(.fencingUnneeded) }
    }

    private func writeLastLSN(_ position: LSN, isolation: isolated any Actor = #isolation) async {
        // After the lease, the key might hold the LSN of another leader.
        guard lease.isValid else { return }
        _ = await dcs.writeStatus(ClusterStatus(leaderLSN: position), by: now + .seconds(1))
    }

    private func publishMemberAsStopped(isDCSUnresponsive: Bool, isolation: isolated any Actor = #isolation) async {
        await postgresObserver.refresh()
        // The member key expires without a write, and another timeout would delay the agent's restart.
        if !isDCSUnresponsive { await publishStatus() }
    }

    /// Returns the tasks of ``StalledShutdownMonitor`` and ``ShutdownFence``. Cancel the second one at the end of the writes,
    /// because an exiting postmaster has no children that would show the fence that it cannot commit.
    private func superviseLeaderShutdown(
        _ result: StopResult, _ earlyHandover: PendingValue<LSN>, isolation: isolated any Actor = #isolation
    ) -> (monitoring: Task<Bool, Never>, fencing: Task<Void, Never>) {
        let monitoring = stalledShutdown.start()
        Task {
            guard let end = await stalledShutdown.waitForEarlyHandover(during: result, isolation: isolation) else {
                return
            }
            earlyHandover.resolve(end)
        }
        // A killed process does not exit while it is blocked on storage.
        Task { if await monitoring.value { result.resolve(.success(())) } }
        return (monitoring, fence.start(result, notBefore: now))
    }

    private func publishStatus(isolation: isolated any Actor = #isolation) async {
        guard jobs.isIdle else { return }
        board.publishSnapshot()
        if cluster.current != nil { await publisher.publishToDCS() }
    }

    /// A primary delivers all its WAL before it exits, because another member might take over.
    private func beginFastShutdown(
        after observation: Observation, requestBy deadline: Moment? = nil, reportingTo result: StopResult,
        isolation: isolated any Actor = #isolation
    ) {
        stopInBackground(reportingTo: result) { () async throws(JobFailure) in
            guard observation.isOrWasPrimary || deadline != nil else {
                return try await self.postmaster.stop(.fast, by: nil)
            }
            let supervision = observation.clusterForHandover.map {
                self.handover.startTerminatingStalledSenders(in: $0, isolation: isolation)
            }
            defer { supervision?.cancel() }
            let members = observation.clusterForHandover?.members.map(\.name) ?? []
            try await self.postmaster.stopKeepingWALSenders(of: members, requestBy: deadline)
        }
    }

    private func stopInBackground(
        reportingTo result: StopResult, isolation: isolated any Actor = #isolation,
        _ stop: @escaping () async throws(JobFailure) -> Void
    ) {
        Task {
            _ = isolation
            do throws(JobFailure) {
                try await stop()
                result.resolve(.success(()))
            } catch { result.resolve(.failure(error)) }
        }
    }

    /// Waits for the shutdown checkpoint, an early handover, the postmaster's exit or the timeout.
    private func waitForShutdownCheckpointOrExit(
        _ stopResult: StopResult, _ earlyHandover: PendingValue<LSN>, timeout: Duration?, hasFinalLSN: Bool,
        wasLeader: Bool,
        isolation: isolated any Actor = #isolation
    ) async -> ShutdownSequence.Event {
        let deadline = timeout.map { now + $0 }
        var stoppingStateDue = wasLeader || jobs.isDemoting ? nil : now + Self.stoppingStateDelay
        while true {
            switch stopResult.resolvedValue {
            case .success: return .serverStopped(await monitor.shutdownCheckpoint(by: now + .seconds(2)))
            case .failure(let failure): return .stopFailed(failure.explanation)
            case nil: break
            }
            if !hasFinalLSN, let checkpoint = await monitor.shutdownCheckpoint(by: now + .seconds(2)) {
                return .checkpointWritten(checkpoint, at: now)
            }
            if !hasFinalLSN, let end = earlyHandover.resolvedValue { return .successorHasAllWAL(end) }
            if let deadline, now >= deadline { return .timedOut }
            if let due = stoppingStateDue, now >= due {
                stoppingStateDue = nil
                memberStatus.recordShutdownInProgress()
                await publishStatus()
            }
            await sleepEvenIfCancelled(for: .milliseconds(10))
        }
    }

    private func sleepEvenIfCancelled(for duration: Duration) async {
        await Task { [time] in await time.sleep(until: time.now + duration) }.value
    }
}
