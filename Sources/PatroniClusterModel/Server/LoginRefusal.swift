// PostgreSQL runs but refuses this agent's login: what it said, and what an operator can do about it.

/// A refusal is a sign of life: the server goes on serving the clients that are connected.
package struct LoginRefusal: Sendable, Hashable, Codable, CustomStringConvertible {
    package enum Cause: String, Sendable, Hashable, Codable {
        /// No line of pg_hba.conf lets the agent in.
        case access
        /// The wrong password, or a role that may not log in.
        case login
        /// All connections are taken.
        case connections
        /// PostgreSQL accepts connections, but not at the address that the agent uses.
        case address
        case other
    }

    package var cause: Cause
    /// In the words of PostgreSQL, or of libpq.
    package var words: String

    private enum CodingKeys: String, CodingKey { case cause, words }

    package init(_ cause: Cause, _ words: String) {
        self.cause = cause
        self.words = words
    }

    package var advice: String {
        switch cause {
        case .access:
            "add a rule for the agent to postgresql.pg_hba in the local configuration file and reload patroni, or use patronictl edit-config if that file has no pg_hba"
        case .login:
            "set the password of postgresql.authentication.superuser in this member's file and reload patroni, or give the role that password and LOGIN"
        case .connections:
            "end some connections, or raise max_connections or superuser_reserved_connections"
        case .address:
            "a socket file that was removed comes back when PostgreSQL restarts; postgresql.use_unix_socket: false does without it"
        case .other: "see to it that the agent's user can log in to its database"
        }
    }

    package var description: String { "PostgreSQL runs, but this agent can't log in: \(words); \(advice)" }
}

extension ServerStatus {
    /// Why a running server can't be queried; nil: it can be, or is not known to run.
    package var refusal: LoginRefusal? { running?.refusal }
}
