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

    private enum CodingKeys: String, CodingKey { case cause, message = "words" }

    package init(_ cause: Cause, _ message: String) {
        self.cause = cause
        self.message = message
    }

    package var advice: String {
        switch cause {
        case .hostBasedAuthentication:
            "add a rule for the agent to postgresql.pg_hba in the local configuration file and reload patroni, or use patronictl edit-config if that file has no pg_hba"
        case .credentials:
            "set the password of postgresql.authentication.superuser in this member's file and reload patroni, or give the role that password and LOGIN"
        case .connectionLimit:
            "end some connections, or raise max_connections or superuser_reserved_connections"
        case .notListeningAtAgentAddress:
            "a socket file that was removed comes back when PostgreSQL restarts; postgresql.use_unix_socket: false does without it"
        case .other: "see to it that the agent's user can log in to its database"
        }
    }

    package var description: String { "PostgreSQL runs, but this agent can't log in: \(message); \(advice)" }
}

extension ServerStatus {
    /// Why the running PostgreSQL rejects the agent's connection. Nil if the agent can connect or PostgreSQL is not
    /// known to be running.
    package var loginRefusal: LoginRefusal? { running?.loginRefusal }
}
