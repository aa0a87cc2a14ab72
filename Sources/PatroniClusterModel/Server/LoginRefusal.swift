// Describes why a running PostgreSQL rejects the agent's connection, and how an operator can fix it.

/// The reason why a running PostgreSQL rejected the agent's connection. A rejection proves that the server is alive and
/// still serves its existing connections.
package struct LoginRefusal: Sendable, Hashable, Codable, CustomStringConvertible {
    package enum Cause: String, Sendable, Hashable, Codable {
        /// No `pg_hba.conf` entry allows the agent's connection.
        case hostBasedAuthentication = "access"
        /// The password is wrong, or the role is not allowed to log in.
        case credentials = "login"
        /// All connection slots are in use.
        case connectionLimit = "connections"
        /// PostgreSQL accepts connections, but not at the address that the agent uses.
        case notListeningAtAgentAddress = "address"
        case other
    }

    package var cause: Cause
    /// The error message from PostgreSQL or libpq.
    package var message: String
    /// Whether the server is a replica that has consistent data, but no snapshot for queries yet. It is not a ``Cause``,
    /// because earlier releases must be able to read the value.
    package private(set) var isAwaitingSnapshot: Bool?

    private enum CodingKeys: String, CodingKey { case cause, message = "words", isAwaitingSnapshot }

    package static var awaitingSnapshot: LoginRefusal {
        var refusal = LoginRefusal(.other, "the replica is not accepting connections yet")
        refusal.isAwaitingSnapshot = true
        return refusal
    }

    package init(_ cause: Cause, _ message: String) {
        self.cause = cause
        self.message = message
    }

    package var advice: String {
        switch cause {
        case .hostBasedAuthentication:
            """
            Add a rule for the agent to postgresql.pg_hba in the local configuration file and reload patroni. If \
            that file has no pg_hba setting, use "patronictl edit-config". A list for the role, such as \
            pg_hba_primary, replaces pg_hba.
            """
        case .credentials:
            """
            Correct the password under postgresql.authentication.superuser in the local configuration file and reload \
            patroni. If the configured password is correct, run ALTER ROLE to give the role that password and the \
            LOGIN attribute.
            """
        case .connectionLimit:
            "Close some connections, or increase max_connections or superuser_reserved_connections."
        case .notListeningAtAgentAddress:
            """
            If the Unix socket file was removed, restart PostgreSQL to re-create it, or set \
            postgresql.use_unix_socket to false.
            """
        case .other where isAwaitingSnapshot == true:
            """
            A replica accepts connections only after the primary's transactions with more than 64 subtransactions, or with \
            an exclusive lock on a system catalog, have ended. Wait for those transactions, or terminate them.
            """
        case .other: "Check that the agent's database user can connect to the configured database."
        }
    }

    package var description: String {
        "PostgreSQL is running, but the agent could not connect: \(message). HINT: \(advice)"
    }
}

extension ServerStatus {
    /// Why the running PostgreSQL rejects the agent's connection. Nil if the agent can connect or PostgreSQL is not
    /// known to be running.
    package var loginRefusal: LoginRefusal? { running?.loginRefusal }
}
