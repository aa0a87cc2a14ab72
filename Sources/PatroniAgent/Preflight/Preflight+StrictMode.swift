// Checks whether strict mode would ignore a replication client that Patroni 4.1 accepts.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport

extension Preflight {
    /// Warns if physical replication clients that are not members, such as Barman, stream from this server in strict mode.
    func strictModeFinding(in cluster: Cluster) async -> PreflightFinding? {
        let settings = configuration(in: cluster).cluster
        guard settings.isSynchronous, settings.isSynchronousModeStrict, !settings.usesWildcardInStrictMode else {
            return nil
        }
        let clients: [String]
        do throws(SQLError) {
            let rows = try await SQLConnection.queryOnce(
                postgresSettings.agentConnection,
                """
                SELECT w.application_name FROM pg_catalog.pg_stat_replication AS w JOIN pg_catalog.pg_stat_activity AS a USING (pid)
                 WHERE a.datid IS NULL AND w.state = 'streaming' ORDER BY 1
                """, by: time.now + .seconds(5), time: time)
            clients = rows.compactMap { $0[0] }.filter { name in
                !cluster.members.contains { $0.name.matches(MemberName(name)) }
            }
        } catch {
            if case .cannotConnect(.noServerListening, _) = error { return nil }
            return PreflightFinding(
                "strict mode", .warning, "could not check for replication clients that are not members: \(error)",
                remedy: "Repeat the check when PostgreSQL accepts the agent's connection.")
        }
        guard !clients.isEmpty else { return nil }
        return PreflightFinding(
            "strict mode", .warning,
            """
            replication clients that are not members (\(clients.joined(separator: ", "))) cannot confirm commits, so \
            writes block while no member is a synchronous standby
            """,
            remedy: """
                To let any replication client confirm commits in that case, as Patroni 4.1 does, run "patronictl \
                edit-config -s synchronous_mode_strict_wildcard=true".
                """)
    }
}
