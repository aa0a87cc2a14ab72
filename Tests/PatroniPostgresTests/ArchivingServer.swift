// A real PostgreSQL server that archives to a real pgBackRest repository.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniBackup
@testable import PatroniPostgres

struct ArchivingServer {
    let server: TestServer
    let repository: PgBackRest

    static let isAvailable = SystemInfo.findExecutable("pgbackrest") != nil

    var directory: FilePath { FilePath(server.directory) }
    var connection: ConnectionString {
        ["host": server.directory, "port": "\(server.settings.port)", "user": "postgres"]
    }

    init(_ server: TestServer) async throws {
        let configuration = try PgBackRestConfiguration(
            repository: .directory(FilePath(server.directory + "/repo")), stanza: "test", credentials: .init(),
            dataDirectory: FilePath(server.data), workDirectory: FilePath(server.directory))
        let address = "pg1-port=\(server.settings.port)\npg1-socket-path=\(server.directory)\n"
        try await server.write(configuration.file.string, configuration.text + address)
        var repository = PgBackRest(configuration)
        repository.launcher = server.programs.commandPrefix
        (self.server, self.repository) = (server, repository)
        let archiving = """
            archive_mode = on
            archive_command = 'pgbackrest --config=\(configuration.file) --stanza=test archive-push %p'

            """
        try await server.write(server.data + "/postgresql.auto.conf", archiving)
        _ = try await server.start()
        try await repository.run("stanza-create")
        try await sql("CREATE TABLE t (n int)")
    }

    @discardableResult
    func sql(_ statements: String...) async throws -> String? {
        let session = try await SQLConnection.openAsApplication(connection, by: soon())
        var result: String?
        for statement in statements { result = try await session.execute(statement, by: soon()).first?[0] }
        await session.close()
        return result
    }

    func backUp(_ options: [String] = []) async throws {
        try await repository.run("backup", ["--archive-check", "--repo1-retention-full=9"] + options, by: soon(120))
        // A backup's end time has whole seconds.
        await time.sleep(until: time.now + .seconds(1))
    }

    /// Inserts a row, and returns a time after its commit.
    @discardableResult
    func insert(_ number: Int) async throws -> RestoreTarget {
        try await sql("INSERT INTO t VALUES (\(number))")
        return .time(ScheduledTime(time.wallTime))
    }

    func stop() async throws {
        let result = try await server.programs.run(.pgCtl, ["stop", "-D", server.data], by: soon())
        try #require(result.isSuccess, "\(result.errorOutput)")
    }

    /// Starts the stopped server as a standby and promotes it, as the agent does.
    func promote(_ options: [(name: String, value: String)] = []) async throws {
        try await server.write(server.data + "/standby.signal", "")
        _ = try await server.start(options)
        try await sql("SELECT pg_promote()")
    }

    func recovery(isNextToLiveData: Bool = true) -> Recovery {
        Recovery(
            repository: repository, binaries: server.programs, directory: directory.appending("it's 100% $new"),
            liveDataDirectory: isNextToLiveData ? FilePath(server.data) : nil, time: time)
    }

    func plan(_ target: RestoreTarget) async throws(BackupError) -> RecoveryPlan {
        try await recovery().plan(to: target, primary: connection)
    }

    /// Recovers to `target`, and returns the rows of the result.
    func rows(at target: RestoreTarget, using other: Recovery? = nil) async throws -> [Int] {
        let recovery = other ?? recovery()
        let plan = try await recovery.plan(to: target, primary: connection)
        _ = try await recovery.run(plan) { _ in }
        return try await recovery.server().query("SELECT n::text FROM public.t ORDER BY t.n", in: "postgres").compactMap
        {
            Int($0)
        }
    }

    func shell(_ script: String) async throws {
        let result = try await server.programs.run("sh", ["-ec", "cd \"$0\"; " + script, server.directory], by: soon())
        try #require(result.isSuccess, "\(result.errorOutput)")
    }
}
