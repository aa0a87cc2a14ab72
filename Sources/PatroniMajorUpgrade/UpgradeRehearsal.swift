// Performs the whole upgrade on a schema-only copy of the cluster, while the real server keeps running.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct UpgradeRehearsal: Sendable {
    let context: UpgradeContext
    /// The agent's connection string for the real server.
    let connectionString: ConnectionString

    private var layout: UpgradeLayout { context.configuration.layout.rehearsalLayout }
    private var facts: UpgradeFacts { context.facts }

    /// Runs the rehearsal, adds its findings to `report` and cleans up. On a replica, the rehearsal only starts the new
    /// version with the replica's configuration. It skips pg_upgrade, because the replica's schema will come from the
    /// primary.
    func run(_ report: inout PrecheckReport, by deadline: Moment) async throws(JobFailure) {
        try await Self.removeRehearsalFiles(layout, time: context.time)
        do throws(JobFailure) { try await perform(&report, by: deadline) } catch {
            try? await Self.removeRehearsalFiles(layout, time: context.time)
            throw error
        }
        try await Self.removeRehearsalFiles(layout, time: context.time)
    }

    private func perform(_ report: inout PrecheckReport, by deadline: Moment) async throws(JobFailure) {
        let conversion = try await PreparedPgUpgrade(context, in: layout, firstTimeline: nil, by: deadline)
        report.addFinding(.ok, "PostgreSQL \(context.newVersion) starts with this member's configuration")
        for text in conversion.omittedSettingWarnings { report.addFinding(.notice, text) }
        facts.addCompatibilityFindings(with: conversion.capabilities, version: context.newVersion, &report)
        guard facts.isPrimary, report.hasPassed else { return }
        try await copySchema(by: deadline)
        let began = context.time.now
        let (database, result) = try await conversion.run(
            for: ReplicaLinkPlan(members: [], linksLastReplica: false), by: deadline)
        report.bundleObstacle = result.linking?.problem
        // Two seconds are added, because the real upgrade also stops and starts the server and writes to the DCS.
        report.estimatedDowntime = context.time.now - began + .seconds(2)
        for text in result.postUpgradeAdvice { report.addFinding(.notice, text) }
        try await verifyLogin(to: conversion.newServer, by: deadline)
        _ = try await runFileOperation { () throws(FileError) in
            try database.swapIntoPlace(in: layout, binaries: context.oldBinaries.binDirectory)
        }
        report.addFinding(
            .ok,
            """
            rehearsal succeeded: pg_upgrade upgraded a schema-only copy, the agent can connect to that copy, and the \
            old data directory can be replaced with the new one
            """
        )
    }

    /// Creates a cluster of the old version with the same roles, databases and object IDs. It has no tablespaces, because their
    /// directories belong to the real server.
    private func copySchema(by deadline: Moment) async throws(JobFailure) {
        let (workspace, binaries, configuration) = (layout.workspace, context.oldBinaries, context.configuration)
        let hasSeparateWAL = try await runFileOperation { () throws(FileError) in
            try !configuration.layout.externalDirectories(.wal).isEmpty
        }
        try await context.runInitdb(
            layout.dataDirectory, binaries: binaries, version: facts.version,
            options: hasSeparateWAL ? ["--waldir=\(layout.sibling(".wal").string)"] : [], in: workspace, by: deadline)
        try await configuration.copyFiles(to: layout.dataDirectory, for: binaries, by: deadline)
        let server = try await configuration.isolatedServer(
            on: layout.dataDirectory, binaries: binaries, version: facts.version, in: workspace, by: deadline
        ).server
        let sockets = await offPool { workspace.socketDirectory }
        let target = [
            "--host=\(sockets.string)", "--port=\(UpgradeWorkspace.port)",
            "--username=\(facts.initdbSettings.superuser)",
        ]
        var environment = PgUpgrade.environment(version: facts.version)
        environment["PGOPTIONS"]? += " -c synchronous_commit=off"
        try await server.run(.privateSocketWithTrust, by: deadline) { () async throws(JobFailure) in
            try await dump(.dumpAll, connectionString["dbname"] ?? "postgres", ["--globals-only"], by: deadline)
            try await workspace.runRequiringSuccess(
                binaries.path(.psql),
                target + [
                    "--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=on", "--dbname=template1", "--file=schema.dump",
                ],
                with: binaries, environment: environment, by: deadline)
            for name in facts.databases {
                try await dump(.dump, name, ["--schema-only", "--format=custom", "--compress=0"], by: deadline)
                // initdb has already created these two databases, and a session cannot drop its own database.
                let options =
                    (["template1", "postgres"].contains(name) ? ["--clean"] : [])
                    + ["--dbname=\(name == "template1" ? "postgres" : "template1")"]
                try await workspace.runRequiringSuccess(
                    binaries.path(.restore),
                    target + options + ["--create", "--no-tablespaces", "--exit-on-error", "schema.dump"],
                    with: binaries, environment: environment, by: deadline)
            }
        }
    }

    private func dump(
        _ program: UpgradeProgram, _ database: String, _ options: [String], by deadline: Moment
    ) async throws(JobFailure) {
        var source = connectionString.withoutPassword()
        (source["dbname"], source["options"]) = (database, nil)
        var environment = PgUpgrade.environment(version: facts.version)
        environment["PGPASSWORD"] = connectionString["password"]
        // Run as the bootstrap superuser, so that pg_dumpall does not dump a `CREATE ROLE` for that role, which initdb
        // has already created.
        var arguments = [
            "--binary-upgrade", "--quote-all-identifiers", "--no-tablespaces", "--no-sync", "--no-password",
            "--lock-wait-timeout=30000", "--role=\(facts.initdbSettings.superuser)", "--file=schema.dump",
            "--dbname=\(source.text(version: facts.version * 10000))",
        ]
        if program == .dumpAll { arguments.append("--database=\(database)") }
        try await layout.workspace.runRequiringSuccess(
            context.oldBinaries.path(program), arguments + options, with: context.oldBinaries, environment: environment,
            by: deadline)
    }

    /// Tests the agent's login with the member's `pg_hba.conf` and TLS settings, but on another port.
    private func verifyLogin(to server: IsolatedServer, by deadline: Moment) async throws(JobFailure) {
        var connection = connectionString
        var access = IsolatedServer.Access.privateSocketWithMemberAuthentication
        if let host = connectionString["host"], !host.hasPrefix("/"), !host.hasPrefix("@") {
            guard let port = SystemInfo.freePort() else { throw JobFailure("could not find an unused TCP port") }
            (access, connection["port"]) = (.tcpWithMemberAuthentication(host: host, port: Int(port)), String(port))
        } else {
            connection["host"] = await offPool { server.workspace.socketDirectory.string }
            connection["port"] = String(UpgradeWorkspace.port)
        }
        connection["connect_timeout"] = "60"
        try await server.run(access, by: deadline) { () async throws(JobFailure) in
            do throws(SQLError) {
                let session = try await SQLConnection.open(connection, by: deadline, time: context.time)
                // The archive library is loaded explicitly, because the isolated server has no archiver.
                if let library = facts.archiveLibrary {
                    _ = try await session.execute("LOAD \(SQLQuoting.literal(library))", by: deadline)
                }
                await session.close()
            } catch {
                throw JobFailure(
                    """
                    the agent could not log in to the PostgreSQL \(server.version) test server, or could not load \
                    archive_library on that server: \(error)
                    """
                )
            }
        }
    }

    /// Removes everything that a rehearsal in `layout` has created, even if its agent was killed.
    static func removeRehearsalFiles(_ layout: UpgradeLayout, time: any TimeSource) async throws(JobFailure) {
        // Remove the ``UpgradedClusterMarker`` file first. Otherwise the rollback would fail if the rehearsal was
        // interrupted during its directory swap.
        try await runFileOperation { () throws(FileError) in
            try DurableFile.remove(UpgradedClusterMarker.markerPath(in: layout))
        }
        try await layout.rollBack(time: time)
        try await runFileOperation { () throws(FileError) in
            let (parent, stem) = (layout.dataDirectory.removingLastComponent(), layout.dataDirectory.fileName)
            let suffixes = ["", ".wal", ".bin_dir", ".retired", ".upgrade-report", ".upgrade-data"]
            for name in (try? FileReading.entryNames(in: parent)) ?? []
            where suffixes.contains(where: { name == stem + $0 }) || name.hasPrefix(stem + "-old-") {
                try FileTree.remove(parent.appending(name))
            }
        }
    }
}
