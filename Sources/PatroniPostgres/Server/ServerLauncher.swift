// Starts PostgreSQL: writes its files, launches the postmaster and waits until it accepts connections.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

@PostgresActor
struct ServerLauncher {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let time: any TimeSource
    private let log: Logger
    private let configuration: ConfigurationManager
    private let restarts: PendingRestartTracker
    private let lostWAL: any LostWALRecording
    private let preparer: DataDirectoryPreparer
    private let shutdown: ShutdownSupervisor
    private let virtualIP: VirtualIPGuard?
    private let snapshotWait: SnapshotWaitProbe
    private let backupReplay: BackupReplay

    init(
        _ base: BaseComponents, configuration: ConfigurationManager, restarts: PendingRestartTracker,
        lostWAL: any LostWALRecording
    ) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        time = base.time
        log = base.log
        self.configuration = configuration
        self.restarts = restarts
        self.lostWAL = lostWAL
        preparer = DataDirectoryPreparer(base)
        shutdown = ShutdownSupervisor(base)
        virtualIP = base.virtualIP
        snapshotWait = base.snapshotWait
        backupReplay = base.backupReplay
    }

    /// Determines the configuration for `role` and launches the server with it.
    func start(as role: StartupRole, timeout: Duration) async throws(JobFailure) {
        await waitForOperatorPgCtlStopToReturn()
        try await PartialRewindMarker(dataDirectory: instance.settings.dataDirectory).allowStart()
        try await CloneMarker.completeOrphanedClone(in: instance.settings.dataDirectory)
        guard await tracker.terminateOrphans() else {
            throw JobFailure("could not terminate the processes left over from the previous postmaster")
        }
        if case .standby = role {
            configuration.selectRole(isPrimary: false)
        } else {
            configuration.selectRole(isPrimary: true)
        }
        // `server` contains a copy of the settings, so any later change is missing from this start.
        let settingsRevision = instance.settingsRevision
        defer { if instance.settingsRevision != settingsRevision { configuration.recordSettingsChangeDuringStart() } }
        let server = try await instance.server()
        try await completePointInTimeRecovery(server, before: role)
        var recovery: RecoverySettings?
        if case .standby(let desired) = role {
            let upstream = try await FormerPrimaryRecovery.prepareStart(of: instance, following: desired, log: log)
            recovery = writer.recoverySettings(for: upstream, server)
            try await markIfRestoredFromBackup()
            writer.recordReplicaStart()
        }
        var parameters = writer.desiredParameters(server)
        var pending = PendingRestart()
        let report = (try? await instance.controlDataReader.pgControldataOutput(by: time.now + .seconds(5))) ?? []
        // The control data are logged before the start, because a running server changes them (HA-082).
        log.debug("pg_controldata:\n\(report.map { "  \($0.label): \($0.value)" }.joined(separator: "\n"))")
        if recovery != nil, !report.isEmpty {
            let lines = Dictionary(report.map { ($0.label, $0.value) }, uniquingKeysWith: { $1 })
            (parameters, pending) = ServerParameters.raisedToPrimaryValues(parameters, controlData: lines)
        }
        await lostWAL.serverWillStart(server, asReplica: recovery != nil)
        parameters = await raiseParametersForExistingSlots(parameters, pendingRestart: &pending)
        if recovery == nil { await raiseLimitForPreparedTransactions(in: &parameters, pendingRestart: &pending) }
        try await launch(
            server, DesiredConfiguration(parameters: parameters, recovery: recovery), pending: pending, timeout: timeout
        )
    }

    /// Writes `desired` to the configuration files, launches the postmaster and waits until it accepts connections.
    /// `pending` holds the configured values that `desired` cannot use yet.
    func launch(
        _ server: LocalServer, _ desired: DesiredConfiguration, pending: PendingRestart = PendingRestart(),
        timeout: Duration
    ) async throws(JobFailure) {
        restarts.replace(with: pending)
        let asPrimary = desired.recovery == nil
        var parameters = desired.parameters
        var address: ListenSettings?
        if let port = try await backupReplay.prepareStart(asPrimary: asPrimary) {
            address = server.settings.listenSettings
            address?.port = port
            parameters["port"] = String(port)
        }
        await connections.reconfigure(runningAddress: address)
        try await preparer.correctPermissions()
        await preparer.removeEmptyLockFiles(socketDirectories: parameters["unix_socket_directories"])
        if !asPrimary {
            await removeUnusedHistoryFiles(server)
            try await ForkSegments.complete(in: server.files.walDirectory)
        }
        try await writer.write(desired, server)
        let launch = PostmasterLaunch(
            dataDirectory: instance.settings.dataDirectory, configurationFile: server.files.mainConfigurationFile,
            options: ServerParameters.commandLineOptions(parameters), reparentsToInit: true)
        let previousLogList = await FailedStartDiagnoser.currentLogfilesStamp(in: launch.dataDirectory)
        if !asPrimary { await virtualIP?.releaseBeforeReplicaStart() }
        let started = try await tracker.spawn(launch, asPrimary: asPrimary)
        virtualIP?.serverWasStarted(started.process, asPrimary: asPrimary)
        configuration.recordLaunch()
        log.info("postmaster pid=\(started.pid)")
        let launchTime = time.now
        let outcome =
            asPrimary
            ? await started.waitUntilReady(by: launchTime + timeout, asPrimary: true)
            : await waitForReplica(started, by: launchTime + timeout)
        if asPrimary {
            try await shutdown.stopPrimaryIfLeaseExpiredOrCancelled(started, acceptsWrites: outcome == .ready)
        }
        switch outcome {
        case .ready: await backUpConfigurationFiles(parameters, server)
        case .stillStarting:
            if JobToken.current.isCancelled { throw JobFailure("cancelled while waiting for PostgreSQL to start") }
            log.warning("PostgreSQL is still starting after \((time.now - launchTime).wholeSeconds) s")
        case .exited(let status):
            let failure = await diagnoseFailedStart(launch, server, status: status, previousLogList: previousLogList)
            if parameters["unix_socket_directories"] == nil {
                await preparer.removeEmptyLockFilesInDefaultDirectories(server)
            }
            throw failure
        }
    }

    /// The wait ends early if the replica is only waiting for a snapshot, because a running job prevents its election.
    private func waitForReplica(_ postmaster: Postmaster, by deadline: Moment) async -> StartOutcome {
        while true {
            let outcome = await postmaster.waitUntilReady(by: min(deadline, time.now + .seconds(1)))
            guard outcome == .stillStarting, time.now < deadline, !Task.isCancelled,
                JobToken.current.reasonToAbort(at: time.now) == nil,
                await snapshotWait.observe(postmaster, by: deadline) == nil
            else { return outcome }
        }
    }

    /// Returns a failure that explains why the postmaster exited.
    ///
    /// - Parameter previousLogList: The result of ``FailedStartDiagnoser/currentLogfilesStamp(in:)`` before the start.
    func diagnoseFailedStart(
        _ launch: PostmasterLaunch, _ server: LocalServer, status: Int32?, previousLogList: FileStamp?
    ) async -> JobFailure {
        // PostgreSQL's configuration check briefly creates postmaster.pid, which must not be mistaken for a running server.
        await tracker.withDiscoverySuspended {
            let failure = FailedStartDiagnoser(
                launch: launch, binaries: instance.binaries, version: server.version / 10000,
                currentLogfilesStampBeforeStart: previousLogList)
            // Keep the deadline short, because a leader whose PostgreSQL cannot start releases the leader lock only
            // after this diagnosis.
            return JobFailure(await failure.message(status: status, by: time.now + .seconds(3)))
        }
    }

    /// Raises `wal_level` and `max_replication_slots` to the values that the existing replication slots require, and
    /// records the configured values in `pending` as pending a restart.
    ///
    /// PostgreSQL does not start if these parameters are too low for its slots, so a single change of the dynamic
    /// configuration could otherwise prevent every member from starting.
    func raiseParametersForExistingSlots(_ parameters: Parameters, pendingRestart pending: inout PendingRestart) async
        -> Parameters
    {
        let directory = instance.settings.dataDirectory
        let version = instance.version ?? 0
        let slots = await offPool { SlotsOnDisk(directory) }
        let raised = ServerParameters.raisedForSlots(parameters, for: slots, version: version)
        for (name, change) in raised.pendingRestart.changes.sorted(by: { $0.key < $1.key }) {
            pending[name] = change
            let reason =
                name == "wal_level"
                ? "logical replication slots exist (\(slots.logicalSlotNames.joined(separator: ", ")))"
                : "\(slots.count) replication slot(s) exist"
            log.warning(
                """
                keeping \(name) = \(change.oldValue) instead of \(change.newValue) because \(reason). HINT: To apply \
                the new value, drop the replication slots that require the old value, and restart PostgreSQL.
                """
            )
        }
        return raised.parameters
    }

    /// Raises `max_prepared_transactions` to the number of prepared transactions, because a primary does not start with
    /// a lower value. After a clean shutdown, each of these transactions has a file in `pg_twophase`.
    private func raiseLimitForPreparedTransactions(
        in parameters: inout Parameters, pendingRestart: inout PendingRestart
    )
        async
    {
        let name = "max_prepared_transactions"
        let directory = instance.settings.dataDirectory.appending("pg_twophase")
        let count = await offPool { ((try? FileReading.entryNames(in: directory)) ?? []).count }
        guard let desired = parameters[name].flatMap({ ParameterNumber.integer($0, unit: nil) }), desired < count else {
            return
        }
        parameters[name] = String(count)
        pendingRestart[name] = ParameterChange(oldValue: String(count), newValue: String(desired))
        log.warning(
            """
            using \(name) = \(count) instead of \(desired) because \(count) prepared transaction(s) exist. HINT: To \
            apply the new value, commit or roll back the transactions in pg_prepared_xacts, and restart PostgreSQL.
            """)
    }

    /// Delays the start until 300 ms after a clean shutdown, so that an operator's `pg_ctl stop` can see that
    /// postmaster.pid is gone. If a new server re-created the file first, `pg_ctl` would keep waiting for a minute. A
    /// restart after a crash is not delayed.
    private func waitForOperatorPgCtlStopToReturn() async {
        let file = instance.settings.dataDirectory.appending("postmaster.pid")
        guard let exit = tracker.lastExitTime,
            await offPool(by: time.now + .seconds(1), { FileReading.exists(file) }) == false
        else { return }
        await time.sleep(until: exit + .milliseconds(300))
    }

    /// Recovers a restored data directory to its recovery target, if it has one.
    ///
    /// - Throws: If the recovery fails, or if `role` has an upstream, because replication would continue past the target.
    private func completePointInTimeRecovery(_ server: LocalServer, before role: StartupRole) async throws(JobFailure) {
        guard let target = await writer.pendingRecoveryTarget(server) else { return }
        if case .standby(let upstream) = role, upstream != .nobody {
            throw JobFailure(
                """
                cannot start as a replica: the restored data directory has a recovery target (\(target)). HINT: To \
                recover the cluster to that point, stop all other members and restart this agent. To replicate \
                instead, remove the target from "\(server.files.autoConfFile)".
                """
            )
        }
        try await preparer.correctPermissions()
        log.warning("starting point-in-time recovery of the restored data directory (\(target))")
        try await tracker.withDiscoverySuspended { () async throws(JobFailure) in
            do throws(JobFailure) {
                try await PointInTimeRecovery(server: server, binaries: instance.binaries, time: time).run(to: target)
            } catch { throw JobFailure("could not recover to \(target): \(error)") }
            log.warning("point-in-time recovery is complete; PostgreSQL continues on a new timeline")
            // Remove the recovery settings from postgresql.auto.conf now. The next write of the configuration would
            // also remove them, but with a misleading warning.
            _ = await offPool { try? ServerFileWriter(files: server.files).removeRecoverySettingsFromAutoConf() }
        }
    }

    /// Marks data that an operator has restored, before PostgreSQL removes its `backup_label`.
    private func markIfRestoredFromBackup() async throws(JobFailure) {
        let directory = instance.settings.dataDirectory
        do throws(FileError) {
            try await offPool { () throws(FileError) in
                if UnconfirmedCloneMarker.hasBackupLabel(in: directory) {
                    try UnconfirmedCloneMarker.write(in: directory)
                }
            }
        } catch { throw JobFailure(error.description) }
    }

    /// Removes the history files of an abandoned promotion. A replica does not start if it cannot follow the newest timeline.
    private func removeUnusedHistoryFiles(_ server: LocalServer) async {
        let wal = server.files.walDirectory
        do throws(FileError) {
            let removed = try await changeFileUnlessJobCancelled(wal) { () throws(FileError) -> [Timeline] in
                try SkippedTimelines.removeUnusedPlaceholders(in: wal)
            }
            if !removed.isEmpty {
                log.info(
                    """
                    removed the placeholder history files for timelines \(removed): an incomplete promotion had left \
                    these files in pg_wal
                    """)
            }
        } catch {
            log.warning(
                """
                could not remove the placeholder timeline history files that an incomplete promotion left in pg_wal: \
                \(error)
                """)
        }
    }

    private func backUpConfigurationFiles(_ parameters: Parameters, _ server: LocalServer) async {
        do throws(FileError) {
            try await ServerConfiguration(server).saveBackupCopies(parameters)
        } catch { log.warning("could not back up the configuration files to the data directory: \(error)") }
    }
}
