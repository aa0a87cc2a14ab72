// Which failed logins are an answer of PostgreSQL.

import PatroniClusterModel

extension LoginRefusal {
    /// Nil: PostgreSQL has not answered, or its answer is about the server itself.
    package init?(_ error: SQLError) {
        guard case .cannotConnect(let failure, let message) = error else { return nil }
        switch failure {
        // The file's name is in the message whatever its language.
        case .authentication: self.init(message.contains("pg_hba.conf") ? .access : .login, message)
        case .tooManyConnections: self.init(.connections, message)
        case .refused: self.init(.address, message)
        case .denied(let state) where !Self.isBroken(state): self.init(.other, message)
        case .denied, .startingUp, .timedOut, .other: return nil
        }
    }

    /// The server can't read its own files any more, so it refuses every login.
    private static func isBroken(_ sqlState: String) -> Bool { ["58030", "XX001", "XX002"].contains(sqlState) }
}
