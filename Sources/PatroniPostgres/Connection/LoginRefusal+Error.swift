// Identifies the connection errors that mean that PostgreSQL rejected the login.

import PatroniClusterModel

extension LoginRefusal {
    /// Returns nil if the login timed out, or if the error concerns the state of the server rather than the login.
    package init?(_ error: SQLError) {
        guard case .cannotConnect(let failure, let message) = error else { return nil }
        switch failure {
        // A rejection by pg_hba.conf is recognized by that file name, which appears in the message in every locale.
        case .authenticationFailed:
            self.init(message.contains("pg_hba.conf") ? .hostBasedAuthentication : .credentials, message)
        case .tooManyConnections: self.init(.connectionLimit, message)
        case .noServerListening: self.init(.notListeningAtAgentAddress, message)
        case .rejectedByServer(let state) where !Self.isStorageFailure(state): self.init(.other, message)
        // An error of libpq, such as a failed TLS verification, is no evidence against the server.
        case .other: self.init(.other, message)
        case .rejectedByServer, .startingOrStopping, .timedOut: return nil
        }
    }

    /// Whether the connection slots, the backlog of the Unix socket or the processes are exhausted.
    var isForLackOfRoom: Bool { cause == .connectionLimit || message.contains("Resource temporarily unavailable") }

    /// Returns whether the SQLSTATE means that the server cannot read its own files and therefore rejects every login.
    private static func isStorageFailure(_ sqlState: String) -> Bool { ["58030", "XX001", "XX002"].contains(sqlState) }
}
