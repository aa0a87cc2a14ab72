// Creates the data directory: by initdb, as a copy, or rewound onto the leader's history.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

extension LocalDatabase {
    package func bootstrap(_ settings: BootstrapSettings) async throws(JobFailure) {
        let known = self.settings
        try await create(settings)
        if self.settings != known { await bringInForce(force: true) }
    }

    private func create(_ settings: BootstrapSettings) async throws(JobFailure) {
        isBeingMade = true
        defer { isBeingMade = false }
        try await learnProgramsVersion()
        try await correctAccess()
        if await offPool({ [directory = self.settings.dataDirectory] in UnfinishedCopy.isIn(directory) }) {
            // The unfinished copy seems to be of a cluster that no longer exists, and initdb needs an empty directory.
            await setAsideFailedBootstrap()
        }
        let isRecovered = try await runMethod(
            Bootstrap(server: try await server(), settings: settings, programs: programs))
        serverVersion = nil
        let server = try await server()
        let bootstrap = Bootstrap(server: server, settings: settings, programs: programs, isRecovered: isRecovered)
        var pending = PendingRestart()
        let parameters = await raisedForSlots(ServerParameters.wanted(server), &pending)
        try await launch(server, bootstrap.firstConfiguration(parameters), timeout: .seconds(3600))
        try await waitForEndOfRecovery()
        do throws(BootstrapError) {
            try await BootstrapUsers(server: server, programs: programs).create(
                self.settings.localConnection(.patroni), hook: settings.postBootstrap, by: .distantFuture)
            // A restored database has Citus set up already.
            if !bootstrap.plan.isCustom { try await CitusSetup(self.settings)?.run(by: .distantFuture) }
        } catch { throw JobFailure(error.description) }
        try await becomeOrdinaryPrimary(bootstrap, server)
        try? await checkpoint(by: time.now + .seconds(60))
    }

    /// A server that the method starts belongs to the method: the agent must not adopt it and rewrite its files.
    private func runMethod(_ bootstrap: Bootstrap) async throws(JobFailure) -> Bool {
        isLaunching = true
        defer { isLaunching = false }
        do throws(BootstrapError) { return try await bootstrap.run() } catch {
            await LeftoverServer.find(in: settings.dataDirectory, programs: programs)?.abort()
            throw JobFailure(error.description)
        }
    }

    /// The settings of the first start were only for the bootstrap (HA-062).
    private func becomeOrdinaryPrimary(_ bootstrap: Bootstrap, _ server: LocalServer) async throws(JobFailure) {
        let parameters = ServerParameters.wanted(server)
        let change: ConfigurationChange
        do throws(BootstrapError) { change = try await bootstrap.finish(parameters) } catch {
            throw JobFailure(error.description)
        }
        recovery = nil
        written = parameters
        if bootstrap.plan.disablesHotStandby || parameters["hba_file"] != nil && bootstrap.plan.isCustom {
            try await stop(.fast, by: nil)
            try await start(.primary, timeout: .seconds(3600))
        } else if change.needsReload {
            do throws(PostmasterError) { try postmaster?.reload() } catch { throw JobFailure(error.description) }
            await closeConnections()
        }
    }

    /// A restored backup recovers first; the cluster begins when it accepts writes (HA-050).
    private func waitForEndOfRecovery() async throws(JobFailure) {
        var told = ""
        while !Task.isCancelled {
            guard let postmaster, !postmaster.hasExited else {
                let server = try await server()
                throw await startFailure(
                    ServerParameters.launch(server, written), server, status: nil, formerList: nil)
            }
            do throws(SQLError) {
                if try await inspection.running(by: time.now + .seconds(2)).isPrimary { return }
            } catch  where error.description != told {
                told = error.description
                // Refusals are normal while PostgreSQL starts; one that persists has to be logged.
                log.info("waiting for the new PostgreSQL to accept writes: \(told)")
            } catch {}
            await time.sleep(until: time.now + .milliseconds(50))
        }
        throw JobFailure("called off")
    }

    /// Called before PostgreSQL or a program that writes its files is started (TOOL-065).
    func correctAccess() async throws(JobFailure) {
        let directory = settings.dataDirectory
        do throws(DataDirectoryObstacle) {
            let done = try await offPool { () throws(DataDirectoryObstacle) -> DataDirectoryAccess.Correction? in
                defer { DataDirectoryAccess.correctAgentFiles(in: directory) }
                return try DataDirectoryAccess.correct(directory)
            }
            if let done { log.warning("\(done)") }
        } catch { throw JobFailure(error.description) }
    }

    /// Before there is a data directory, the installed programs tell the version.
    private func learnProgramsVersion() async throws(JobFailure) {
        let result: ProgramResult
        do throws(ProgramError) {
            result = try await programs.run(.postgres, ["--version"], english: true, by: time.now + .seconds(10))
        } catch { throw JobFailure("\(error); is postgresql.bin_dir right?") }
        guard let word = result.output.split(separator: " ").first(where: { $0.first?.isNumber == true }),
            let major = Int(word.prefix { $0.isNumber })
        else {
            throw JobFailure(
                "\(programs.path(.postgres)) does not tell its version: \(result.complaint); is postgresql.bin_dir right?"
            )
        }
        if let obstacle = OldestVersion.obstacle(major) { throw JobFailure(obstacle) }
        serverVersion = major * 10000
    }

    package func setAsideFailedBootstrap() async {
        try? await stop(.immediate, by: time.now + .seconds(10))
        let directory = settings.dataDirectory
        guard await offPool({ FileReading.exists(directory) }) else { return }
        do throws(RemovalError) {
            let place = try await DataDirectoryRemoval.putAside(directory)
            log.warning("what an attempt that failed has left is now in \(place)")
        } catch { log.error("what an attempt that failed has left could not be put aside: \(error)") }
    }

    package func clone(from source: Member?) async throws(JobFailure) {
        try await clone(from: source, onlyBaseBackup: false)
    }

    package func cloneByBaseBackup(of leader: Member) async throws(JobFailure) {
        try await clone(from: leader, onlyBaseBackup: true)
    }

    package func clone(from remote: RemoteSource) async throws(JobFailure) {
        try await clone { creation throws(ReplicaCreationError) in try await creation.create(from: remote) }
    }

    private func clone(from source: Member?, onlyBaseBackup: Bool) async throws(JobFailure) {
        try await clone { creation throws(ReplicaCreationError) in
            try await creation.create(from: source?.endpoint, onlyBaseBackup: onlyBaseBackup)
        }
    }

    private func clone(by copy: (ReplicaCreation) async throws(ReplicaCreationError) -> String) async throws(JobFailure)
    {
        try await learnProgramsVersion()
        try await correctAccess()
        var relaying = programs
        relaying.defaultOutput = .relayed
        let creation = ReplicaCreation(
            try await server(), relaying, in: cluster.standbyCluster, logger: log, time: time)
        do throws(ReplicaCreationError) { _ = try await copy(creation) } catch { throw JobFailure(error.description) }
        do throws(PostmasterError) {
            try await LeftoverServer.find(in: settings.dataDirectory, programs: programs)?.shutDown()
        } catch { throw JobFailure(error.description) }
        serverVersion = nil
        recovery = nil
        try await discardRecoveryTarget()
    }

    package func canCloneWithoutLeader() async -> Bool {
        // The settings alone decide this; the version, unknown without a data directory, does not matter.
        let server = LocalServer(scope: scope, name: name, settings: settings, version: 0)
        return ReplicaCreation(server, programs, in: cluster.standbyCluster, logger: log, time: time).worksWithoutMember
    }

    package func removeDataDirectory() async throws(JobFailure) {
        if let refusal = Permission.current.refusal(at: time.now) {
            throw JobFailure("the data directory was not removed: \(refusal)")
        }
        do throws(RemovalError) {
            let outcome = try await DataDirectoryRemoval.remove(settings.dataDirectory)
            for complaint in outcome.complaints { log.warning("\(complaint)") }
        } catch { throw JobFailure(error.description) }
        serverVersion = nil
    }

    package func shutdownCheckpoint(by deadline: Moment) async -> ShutdownCheckpoint? {
        guard let control = try? await reader.read(by: deadline), control.state == .shutDown else { return nil }
        return await reader.shutdownCheckpoint(control, by: deadline)
    }
}
