// Builds the cluster of the new major version next to the data directory. Both the real upgrade and its rehearsal on a
// schema-only copy use this code.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The cluster to upgrade, and the old and new binaries.
struct UpgradeContext: Sendable {
    var configuration: MemberConfiguration
    var facts: UpgradeFacts
    var oldBinaries: PostgresBinaries
    var newBinaries: PostgresBinaries
    var newVersion: Int
    var time: any TimeSource

    /// Creates an empty cluster whose initdb settings match the member's, as pg_upgrade requires.
    func runInitdb(
        _ directory: FilePath, binaries: PostgresBinaries, version: Int, options: [String] = [],
        in workspace: UpgradeWorkspace, by deadline: Moment
    ) async throws(JobFailure) {
        let data = configuration.layout.dataDirectory
        let mode = try await runFileOperation { () throws(FileError) in try FileOwnership.of(data)?.mode ?? 0 }
        var arguments =
            facts.initdbSettings.initdbOptions(version: version) + options + ["--pgdata=\(directory.string)"]
        if mode & 0o050 != 0 { arguments.append("--allow-group-access") }
        try await workspace.runRequiringSuccess(binaries.path(.initdb), arguments, with: binaries, by: deadline)
    }
}

/// The result of a successful pg_upgrade run.
struct PgUpgradeResult: Sendable, Hashable {
    var oldSystemIdentifier: SystemIdentifier
    var newSystemIdentifier: SystemIdentifier
    /// The last timeline of the old cluster.
    var oldTimeline: Timeline
    /// What the operator has to do afterwards.
    var postUpgradeAdvice: [String]
    /// The requested plan, with its bundle or its problem.
    var linking: ReplicaLinkPlan?
}

/// A pg_upgrade run that is ready to start. The empty target cluster has been created and test-started with the
/// member's configuration.
struct PreparedPgUpgrade: Sendable {
    let context: UpgradeContext
    /// The directories in which pg_upgrade runs: either the member's real directories or those of a rehearsal on a
    /// schema-only copy.
    let layout: UpgradeLayout
    let newServer: IsolatedServer
    let capabilities: VersionCapabilities
    /// Messages about settings that the new version will not use.
    let omittedSettingWarnings: [String]
    let timeline: UpgradeTimeline

    /// Creates the empty cluster without affecting the old server, which can be running. `firstTimeline` is the lowest
    /// timeline that it is allowed to start on.
    init(
        _ context: UpgradeContext, in layout: UpgradeLayout, firstTimeline: Timeline?, by deadline: Moment
    ) async throws(JobFailure) {
        let (workspace, binaries, version) = (layout.workspace, context.newBinaries, context.newVersion)
        let configuration = context.configuration
        let staged = try await runFileOperation { () throws(FileError) -> FilePath in
            try workspace.create()
            return layout.newClusterStagingDirectory
        }
        try await context.runInitdb(staged, binaries: binaries, version: version, in: workspace, by: deadline)
        let listing = try await workspace.run(
            binaries.path(.postgres), ["--single", "-D", staged.string, "template1"], with: binaries,
            input: VersionCapabilities.query + "\n", by: deadline)
        capabilities = VersionCapabilities(singleUserOutput: listing.output)
        if capabilities.settingDefaults.isEmpty {
            throw JobFailure("could not start PostgreSQL \(version): \(listing.errorSummary)")
        }
        timeline = try await UpgradeTimeline(atLeast: firstTimeline, configuration, binaries: binaries, by: deadline)
        try await workspace.runRequiringSuccess(
            binaries.path(.resetWAL), timeline.pgResetwalArguments + [staged.string], with: binaries, by: deadline)
        let disabled = try await configuration.copyFiles(to: staged, for: binaries, by: deadline)
        try await runFileOperation { () throws(FileError) in
            for file in context.facts.referencedFiles.map({ configuration.layout.dataDirectory.pushing(FilePath($0)) })
            where FileReading.exists(file)
                && !FileReading.exists(configuration.layout.relocating(file, to: staged))
            {
                throw FileError("copy configuration file", file, .notFound)
            }
        }
        let written = try await configuration.isolatedServer(
            on: staged, binaries: binaries, version: version, in: workspace, by: deadline)
        omittedSettingWarnings =
            disabled.sorted().map {
                """
                parameter "\($0)" does not exist in PostgreSQL \(version) and is commented out in the new \
                configuration
                """
            }
            + written.warnings.map { "PostgreSQL \(version): \($0)" }
        (self.context, self.layout, newServer) = (context, layout, written.server)
        try await newServer.run(.privateSocketWithMemberAuthentication, by: deadline)
    }

    /// Runs pg_upgrade on the stopped old cluster, test-starts the new cluster, and writes its
    /// ``UpgradedClusterMarker``. The old cluster remains usable, because no table has been modified. `slots` are
    /// its logical slots, if pg_upgrade does not migrate them.
    func run(migrating slots: [FinalSlotState]? = nil, for linking: ReplicaLinkPlan?, by deadline: Moment)
        async throws(JobFailure) -> (
            database: UpgradedClusterMarker, result: PgUpgradeResult
        )
    {
        let (configuration, facts, staged) = (context.configuration, context.facts, newServer.dataDirectory)
        let old = try await configuration.isolatedServer(
            on: layout.dataDirectory, binaries: context.oldBinaries, version: facts.version, in: layout.workspace,
            by: deadline
        ).server
        let last = try await controlData(of: old, by: deadline)
        let publisher = await BundlePublisher(linking, old: old, new: newServer, in: layout, context)
        let migration = try await offPool { () throws(JobFailure) -> LogicalSlotMigration? in
            guard let slots else { return nil }
            return try LogicalSlotMigration(slots, in: layout.dataDirectory, last)
        }
        let output = try await PgUpgrade(old: old, new: newServer, superuser: facts.initdbSettings.superuser).run(
            by: deadline)
        // Copy the configuration files again, because ALTER SYSTEM might have changed them since the upgrade was
        // prepared.
        try await configuration.copyFiles(to: staged, for: newServer.binaries, by: deadline)
        let current = try await controlData(of: newServer, by: deadline)
        guard current.timeline == timeline.number, let oldTimeline = last.timeline, let checkpoint = last.checkpoint
        else { throw JobFailure("the upgraded cluster is not on the expected timeline \(timeline.number)") }
        try await runFileOperation { () throws(FileError) in
            try timeline.writeHistory(
                from: layout.dataDirectory, leaving: oldTimeline, after: checkpoint, to: staged,
                version: newServer.version, facts)
        }
        try await newServer.run(.privateSocketWithMemberAuthentication, by: deadline)
        try await createSlots(migrating: migration, for: linking?.members ?? [], by: deadline)
        let published = try await publisher?.publish(after: checkpoint)
        let database = try await runFileOperation { () throws(FileError) -> UpgradedClusterMarker in
            try saveReport(output)
            let walDirectory = try ExternalWALDirectory(layout).copyOldWALToWorkspace(
                since: checkpoint, segmentSize: facts.segmentBytes)
            let database = UpgradedClusterMarker(
                systemIdentifier: current.systemIdentifier, oldVersion: facts.version,
                binDirectory: newServer.binaries.binDirectory,
                oldDataDestination: layout.unusedPathForOldData(version: facts.version), walDirectory: walDirectory,
                oldDataDeletionScope: .tablespacesOnly)
            try database.write(in: layout)
            return database
        }
        let advice = PgUpgrade.advice(in: output).map { "pg_upgrade: \($0)" }
        return (
            database,
            PgUpgradeResult(
                oldSystemIdentifier: last.systemIdentifier, newSystemIdentifier: current.systemIdentifier,
                oldTimeline: oldTimeline, postUpgradeAdvice: advice, linking: published)
        )
    }

    /// Creates the logical slots, and the physical slots of the members that link their files, because the new primary's
    /// first checkpoint could remove the WAL since the bundle.
    private func createSlots(
        migrating migration: LogicalSlotMigration?, for members: [MemberName], by deadline: Moment
    ) async throws(JobFailure) {
        let names = await offPool { [old = layout.dataDirectory.appending("pg_replslot")] in
            members.map(\.slotName).filter { FileReading.exists(old.appending($0)) }
        }
        if names.isEmpty, migration?.slots.isEmpty ?? true { return }
        let login = await newServer.login(as: context.facts.initdbSettings.superuser)
        try await newServer.run(.privateSocketWithTrust, by: deadline) { () async throws(JobFailure) in
            try await migration?.createSlots(using: login, time: context.time, by: deadline)
            // Without its slot, a replica might still find that WAL.
            for name in names {
                _ = try? await SQLConnection.queryOnce(
                    login, "SELECT pg_catalog.pg_create_physical_replication_slot($1, true)", [name], by: deadline,
                    time: context.time)
            }
        }
    }

    private func controlData(of server: IsolatedServer, by deadline: Moment) async throws(JobFailure) -> ControlData {
        do throws(ControlDataError) {
            return try await ControlDataReader(
                dataDirectory: server.dataDirectory, binaries: server.binaries, time: context.time
            ).read(by: deadline)
        } catch { throw JobFailure(error.description) }
    }

    /// Saves pg_upgrade's output and SQL scripts. `delete_old_cluster.sh` is discarded, because it would delete the new
    /// cluster once that has replaced the old data directory. This call blocks.
    private func saveReport(_ output: String) throws(FileError) {
        let (workspace, report) = (layout.workspace.path, layout.reportDirectory)
        try FileTree.remove(report)
        try FileTree.create(report)
        try AtomicFile.write(report.appending("pg_upgrade.log"), output)
        for name in try FileReading.entryNames(in: workspace) where name.hasSuffix(".sql") {
            try DurableFile.move(workspace.appending(name), to: report.appending(name))
        }
    }
}
