// Creates the data directory of a new cluster or a replica, and removes it.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

@PostgresActor
struct Bootstrapper {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let time: any TimeSource
    private let log: Logger
    private let controller: PostmasterController
    private let launcher: ServerLauncher
    private let configuration: ConfigurationManager
    private let preparer: DataDirectoryPreparer
    private let rebuilder: any ReplicaRebuilding
    private let progress: RebuildTracker

    init(
        _ base: BaseComponents, controller: PostmasterController, launcher: ServerLauncher,
        configuration: ConfigurationManager, rebuilder: any ReplicaRebuilding
    ) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        time = base.time
        log = base.log
        self.controller = controller
        self.launcher = launcher
        self.configuration = configuration
        preparer = DataDirectoryPreparer(base)
        self.rebuilder = rebuilder
        progress = base.rebuildProgress
    }

    // MARK: Creating a new cluster

    func bootstrap(_ settings: BootstrapSettings) async throws(JobFailure) {
        let initialSettings = instance.settings
        try await writer.withBootstrapInProgress { () async throws(JobFailure) in try await createCluster(settings) }
        // If the agent's configuration was reloaded during the bootstrap, the new settings have not been written to
        // PostgreSQL's files yet. Apply them now.
        if instance.settings != initialSettings { await configuration.reconcile(force: true) }
    }

    func setAsideFailedBootstrap() async {
        try? await controller.stop(.immediate, by: time.now + .seconds(10))
        let directory = instance.settings.dataDirectory
        guard await offPool({ FileReading.exists(directory) }) else { return }
        do throws(RemovalError) {
            let destination = try await DataDirectoryRemoval.moveAside(directory)
            log.warning("moved the data directory of the failed bootstrap to \"\(destination)\"")
        } catch { log.error("could not rename the data directory of the failed bootstrap: \(error)") }
    }

    private func createCluster(_ settings: BootstrapSettings) async throws(JobFailure) {
        try await instance.readVersionFromBinaries()
        try await preparer.correctPermissions()
        if await offPool({ [directory = instance.settings.dataDirectory] in
            IncompleteDataDirectory.isAbandoned(directory)
        }) {
            // Move an abandoned partial clone aside, because initdb needs an empty directory. The cluster that was
            // being cloned apparently no longer exists.
            await setAsideFailedBootstrap()
        }
        let isRecovered = try await instance.adoptDataDirectory { () async throws(JobFailure) in
            try await runBootstrapMethod(
                Bootstrap(server: try await instance.server(), settings: settings, binaries: instance.binaries))
        }
        let server = try await instance.server()
        let bootstrap = Bootstrap(
            server: server, settings: settings, binaries: instance.binaries, hasMethodCompletedRecovery: isRecovered)
        var pending = PendingRestart()
        let parameters = await launcher.raiseParametersForExistingSlots(
            ServerParameters.desired(server), pendingRestart: &pending)
        try await launcher.launch(server, bootstrap.firstStartConfiguration(parameters), timeout: .seconds(3600))
        try await waitForEndOfRecovery()
        do throws(BootstrapError) {
            try await BootstrapUsers(server: server, binaries: instance.binaries).createRoles(
                on: instance.settings.localConnection(.patroni), postBootstrapScript: settings.postBootstrapCommand,
                by: .distantFuture)
            // In a restored database, Citus is already set up.
            if !bootstrap.plan.isCustom { try await CitusSetup(instance.settings)?.run(by: .distantFuture) }
        } catch { throw JobFailure(error.description) }
        try await applyRegularConfiguration(bootstrap, server)
        try? await controller.checkpoint(by: time.now + .seconds(60))
    }

    /// Runs initdb or the custom bootstrap method, and returns whether the method has already completed recovery.
    /// Postmaster discovery is suspended meanwhile, so that the agent does not adopt or reconfigure a server started by
    /// the method.
    private func runBootstrapMethod(_ bootstrap: Bootstrap) async throws(JobFailure) -> Bool {
        try await tracker.withDiscoverySuspended { () async throws(JobFailure) -> Bool in
            do throws(BootstrapError) { return try await bootstrap.run() } catch {
                await ScriptStartedServer.find(in: instance.settings.dataDirectory, binaries: instance.binaries)?
                    .shutDownImmediately()
                throw JobFailure(error.description)
            }
        }
    }

    /// Waits until the new server accepts writes. A restored backup has to complete its recovery first (HA-050).
    private func waitForEndOfRecovery() async throws(JobFailure) {
        var lastError = ""
        while !Task.isCancelled {
            guard tracker.isRunning else {
                let server = try await instance.server()
                throw await launcher.diagnoseFailedStart(
                    ServerParameters.launchConfiguration(server, writer.writtenParameters), server, status: nil,
                    previousLogList: nil)
            }
            do throws(SQLError) {
                if try await connections.statusInspector.queryRunningServer(by: time.now + .seconds(2)).isPrimary {
                    return
                }
            } catch  where error.description != lastError {
                lastError = error.description
                // Log each distinct connection error once. Errors are normal while PostgreSQL starts, but one of them
                // might persist.
                log.info("waiting for the new PostgreSQL server to accept writes: \(lastError)")
            } catch {}
            await time.sleep(until: time.now + .milliseconds(50))
        }
        throw JobFailure("the bootstrap was cancelled")
    }

    /// Replaces the temporary configuration that PostgreSQL used for its first start after the bootstrap with the
    /// regular configuration (HA-062).
    private func applyRegularConfiguration(_ bootstrap: Bootstrap, _ server: LocalServer) async throws(JobFailure) {
        let parameters = ServerParameters.desired(server)
        let change: ConfigurationChange
        do throws(BootstrapError) { change = try await bootstrap.writeFinalConfiguration(parameters) } catch {
            throw JobFailure(error.description)
        }
        writer.recordBootstrap(parameters: parameters)
        if bootstrap.plan.disablesHotStandby || parameters["hba_file"] != nil && bootstrap.plan.isCustom {
            try await controller.stop(.fast, by: nil)
            try await controller.start(.primary, timeout: .seconds(3600))
        } else if change.needsReload {
            try tracker.reload()
            await connections.closeAll()
        }
    }

    // MARK: Creating a replica

    func clone(_ plan: ClonePlan) async throws(JobFailure) {
        let restores =
            plan.method == .repository
            || plan.method == .automatic && !instance.settings.hasExplicitReplicaCreationMethods
        try await createReplica(restoringFor: restores ? plan : nil) {
            creation throws(ReplicaCreationError) in
            try await creation.create(from: plan.source?.endpoint, onlyBaseBackup: plan.method == .baseBackup)
        }
    }

    func cloneObstacle(for plan: ClonePlan) async -> String? {
        guard let source = plan.source?.endpoint.map(ServerAddress.init) else { return nil }
        // The clone needs the binaries too, so the last known version is no substitute.
        guard let version = await instance.binaries.majorVersion(by: time.now + LocalInstance.versionTimeout) else {
            return "could not determine the version of the PostgreSQL binaries"
        }
        let server = instance.server(version: version * 10000)
        if plan.method == .repository { return await rebuilder.restoreObstacle(for: server, plan) }
        let creation = ReplicaCreation(
            server, instance.binaries, in: instance.cluster.standbyCluster, logger: log, time: time)
        guard plan.method == .baseBackup || !creation.hasCustomMethod else { return nil }
        // A restore from the repository can fail, and then needs a base backup too.
        let obstacle = await creation.baseBackupObstacle(from: source)
        // A clone that fails on another replica is repeated on the leader.
        guard obstacle != nil, let leader = plan.leader?.endpoint, leader != plan.source?.endpoint else {
            return obstacle
        }
        return await creation.baseBackupObstacle(from: ServerAddress(leader))
    }

    func cloneObstacle(from remote: StandbyClusterSource) async -> String? {
        let creation = ReplicaCreation(
            instance.server(version: instance.version ?? 0), instance.binaries, in: remote, logger: log, time: time)
        guard let address = ServerAddress(remote) else {
            return creation.worksWithoutSourceMember ? nil : "standby_cluster does not specify a host"
        }
        let local: LocalCopy?
        do throws(ControlDataError) {
            local = try await LocalCopy.read(with: instance.controlDataReader, by: time.now + .seconds(60), time: time)
        } catch { return "could not compare the local data with the source: \(error)" }
        let survey = await SourceSurvey.run(
            on: address, expecting: local?.systemIdentifier, instance.settings, by: time.now + .seconds(10), time: time)
        guard let host = survey.best else {
            // An unreachable source proves nothing about the backup that such a method would restore.
            if local == nil, creation.worksWithoutSourceMember { return nil }
            return "could not use the source: \(survey.errors.joined(separator: "; "))"
        }
        // Between the two steps of a site switchover, the local data can be the only complete copy.
        if host.role != .primary, let local {
            do throws(ControlDataError) {
                if host.identity.lsn < (try await local.endOfWAL(by: time.now + .seconds(60), time: time)) {
                    return "the source has no primary, and \(host.address) has less WAL than this member"
                }
            } catch { return "could not compare the local data with the source: \(error)" }
        }
        instance.recordVerifiedHost(host.address, of: remote)
        return creation.hasCustomMethod ? nil : await creation.baseBackupObstacle(from: host.address)
    }

    func clone(from remote: StandbyClusterSource) async throws(JobFailure) {
        var host = instance.takeVerifiedHost(of: remote)
        if host == nil, remote.hasSeveralHosts, let address = ServerAddress(remote) {
            let survey = await SourceSurvey.run(
                on: address, expecting: nil, instance.settings, by: time.now + .seconds(10), time: time)
            host = survey.primary == nil ? survey.best?.address : nil
        }
        var source = remote
        if remote.hasSeveralHosts, let host { (source.hosts, source.ports) = (host.host, host.port) }
        try await createReplica { creation throws(ReplicaCreationError) in try await creation.create(from: source) }
    }

    func canCloneWithoutLeader() async -> Bool {
        // Pass 0 as the PostgreSQL version. The version is unknown without a data directory, and it does not affect the
        // result.
        ReplicaCreation(
            instance.server(version: 0), instance.binaries, in: instance.cluster.standbyCluster, logger: log, time: time
        ).worksWithoutSourceMember
    }

    /// If `plan` is set, the backup repository is tried before `copy`.
    private func createReplica(
        restoringFor plan: ClonePlan? = nil, by copy: (ReplicaCreation) async throws(ReplicaCreationError) -> String
    ) async throws(JobFailure) {
        try await instance.readVersionFromBinaries()
        try await preparer.correctPermissions()
        var relaying = instance.binaries
        relaying.defaultOutput = .capturedAndForwarded
        let server = try await instance.server()
        var creation = ReplicaCreation(server, relaying, in: instance.cluster.standbyCluster, logger: log, time: time)
        creation.progress = progress
        progress.end(.fetchWAL)
        progress.method = nil
        try await instance.adoptDataDirectory { () async throws(JobFailure) in
            var isRestored = false
            if let plan { isRestored = try await rebuilder.restoreBackup(for: server, plan) }
            do throws(ReplicaCreationError) {
                if isRestored { try await creation.prepareNewDataDirectory() } else { _ = try await copy(creation) }
            } catch { throw JobFailure(error.description) }
            do throws(PostmasterError) {
                try await ScriptStartedServer.find(in: instance.settings.dataDirectory, binaries: instance.binaries)?
                    .shutDown()
            } catch { throw JobFailure(error.description) }
        }
        writer.forgetWrittenRecoverySettings()
        try await discardRecoveryTarget()
        let directory = instance.settings.dataDirectory
        do throws(FileError) {
            try await offPool { () throws(FileError) in try UnconfirmedCloneMarker.write(in: directory) }
        } catch { throw JobFailure(error.description) }
    }

    func confirmClone(by deadline: Moment) async -> Bool {
        let directory = instance.settings.dataDirectory
        return await offPool(by: deadline, time: time) { (try? UnconfirmedCloneMarker.remove(in: directory)) != nil }
            == true
    }

    /// Removes a recovery target that a replica creation method has set, because the replica has to follow the leader.
    private func discardRecoveryTarget() async throws(JobFailure) {
        guard let server = try? await instance.server(), await writer.pendingRecoveryTarget(server) != nil else {
            return
        }
        do throws(FileError) { try await ServerConfiguration(server).removeSignalFiles() } catch {
            throw JobFailure(error.description)
        }
    }

    // MARK: Removing the data directory

    func removeDataDirectory() async throws(JobFailure) {
        if let refusal = JobToken.current.reasonToAbort(at: time.now) {
            throw JobFailure("not removing the data directory: \(refusal)")
        }
        do throws(RemovalError) {
            let outcome = try await DataDirectoryRemoval.remove(instance.settings.dataDirectory)
            for warning in outcome.warnings { log.warning("\(warning)") }
        } catch { throw JobFailure(error.description) }
        instance.invalidateVersion()
    }

    func invalidateDataDirectory() async throws(JobFailure) {
        if let refusal = JobToken.current.reasonToAbort(at: time.now) {
            throw JobFailure("not removing the data directory: \(refusal)")
        }
        let directory = instance.settings.dataDirectory
        do throws(RemovalError) {
            try await offPool { () throws(RemovalError) in try DataDirectoryRemoval.invalidateBlocking(directory) }
        } catch {
            // The removal reports the error, or renames a directory that cannot be changed.
            try await removeDataDirectory()
        }
        instance.invalidateVersion()
    }
}

extension Bootstrapper: Bootstrapping {}
