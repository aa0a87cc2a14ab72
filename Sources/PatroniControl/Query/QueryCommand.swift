// The `query` command, which runs SQL on a member selected by name or role (CTL-028 to CTL-032).

import ArgumentParser
import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct QueryCommand: ControlCommand {
    static let configuration = CommandConfiguration(
        commandName: "query", abstract: "Run SQL on a cluster member")

    @ParentCommand var patronictl: Patronictl
    @Argument(help: .optionalClusterName) var clusterName: String?
    @OptionGroup var group: GroupOption
    @Option(name: .customLong("format"), help: "Print the result as pretty, tsv, json or yaml")
    var format = "tsv"
    @Option(name: [.customLong("file"), .customShort("f")], help: "Read the SQL from this file")
    var file: String?
    @Flag(name: .customLong("password"), help: "Prompt for a password")
    var password = false
    @Option(name: [.customLong("username"), .customShort("U")], help: "Log in as this PostgreSQL role")
    var username: String?
    @OptionGroup var watch: WatchOptions
    @Option(name: [.customLong("role"), .customShort("r")], help: "Query any member with this role")
    var role: MemberRoleFilter?
    @Option(name: [.customLong("member"), .customShort("m")], help: "Run the SQL on the member with this name")
    var member: String?
    @Option(name: .customLong("delimiter"), help: "Column delimiter for tsv output")
    var delimiter = "\t"
    @Option(name: [.customLong("command"), .customShort("c")], help: "Run this SQL text")
    var command: String?
    @Option(name: [.customLong("dbname"), .customShort("d")], help: "Run the SQL in this database")
    var dbname: String?

    func execute(_ session: ControlSession) async throws(ControlError) {
        if role != nil, member != nil { throw .failed("--role and --member are mutually exclusive options") }
        let statements = try await readSQLStatements()
        var login = try await session.databaseCredentials(
            user: username, database: dbname, promptsForPassword: password)
        login["fallback_application_name"] = "Patroni ctl"
        login["connect_timeout"] = "5"
        // Results are decoded as UTF-8.
        login["client_encoding"] = "UTF8"
        let view = try await session.readCluster(scope: try session.resolveScope(clusterName), group: group.number)
        while true {
            let start = session.time.now
            let (answer, complaints) = await runQuery(view, statements, login, fallback: fallbackUser(session))
            for complaint in complaints { session.terminal.printError(complaint) }
            show(answer, session)
            guard let seconds = watch.refreshIntervalSeconds, !Task.isCancelled else { return }
            await session.time.sleep(until: start + .milliseconds(Int64(seconds * 1000)))
        }
    }

    /// The configured superuser, unless the operator has chosen credentials.
    private func fallbackUser(_ session: ControlSession) -> Credentials? {
        let environment = ProcessEnvironment.read()
        let hasChoice =
            username != nil || password || ["PGUSER", "PGPASSWORD", "PGSERVICE"].contains { environment[$0] != nil }
        return hasChoice ? nil : session.configuration.superuser
    }

    /// Connects with libpq's defaults first, so that a login that works with them keeps its privileges.
    private func connect(to target: ConnectionString, fallback: Credentials?) async throws(SQLError) -> SQLConnection {
        do throws(SQLError) { return try await SQLConnection.openClientSession(target.text) } catch {
            guard let fallback, case .cannotConnect(let cause, _) = error, cause != .timedOut,
                cause != .noServerListening
            else { throw error }
            var target = target
            (target["user"], target["password"]) = (fallback.username, fallback.password)
            if target["dbname"] == nil, ProcessEnvironment.read()["PGDATABASE"] == nil { target["dbname"] = "postgres" }
            return try await SQLConnection.openClientSession(target.text)
        }
    }

    private func readSQLStatements() async throws(ControlError) -> String {
        switch (file, command) {
        case (nil, nil): throw .failed("You need to specify either --command or --file")
        case (_?, _?): throw .failed("--file and --command are mutually exclusive options")
        case (nil, let command?): return command
        case (let file?, nil):
            do throws(FileError) {
                return try await offPool { () throws(FileError) in
                    try FileReading.userText(file == "-" ? "/dev/stdin" : FilePath(file))
                }
            } catch {
                throw .failed("\(error)")
            }
        }
    }

    /// The rows to print, or the reason why there are none.
    private enum QueryOutcome: Sendable {
        case rows(SQLResult)
        case failure(String)
    }

    /// Runs the statements on the first member that accepts the connection and has the requested role. Also returns the
    /// error messages from all attempts.
    private func runQuery(
        _ view: ClusterView, _ statements: String, _ login: ConnectionString, fallback: Credentials?
    ) async -> (QueryOutcome, complaints: [String]) {
        let role = role ?? .leader
        let members = view.members(member == nil ? role : .any).filter { member == nil || $0.name.text == member }
        var complaints: [String] = []
        for endpoint in members.compactMap(\.endpoint) {
            var target = login
            target["host"] = endpoint.host
            target["port"] = String(endpoint.port)
            do throws(SQLError) {
                // The connection is closed when it goes out of scope.
                let connection = try await connect(to: target, fallback: fallback)
                let isStandby = try await connection.adjustIsolationAndDetectReplica()
                if member == nil, !role.matches(isStandby: isStandby) { continue }
                return (.rows(try await connection.executeClientScript(statements)), complaints)
            } catch {
                let message = String(error.messageWithoutPrefix.dropLast(while: \.isNewline))
                guard case .cannotConnect = error else {
                    return (
                        .failure("ERROR, SQLSTATE: \(error.sqlState ?? error.singleLineMessage)"),
                        complaints + [message]
                    )
                }
                complaints.append("\(endpoint): \(message)")
            }
        }
        let whom = member.map { "to member \($0) " } ?? self.role.map { "to role \($0.rawValue) " } ?? ""
        return (.failure("No connection \(whom)is available"), complaints)
    }

    private func show(_ answer: QueryOutcome, _ session: ControlSession) {
        let table: OutputTable
        var hasNames = true
        switch answer {
        case .rows(let result): table = OutputTable(columns: result.columns, rows: result.jsonRows)
        case .failure(let reason):
            hasNames = false
            table = OutputTable(
                columns: ["time", "message"], rows: [[.string(LocalTime.timestamp(session.now)), .string(reason)]])
        }
        // The statement has no result set.
        if table.columns.isEmpty { return }
        switch OutputFormat(rawValue: format) {
        case .pretty: session.terminal.write(table.prettyText(rightAligned: []))
        case .tsv:
            let lines = (hasNames ? [table.columns] : []) + table.rows.map { $0.map(\.pythonText) }
            for line in lines { session.terminal.printLine(line.joined(separator: delimiter)) }
        case let format?: session.terminal.write(table.machineReadableText(format, omittingEmpty: false))
        // Patroni also prints nothing for an unknown format (CTL-120).
        case nil: session.logger.warning("invalid value \"\(format)\" for --format: expected pretty, tsv, json or yaml")
        }
    }
}

extension MemberRoleFilter {
    /// Whether a PostgreSQL server matches this role filter, given whether it is in recovery. The recovery state is
    /// used because the role in the DCS can be stale. The `leader` filter always matches.
    fileprivate func matches(isStandby: Bool) -> Bool {
        self == .any || self == .leader || isStandby == (self != .primary)
    }
}

extension SQLConnection {
    /// Returns whether the server is a replica. Replicas reject serializable transactions, so on a replica a
    /// `serializable` default isolation level is lowered to `repeatable read`. No other session parameter is changed.
    fileprivate nonisolated func adjustIsolationAndDetectReplica() async throws(SQLError) -> Bool {
        let isolation = try await executeClientScript("SHOW default_transaction_isolation").rows.first?[0]
        let isSerializable = isolation == "serializable"
        if isSerializable { _ = try await executeClientScript("SET default_transaction_isolation = 'repeatable read'") }
        let isStandby = try await executeClientScript("SELECT pg_catalog.pg_is_in_recovery()").rows.first?[0] == "t"
        if isSerializable, !isStandby { _ = try await executeClientScript("RESET default_transaction_isolation") }
        return isStandby
    }
}
