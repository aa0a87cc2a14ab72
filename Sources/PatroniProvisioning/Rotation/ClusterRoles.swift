// Changes and tests the passwords of the agent's PostgreSQL roles, and terminates their sessions.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport

/// The superuser, replication and rewind roles. Connections use TCP, because peer authentication does not admit root.
struct ClusterRoles: Sendable {
    private let settings: JSONObject
    private let postgres: PostgresSettings
    private let time: any TimeSource

    init(_ settings: JSONObject, time: any TimeSource) throws(NodeError) {
        postgres = try NodeError.catching { try EffectiveConfiguration(local: settings, dynamic: [:]).agent.postgres }
        (self.settings, self.time) = (settings, time)
    }

    /// The role names, keyed by account.
    var names: [String: String] {
        PasswordFiles.Account.allCases.filter { $0 != .restapi && $0.value("password", in: settings) != nil }
            .reduce(into: [:]) { $0[$1.rawValue] = $1.value("username", in: settings) ?? "postgres" }
    }

    /// Returns whether a server accepts the replication password in `passwords`. The default is the local server. All
    /// passwords change in one transaction, so the result applies to the other roles too.
    func accepts(_ passwords: [String: String], at server: Endpoint? = nil) async -> Bool {
        await position(of: server, using: passwords) != nil
    }

    private func position(of server: Endpoint?, using passwords: [String: String]) async -> LSN? {
        var connection = postgres.replicationConnection(to: ServerAddress(server ?? postgres.connectAddress))
        connection["password"] = passwords["replication"]
        return try? await ReplicationCommands.identifySystem(connection, by: time.now + .seconds(5)).lsn
    }

    /// Returns when the local server has replayed the change with which the leader accepts `passwords`. A delayed
    /// replica is exempt.
    func waitForReplay(of passwords: [String: String], from leader: Endpoint?, on session: SQLConnection)
        async throws(NodeError)
    {
        guard let leader, let end = await position(of: leader, using: passwords) else {
            throw NodeError("the leader does not have the previous passwords yet")
        }
        let query = """
            SELECT NOT pg_is_in_recovery() OR current_setting('recovery_min_apply_delay') <> '0'
                OR pg_last_wal_replay_lsn() >= '\(end)'
            """
        try await retrying(within: .seconds(10)) { () throws(NodeError) in
            if try await run(query, on: session).first?[0] == "t" { return }
            throw NodeError("PostgreSQL has not replayed the password change\nHINT: Check \"patronictl list\".")
        }
    }

    /// Connects to the local server as the superuser, with the first of `passwords` that works.
    func connect(tryingEachOf passwords: [[String: String]]) async throws(NodeError) -> SQLConnection {
        var connection = ConnectionString(
            to: postgres.connectAddress, as: postgres.superuser, database: postgres.database)
        connection["application_name"] = "patroni rotate"
        var failure = ""
        for candidate in passwords {
            connection["password"] = candidate["superuser"]
            do throws(SQLError) { return try await SQLConnection.open(connection, by: time.now + .seconds(5)) } catch {
                failure = "\(error)"
            }
        }
        throw NodeError("could not connect to PostgreSQL at \(postgres.connectAddress) as the superuser: \(failure)")
    }

    /// Sets all passwords in one transaction, unless the server is a replica. The commit does not wait for a standby,
    /// because each node confirms later that it has replayed the change.
    func changeIfPrimary(to passwords: [String: String], on session: SQLConnection) async throws(NodeError) {
        guard try await run("SELECT pg_is_in_recovery()", on: session).first?[0] == "f" else { return }
        var statements = ["BEGIN READ WRITE", "SET LOCAL synchronous_commit TO local"]
        for (account, role) in names.sorted(by: <) {
            guard let password = passwords[account] else { continue }
            guard let verifier = SCRAMVerifier.make(password: password) else {
                throw NodeError("could not hash the new password of role \"\(role)\"")
            }
            statements.append("ALTER ROLE \(role.doubleQuoted) PASSWORD \(SQLQuoting.literal(verifier))")
        }
        // Keep even the hashes out of the server log and the statement statistics.
        let quiet = [
            "log_statement TO none", "log_min_duration_statement TO -1", "log_min_error_statement TO panic",
            "pg_stat_statements.track TO none",
        ]
        try await run(quiet.map { "SET \($0)" }.joined(separator: "; "), on: session)
        try await run((statements + ["COMMIT"]).joined(separator: "; "), on: session)
    }

    /// Returns the TCP sessions of the roles, including WAL senders, and terminates them if `terminates` is true. A proxy
    /// can run on a node, so only the agents and the WAL receivers of `members` are exempt, and only from `addresses`.
    @discardableResult
    func clientSessions(members: [String], at addresses: [String], terminates: Bool, on session: SQLConnection)
        async throws(NodeError) -> [String]
    {
        func list(_ values: [String]) -> String { values.map(SQLQuoting.literal).joined(separator: ", ") }
        let rows = try await run(
            """
            SELECT usename || ' from ' || host(client_addr), \(terminates ? "pg_terminate_backend(pid)" : "pid")
            FROM pg_stat_activity WHERE usename IN (\(list(Array(names.values)))) AND pid <> pg_backend_pid()
                AND client_addr IS NOT NULL
                AND NOT (client_addr <<= ANY (ARRAY[\(list(addresses + ["127.0.0.0/8", "::1"]))]::inet[])
                    AND (application_name ILIKE 'patroni%'
                        OR backend_type = 'walsender' AND application_name = ANY (ARRAY[\(list(members))]::text[])))
            """, on: session)
        return Set(rows.compactMap { $0[0] }).sorted()
    }

    func terminateClientSessions(using passwords: [String: String], members: [String], at addresses: [String])
        async throws(NodeError)
    {
        let session = try await connect(tryingEachOf: [passwords])
        try await clientSessions(members: members, at: addresses, terminates: true, on: session)
        await session.close()
    }

    @discardableResult
    private func run(_ script: String, on session: SQLConnection) async throws(NodeError) -> [SQLRow] {
        do throws(SQLError) { return try await session.execute(script, by: time.now + .seconds(15)) } catch {
            throw NodeError("could not run a statement on PostgreSQL at \(postgres.connectAddress): \(error)")
        }
    }
}
