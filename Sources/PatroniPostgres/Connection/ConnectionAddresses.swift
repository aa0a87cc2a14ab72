// Connection strings for the agent's connections to the local server, and for replication commands on other members'
// servers.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// The purpose of a connection, shown as `application_name` in pg_stat_activity (HA-318).
package enum ConnectionPurpose: String, Sendable, Hashable {
    case heartbeat = "Patroni heartbeat"
    case restAPI = "Patroni restapi"
    case patroni = "Patroni"
    case citus = "Patroni citus"
}

extension PostgresSettings {
    /// Returns the connection string for the agent's superuser connection to the local server (CFG-111, HA-318).
    package func localConnection(_ purpose: ConnectionPurpose, statementTimeout: Bool = true) -> ConnectionString {
        var connection = localAddress(usesUnixSocket: usesUnixSocket)
        addCredentials(superuser, to: &connection)
        connection["dbname"] = database
        connection["application_name"] = purpose.rawValue
        connection["connect_timeout"] = "3"
        // CHECKPOINT and advancing a slot run without a statement timeout (HA-403).
        var options = [statementTimeout ? "statement_timeout=2000" : "statement_timeout=0"]
        if purpose == .restAPI || purpose == .heartbeat { options.append("pg_stat_statements.track=none") }
        connection["options"] = options.map { "-c \($0)" }.joined(separator: " ")
        return connection
    }

    /// The connection string that the HA loop uses for the local server. It is exposed for checks that run outside the
    /// agent.
    package var agentConnection: ConnectionString { localConnection(.patroni) }

    /// Returns the connection string for updating the coordinator's `pg_dist_node`. It disables the statement and
    /// idle-in-transaction timeouts, because a transaction stays open during a worker's switchover.
    func citusConnection(to database: String) -> ConnectionString {
        var connection = localConnection(.citus, statementTimeout: false)
        connection["dbname"] = database
        connection["options"]? += " -c idle_in_transaction_session_timeout=0"
        return connection
    }

    /// Returns the connection string for a replication connection to the local server (CFG-112). If `asSuperuser` is
    /// true, it is a logical one, which needs only the pg_hba.conf entry of the agent's SQL connections.
    func localReplicationConnection(asSuperuser: Bool = false) -> ConnectionString {
        guard asSuperuser else {
            return replicationConnection(localAddress(usesUnixSocket: usesUnixSocketForReplication), as: replication)
        }
        var connection = replicationConnection(localAddress(usesUnixSocket: usesUnixSocket), as: superuser)
        (connection["replication"], connection["dbname"]) = ("database", database)
        return connection
    }

    /// Returns the connection string for a replication connection to another member's server.
    func replicationConnection(to endpoint: Endpoint) -> ConnectionString {
        replicationConnection(to: ServerAddress(endpoint))
    }

    /// Returns the connection string for a replication connection to another server. If the address lists several
    /// hosts, libpq connects to the primary.
    package func replicationConnection(to server: ServerAddress) -> ConnectionString {
        var address = ConnectionString()
        address["host"] = server.host
        address["port"] = server.port
        if server.host?.contains(",") == true { address["target_session_attrs"] = "read-write" }
        return replicationConnection(address, as: replication)
    }

    private func replicationConnection(_ address: ConnectionString, as user: PostgresUser) -> ConnectionString {
        var connection = address
        addCredentials(user, to: &connection)
        connection["replication"] = "1"
        connection["connect_timeout"] = "3"
        connection["application_name"] = ConnectionPurpose.patroni.rawValue
        return connection
    }

    /// Returns the host and port of the local server. `localhost` is preferred if the server listens on it.
    package func localAddress(usesUnixSocket: Bool) -> ConnectionString {
        var connection: ConnectionString = ["port": String(port)]
        guard usesUnixSocket, let directories = parameters["unix_socket_directories"]?.string else {
            // If `unix_socket_directories` is not set, libpq and the server use the same default directory, so the host
            // is omitted.
            if !usesUnixSocket { connection["host"] = localTCPHost }
            return connection
        }
        let first = directories.split(separator: ",").map(\.trimmed).first { $0.hasPrefix("/") }
        connection["host"] = first ?? localTCPHost
        return connection
    }

    private var localTCPHost: String {
        let addresses = listenAddresses.split(separator: ",").map(\.trimmed)
        let local: Set = ["*", "localhost", "0.0.0.0", "127.0.0.1"]
        if addresses.contains(where: { local.contains($0.lowercased()) }) { return "localhost" }
        return addresses.first ?? "localhost"
    }

    private func addCredentials(_ user: PostgresUser, to connection: inout ConnectionString) {
        for (name, value) in user.connectionOptions { connection[name] = value }
        if !user.username.isEmpty { connection["user"] = user.username }
        if let password = user.password { connection["password"] = password }
    }
}
