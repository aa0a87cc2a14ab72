// A member of a real cluster without an agent: its server is made, configured and moved by the code under test.

import Glibc
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniSupport

let testLogger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

final class TestMember: Sendable {
    let directory: String
    let server: LocalServer
    let programs = installedPrograms

    init(_ name: MemberName, _ change: (inout PostgresSettings) -> Void = { _ in }) throws {
        directory = try makePostgresDirectory()
        let port = TestPorts.next()
        var settings = PostgresSettings(
            listenAddresses: "127.0.0.1", port: port,
            connectAddress: Endpoint(host: "127.0.0.1", port: port, database: "postgres"),
            dataDirectory: FilePath(directory + "/data"), passfile: FilePath(directory + "/pgpass"))
        settings.binDirectory = programs.binDirectory
        settings.superuser.username = "admin"
        settings.superuser.password = "se'cr:et"
        settings.replication.username = "replicator"
        settings.replication.password = "rep pass"
        var rewind = PostgresUser()
        rewind.username = "rewinder"
        rewind.password = "rewind"
        settings.rewind = rewind
        settings.hbaLines = [
            "local all all trust", "host replication replicator 127.0.0.1/32 scram-sha-256",
            "host all all 127.0.0.1/32 scram-sha-256",
        ]
        settings.parameters = [
            "unix_socket_directories": .string(directory), "fsync": false, "shared_buffers": "16MB",
            "logging_collector": true, "log_directory": .string(directory), "log_filename": "log",
        ]
        settings.agentControlledParameters = [
            "wal_level": "replica", "hot_standby": "on", "max_connections": 30, "max_wal_senders": 5,
            "max_replication_slots": 5, "max_worker_processes": 8, "max_locks_per_transaction": 64,
            "max_prepared_transactions": 0, "track_commit_timestamp": "off", "wal_log_hints": "on",
            "wal_keep_size": "64MB",
        ]
        change(&settings)
        server = LocalServer(scope: "test", name: name, settings: settings, version: installedVersion)
    }

    var endpoint: Endpoint { server.settings.connectAddress }
    var configuration: ServerConfiguration { ServerConfiguration(server) }
    var parameters: Parameters { ServerParameters.desired(server) }
    var superuser: ConnectionString {
        ConnectionString(to: endpoint, as: server.settings.superuser, database: "postgres")
    }
    var control: ControlDataReader { ControlDataReader(dataDirectory: server.files.dataDirectory, binaries: programs) }
    var rewind: Rewind { Rewind(server: server, binaries: programs, logger: testLogger) }

    private static let template = DataDirectoryTemplate {
        let member = try TestMember("template")
        try await member.runInitdb(BootstrapSettings())
        return member.directory
    }

    /// Starts a new primary from a copy of a data directory that was initialized with the default settings.
    func bootstrap() async throws {
        try await Self.template.copy(to: server.settings.dataDirectory)
        try await startAndCreateRoles(BootstrapSettings())
    }

    /// Starts a new primary with its own initdb run, and so with its own superuser and system identifier.
    func bootstrap(_ settings: BootstrapSettings) async throws {
        try await runInitdb(settings)
        try await startAndCreateRoles(settings)
    }

    private func runInitdb(_ settings: BootstrapSettings) async throws {
        var settings = settings
        if settings.initdbOptions.isEmpty {
            // Before 14 the superuser's password is kept in the older way, unless this asks for the newer one.
            settings.initdbOptions = [
                CommandLineToolOption("no-sync"), CommandLineToolOption("encoding", "UTF8"),
                CommandLineToolOption("locale", "C"),
                CommandLineToolOption("auth-host", "scram-sha-256"),
            ]
        }
        try await Bootstrap(server: server, settings: settings, binaries: programs).run(by: soon(120))
    }

    private func startAndCreateRoles(_ settings: BootstrapSettings) async throws {
        try await startAsPrimary()
        try await BootstrapUsers(server: server, binaries: programs).createRoles(
            on: superuser, postBootstrapScript: settings.postBootstrapCommand, by: soon())
    }

    func startAsPrimary() async throws {
        _ = try await configuration.apply(DesiredConfiguration(parameters: parameters))
        try await start(parameters)
    }

    func startFollowing(_ other: TestMember?, useSlots: Bool = false) async throws {
        let recovery = RecoveryConfiguration.following(other?.endpoint, server, useSlots: useSlots)
        _ = try await configuration.apply(DesiredConfiguration(parameters: parameters, recovery: recovery))
        let report = try await control.pgControldataOutput(by: soon())
        let lines = Dictionary(report.map { ($0.label, $0.value) }, uniquingKeysWith: { $1 })
        try await start(ServerParameters.raisedToPrimaryValues(parameters, controlData: lines).parameters)
    }

    private func start(_ parameters: Parameters) async throws {
        let postmaster = try await Postmaster.start(
            ServerParameters.launchConfiguration(server, parameters), binaries: programs)
        let outcome = await postmaster.waitUntilReady(by: soon(60))
        try #require(outcome == .ready, "\((try? FileReading.text(FilePath(directory + "/log"))) ?? "no log")")
        try await configuration.saveBackupCopies(parameters)
    }

    func clone(from other: TestMember) async throws {
        _ = try await ReplicaCreation(server, programs, logger: testLogger).create(from: other.endpoint)
    }

    func postmaster() async throws -> Postmaster {
        try #require(
            await Postmaster.attach(dataDirectory: server.files.dataDirectory.string, programs: programs, by: soon()))
    }

    func stop(_ mode: StopMode = .fast) async throws {
        #expect(await (try postmaster()).stop(mode, by: soon(60)) == .stopped)
    }

    /// SIGKILL, as after a crash.
    func crash() async throws {
        _ = await (try postmaster()).kill(by: soon())
        _ = await Postmaster.terminateOrphans(
            dataDirectory: server.files.dataDirectory, binaries: programs, by: soon(10))
    }

    func promote() async throws {
        try await (try postmaster()).promote()
        try await eventually("the promotion") { try await self.value("SELECT pg_is_in_recovery()") == "f" }
        _ = try await value("CHECKPOINT")
    }

    /// One value from this server, asked as the superuser.
    @discardableResult
    func value(_ sql: String) async throws -> String? {
        let connection = try await SQLConnection.openAsApplication(superuser, by: soon())
        let rows = try await connection.execute(sql, by: soon())
        await connection.close()
        return rows.first?[0]
    }

    /// Waits until this standby streams from somebody and has all of `primary`'s log.
    func catchUp(with primary: TestMember) async throws {
        let target = try #require(try await primary.value("SELECT pg_current_wal_lsn()"))
        try await eventually("catching up to \(target)") {
            try await self.value(
                "SELECT pg_last_wal_replay_lsn() >= '\(target)' AND "
                    + "EXISTS (SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming')") == "t"
        }
    }

    func remove() async {
        if let postmaster = await Postmaster.attach(
            dataDirectory: server.files.dataDirectory.string, programs: programs, by: soon())
        {
            if await postmaster.stop(.immediate, by: soon(10)) != .stopped { _ = await postmaster.kill(by: soon(10)) }
        }
        _ = await Postmaster.terminateOrphans(
            dataDirectory: server.files.dataDirectory, binaries: programs, by: soon(10))
        try? FileTree.remove(FilePath(directory))
    }
}

/// Runs the body with members, which are gone afterwards whatever happened.
func withMembers(_ members: TestMember..., body: () async throws -> Void) async throws {
    let result: Result<Void, any Error>
    do { result = .success(try await body()) } catch { result = .failure(error) }
    for member in members { await member.remove() }
    try result.get()
}

/// Runs the body with a primary and its streaming replica, which both have the table `t`.
func withReplicatingPair(_ body: (_ old: TestMember, _ new: TestMember) async throws -> Void) async throws {
    let (old, new) = (try TestMember("old"), try TestMember("new"))
    try await withMembers(old, new) {
        try await old.bootstrap()
        try await old.value("CREATE TABLE t AS SELECT 1 AS id")
        try await new.clone(from: old)
        try await new.startFollowing(old)
        try await new.catchUp(with: old)
        try await body(old, new)
    }
}

/// A directory that belongs to the user PostgreSQL runs as.
func makePostgresDirectory() throws -> String {
    var template = Array("/tmp/patroni-member.XXXXXX".utf8CString)
    guard mkdtemp(&template) != nil else { throw Errno.last }
    let path = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    if geteuid() == 0, let user = SystemUser.named("postgres") { _ = chown(path, user.id, gid_t.max) }
    return path
}

/// `server_version_num` of the installed programs, without the minor version.
let installedVersion = InstalledServer.version * 10000
