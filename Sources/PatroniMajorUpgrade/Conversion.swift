// Builds the new cluster beside a data directory. The rehearsal and the upgrade both use this code.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// What is upgraded to what.
struct UpgradeSubject: Sendable {
    var configuration: MemberConfiguration
    var facts: UpgradeFacts
    var oldPrograms: PostgresPrograms
    var newPrograms: PostgresPrograms
    var newVersion: Int
    var time: any TimeSource

    /// Creates an empty cluster that pg_upgrade accepts as a counterpart of the member's.
    func initialize(
        _ directory: FilePath, programs: PostgresPrograms, version: Int, options: [String] = [],
        in workspace: UpgradeWorkspace, by deadline: Moment
    ) async throws(JobFailure) {
        let data = configuration.layout.data
        let mode = try await withFiles { () throws(FileError) in try FileOwnership.of(data)?.mode ?? 0 }
        var arguments = facts.traits.initdbOptions(version: version) + options + ["--pgdata=\(directory.string)"]
        if mode & 0o050 != 0 { arguments.append("--allow-group-access") }
        try await workspace.require(programs.path(.initdb), arguments, with: programs, by: deadline)
    }
}

/// An empty cluster of the new version that has started once with the member's configuration.
struct Conversion: Sendable {
    let subject: UpgradeSubject
    /// The member's own, or that of a rehearsal.
    let layout: UpgradeLayout
    let server: IsolatedServer
    let offer: VersionOffer
    /// Sentences about settings that the new version will not use.
    let omissions: [String]
    private let timeline: UpgradeTimeline

    /// Does not affect the old server, which can be running. `lastTimeline`: the highest one that the DCS has recorded.
    init(
        _ subject: UpgradeSubject, in layout: UpgradeLayout, lastTimeline: Timeline?, by deadline: Moment
    ) async throws(JobFailure) {
        let (workspace, programs, version) = (layout.workspace, subject.newPrograms, subject.newVersion)
        let configuration = subject.configuration
        let staged = try await withFiles { () throws(FileError) -> FilePath in
            try workspace.create()
            return layout.staged
        }
        try await subject.initialize(staged, programs: programs, version: version, in: workspace, by: deadline)
        let listing = try await workspace.run(
            programs.path(.postgres), ["--single", "-D", staged.string, "template1"], with: programs,
            input: VersionOffer.query + "\n", by: deadline)
        offer = VersionOffer(singleUserOutput: listing.output)
        if offer.defaults.isEmpty { throw JobFailure("could not start PostgreSQL \(version): \(listing.complaint)") }
        timeline = try await UpgradeTimeline(after: lastTimeline, configuration, programs: programs, by: deadline)
        try await workspace.require(
            programs.path(.resetWAL), timeline.resetArguments + [staged.string], with: programs, by: deadline)
        let disabled = try await configuration.copyFiles(to: staged, for: programs, by: deadline)
        try await withFiles { () throws(FileError) in
            for file in subject.facts.files.map({ configuration.layout.data.pushing(FilePath($0)) })
            where FileReading.exists(file)
                && !FileReading.exists(configuration.layout.relocating(file, to: staged))
            {
                throw FileError("carry over the configuration file", file, .notFound)
            }
        }
        let written = try await configuration.isolatedServer(
            on: staged, programs: programs, version: version, in: workspace, by: deadline)
        omissions =
            disabled.sorted().map { "PostgreSQL \(version) has no setting \"\($0)\": it is commented out" }
            + written.warnings.map { "PostgreSQL \(version): \($0)" }
        (self.subject, self.layout, server) = (subject, layout, written.server)
        try await server.run(.configured, by: deadline)
    }

    /// Fills the new cluster from the stopped old one, starts it once more, and marks it as converted. The old cluster stays
    /// usable, because no table has been written to.
    func run(by deadline: Moment) async throws(JobFailure) -> (database: ConvertedDatabase, result: ConversionResult) {
        let (configuration, facts, staged) = (subject.configuration, subject.facts, server.data)
        let old = try await configuration.isolatedServer(
            on: layout.data, programs: subject.oldPrograms, version: facts.version, in: layout.workspace, by: deadline
        ).server
        let last = try await control(of: old, by: deadline)
        let output = try await PgUpgrade(old: old, new: server, superuser: facts.traits.superuser).run(by: deadline)
        // ALTER SYSTEM was possible until the old server stopped.
        try await configuration.copyFiles(to: staged, for: server.programs, by: deadline)
        let current = try await control(of: server, by: deadline)
        guard current.timeline == timeline.number, let oldTimeline = last.timeline, let checkpoint = last.checkpoint
        else { throw JobFailure("the new cluster is not on timeline \(timeline.number)") }
        try await withFiles { () throws(FileError) in
            try timeline.writeHistory(
                from: layout.data, leaving: oldTimeline, after: checkpoint, to: staged, version: server.version, facts)
        }
        try await server.run(.configured, by: deadline)
        let database = try await withFiles { () throws(FileError) -> ConvertedDatabase in
            try saveReport(output)
            let walDirectory = try SeparateWAL(layout).save(since: checkpoint, segmentSize: facts.segmentBytes)
            let database = ConvertedDatabase(
                identifier: current.systemIdentifier, oldVersion: facts.version, programs: server.programs.binDirectory,
                retired: layout.retiredPath(version: facts.version), walDirectory: walDirectory, disposal: .tablespaces)
            try database.write(in: layout)
            return database
        }
        let advice = PgUpgrade.advice(in: output).map { "pg_upgrade: \($0)" }
        return (
            database, ConversionResult(identifier: current.systemIdentifier, oldTimeline: oldTimeline, advice: advice)
        )
    }

    private func control(of server: IsolatedServer, by deadline: Moment) async throws(JobFailure) -> ControlData {
        do throws(ControlDataError) {
            return try await ControlDataReader(
                dataDirectory: server.data, programs: server.programs, time: subject.time
            ).read(by: deadline)
        } catch { throw JobFailure(error.description) }
    }

    /// pg_upgrade's `delete_old_cluster.sh` is not kept: after the exchange it would delete the new cluster. Blocking.
    private func saveReport(_ output: String) throws(FileError) {
        let (workspace, report) = (layout.workspace.path, layout.report)
        try FileTree.remove(report)
        try FileTree.create(report)
        try AtomicFile.write(report.appending("pg_upgrade.log"), output)
        for name in try FileReading.names(in: workspace) where name.hasSuffix(".sql") {
            try DurableFile.move(workspace.appending(name), to: report.appending(name))
        }
    }
}
