// Starts, stops, promotes, suspends and adopts the local PostgreSQL server.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The entry point for starting, stopping, promoting and suspending the local PostgreSQL server.
@PostgresActor
struct PostmasterController {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let scripts: ScriptRunner
    private let time: any TimeSource
    private let log: Logger
    private let configuration: ConfigurationManager
    private let launcher: ServerLauncher
    private let promotion: PromotionManager
    private let formerPrimary: FormerPrimaryRecovery
    private let shutdown: ShutdownSupervisor
    private let senders: WALSenderRegistry
    private let consumerDrain: ConsumerDrain
    private let fencer: FencerGuard?
    private let virtualIP: VirtualIPGuard?

    init(
        _ base: BaseComponents, configuration: ConfigurationManager, launcher: ServerLauncher,
        promotion: PromotionManager, formerPrimary: FormerPrimaryRecovery
    ) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        scripts = base.scripts
        time = base.time
        log = base.log
        self.configuration = configuration
        self.launcher = launcher
        self.promotion = promotion
        self.formerPrimary = formerPrimary
        shutdown = ShutdownSupervisor(base)
        senders = WALSenderRegistry(base)
        consumerDrain = base.consumerDrain
        fencer = base.fencer
        virtualIP = base.virtualIP
    }

    /// Takes over a running server that this agent did not start, if there is one.
    func adoptRunningServer(by deadline: Moment) async {
        guard let postmaster = await tracker.discover(by: deadline) else { return }
        virtualIP?.serverWasFound(postmaster.process)
        configuration.recordServerFoundRunning()
        let standbySignal = ServerFiles(instance.settings).standbySignal
        configuration.selectRole(
            isPrimary: await offPool(by: deadline, time: time) { FileReading.exists(standbySignal) } == false)
        await postmaster.removeLeftoverPromoteFile()
        let address = await postmaster.listenSettings(differingFrom: instance.settings.listenSettings, by: deadline)
        if let address {
            log.warning(
                """
                the listen settings have changed, but PostgreSQL keeps listening on port \(address.port) until it is \
                restarted
                """
            )
        }
        await connections.reconfigure(runningAddress: address)
    }

    func start(_ start: StartupRole, timeout: Duration) async throws(JobFailure) {
        shutdown.archiverLimit = nil
        if case .standby = start { await formerPrimary.prepareReplicaStart() }
        try await launcher.start(as: start, timeout: timeout)
    }

    func stop(_ mode: StopMode, by deadline: Moment?) async throws(JobFailure) {
        // Archiving continues after a restart, for which clients or commits might be waiting.
        let waitsForArchive = mode != .immediate && shutdown.archiverLimit != .backlog
        if try await stop(mode, by: deadline, keepingWALSendersOf: nil), waitsForArchive {
            await ArchiveBacklog.waitForCurrentFile(of: instance, log: log, by: deadline ?? .distantFuture)
        }
    }

    func stopKeepingWALSenders(of members: [MemberName], requestBy requestDeadline: Moment?) async throws(JobFailure) {
        try await stop(.fast, by: nil, requestBy: requestDeadline, keepingWALSendersOf: members)
    }

    nonisolated func limitArchiver(skipping limit: StopSupervision.ArchiverLimit) { shutdown.archiverLimit = limit }

    func isFenced() async -> Bool { await tracker.postmaster?.isFenced(streaming: shutdown.streamingSenders) ?? false }

    func isShuttingDown() async -> Bool {
        let (directory, deadline) = (instance.settings.dataDirectory, time.now + .seconds(2))
        guard await offPool(by: deadline, time: time, { PostmasterFile.read(directory)?.status == .stopping }) == true
        else { return false }
        await adoptRunningServer(by: deadline)
        return tracker.isRunning
    }

    func isShutdownWaitingForSessions(ignoringWALSenders: Bool) async -> Bool {
        guard await isShuttingDown() else { return false }
        if ignoringWALSenders,
            await tracker.postmaster?.children().contains(where: { $0.mightCommit && !$0.isWALSender }) != true
        {
            return false
        }
        return (try? await instance.controlDataReader.read(by: time.now + .seconds(2)))?.state == .inProduction
    }

    func waitForExit() async {
        guard let process = tracker.postmaster?.process else { return }
        while !Task.isCancelled, await !process.waitForExit(by: time.now + .seconds(60), time: time) {}
    }

    func suspendSessions() async -> Bool {
        guard let postmaster = tracker.runningPostmaster else { return false }
        return await shutdown.suspendSessions(of: postmaster)
    }

    func resumeSessions() async {
        if let postmaster = tracker.runningPostmaster { await shutdown.resumeSessions(of: postmaster) }
    }

    func stopForUpgrade(keepingWALSendersOf members: [MemberName]) async throws(JobFailure) {
        try await stop(.fast, by: nil, keepingWALSendersOf: members, drainsConsumers: instance.version ?? 0 < 170_000)
    }

    func terminateWALSenders(of members: [MemberName]) async {
        if let postmaster = tracker.runningPostmaster { await senders.terminate(of: members, in: postmaster) }
    }

    /// Returns whether the server was running.
    @discardableResult private func stop(
        _ mode: StopMode, by deadline: Moment?, requestBy requestDeadline: Moment? = nil,
        keepingWALSendersOf members: [MemberName]?,
        drainsConsumers: Bool = false
    )
        async throws(JobFailure) -> Bool
    {
        defer { shutdown.archiverLimit = nil }
        await adoptRunningServer(by: time.now + .seconds(2))
        guard let postmaster = tracker.postmaster else {
            if let error = tracker.postmasterLookupError { throw JobFailure("could not stop PostgreSQL: \(error)") }
            return false
        }
        if mode != .immediate {
            let end = requestDeadline ?? deadline
            await scripts.runBeforeStop(stopDeadline: end)
            // Without free space, the shutdown checkpoint crashes PostgreSQL before the replicas have the last commits.
            let limit: Duration = end == nil ? .seconds(60) : .milliseconds(200)
            await WALReserve(instance.settings).releaseHalfIfVolumeIsFull(log: log, by: time.now + limit)
        }
        var consumers: ShutdownSupervisor.Consumers?
        if let members {
            // If this cluster is becoming a standby cluster, a physical client can be the next primary.
            consumers = await senders.refresh(members: members, by: requestDeadline).filter {
                $0.value.progress.isLogical || !instance.cluster.isStandbyCluster
            }
        }
        if let refusal = JobToken.current.reasonToAbort(at: time.now) {
            throw JobFailure("not stopping PostgreSQL: \(refusal)")
        }
        virtualIP?.serverWillStop()
        await connections.closeAll()
        if drainsConsumers { await consumerDrain.run(on: postmaster) }
        try await shutdown.shutDown(postmaster, mode, by: deadline, consumers: consumers)
        tracker.recordStop()
        writer.forgetWrittenRecoverySettings()
        return true
    }

    func promote(
        _ claim: TimelineIDReservation, by deadline: Moment, onSignalled: @Sendable () async -> Void
    ) async throws(JobFailure) {
        try await promotion.promote(claim, by: deadline, onSignalled: onSignalled)
        virtualIP?.serverWasPromoted()
    }

    func checkpoint(by deadline: Moment) async throws(JobFailure) {
        do throws(SQLError) {
            try await SQLConnection.queryOnce(
                connections.maintenanceConnectionString, Self.checkpointStatement(version: instance.version ?? 0),
                by: deadline, time: time)
        } catch { throw JobFailure(error.description) }
    }

    /// Since PostgreSQL 19, a checkpoint can include unlogged tables, which shortens the shutdown that follows (NEXT-072).
    nonisolated static func checkpointStatement(version: Int) -> String {
        version >= 190_000 ? "CHECKPOINT (FLUSH_UNLOGGED)" : "CHECKPOINT"
    }

    func suspend(onSignalled: @Sendable () async -> Void) async {
        await tracker.postmaster?.suspend(time: time, onSignalled: onSignalled)
        virtualIP?.setSuspended(true)
    }

    func resume(before end: Moment?) async -> Bool {
        let isResumed = await tracker.postmaster?.resume(before: end, time: time) ?? true
        if isResumed { virtualIP?.setSuspended(false) }
        return isResumed
    }

    func hasRunningProcesses() async -> Bool { await tracker.postmaster?.hasUnsuspendedProcesses() ?? false }
}

extension PostmasterController: PostmasterControl {}
