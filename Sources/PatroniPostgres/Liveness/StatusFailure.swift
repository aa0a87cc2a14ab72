// Classifies a failed status query. The kind of failure determines which server activity still proves that PostgreSQL
// is alive.

enum StatusFailure: Sendable, Hashable {
    /// A timeout, a lost connection or a lack of resources. The server might be hung or only busy.
    case noResponse
    /// The server cancelled the query after `lock_timeout`, so it is running.
    case lockTimeout
    /// The server cannot flush WAL or read its own files. After this failure, only newly written WAL counts as evidence
    /// that the server works.
    case storageFault

    init(_ error: SQLError) {
        switch error {
        case .server(let response): self.init(sqlState: response.sqlState)
        case .cannotConnect(.rejectedByServer(let sqlState), _): self.init(sqlState: sqlState)
        case .cannotConnect, .timedOut, .connectionLost, .cancelled: self = .noResponse
        }
    }

    private init(sqlState: String) {
        // PostgreSQL reports EACCES and EROFS as insufficient_privilege.
        let isFileError = sqlState.hasPrefix("58") || sqlState.hasPrefix("XX") || sqlState == "42501"
        self = sqlState == "55P03" ? .lockTimeout : isFileError ? .storageFault : .noResponse
    }
}
