// SQL and connection errors, divided into the categories that the HA decision rules need to distinguish.

/// The failure of a query or a connection attempt.
package enum SQLError: Error, Sendable, Hashable, CustomStringConvertible {
    case cannotConnect(ConnectFailure, message: String)
    /// The server rejected the statement. The connection remains usable.
    case server(ServerErrorResponse)
    /// The server did not respond by the deadline and might be hung. A cancel request was sent and the connection was
    /// closed.
    case timedOut(String)
    /// The connection failed before the response was complete. It is unknown whether the statement took effect.
    case connectionLost(String)
    case cancelled

    package enum ConnectFailure: Sendable, Hashable {
        /// No server is listening at the address.
        case noServerListening
        /// The server is starting up, in recovery without hot standby, or shutting down (57P03, 57P01, 57P02).
        case startingOrStopping
        case authenticationFailed
        case tooManyConnections
        /// PostgreSQL rejected the connection for another reason, such as a missing database or a library that cannot
        /// be loaded.
        case rejectedByServer(sqlState: String)
        case timedOut
        case other
    }

    package var description: String {
        switch self {
        case .cannotConnect(_, let message): "could not connect to PostgreSQL: \(message)"
        case .server(let response): response.description
        case .timedOut(let what): "PostgreSQL query timed out: \(what)"
        case .connectionLost(let message): "lost connection to PostgreSQL: \(message)"
        case .cancelled: "the query was cancelled"
        }
    }

    /// The message of libpq or of the server, without the prefix and the code that ``description`` adds.
    package var messageWithoutPrefix: String {
        switch self {
        case .cannotConnect(_, let message), .connectionLost(let message): message
        case .server(let problem): problem.message
        case .timedOut, .cancelled: description
        }
    }

    /// The five-character SQLSTATE, if the server returned one.
    package var sqlState: String? { if case .server(let response) = self { response.sqlState } else { nil } }

    /// The connection was already closed. Nothing was sent, so the statement can be retried on another connection.
    static let alreadyClosed = SQLError.connectionLost("the connection is already closed")

    /// Whether the connection is unusable after this error.
    package var isConnectionUnusable: Bool {
        switch self {
        case .cannotConnect, .timedOut, .connectionLost: true
        case .server, .cancelled: false
        }
    }
}

/// An error reported by the PostgreSQL server.
package struct ServerErrorResponse: Sendable, Hashable, CustomStringConvertible {
    var sqlState: String
    var message: String
    var detail: String?
    var hint: String?

    package var description: String { "\(message) (SQLSTATE \(sqlState))" + (detail.map { ": \($0)" } ?? "") }
}

extension SQLError.ConnectFailure {
    init(sqlState: String) {
        self =
            switch sqlState {
            case "57P01", "57P02", "57P03": .startingOrStopping
            case "53300": .tooManyConnections
            case let state where state.hasPrefix("28"): .authenticationFailed
            default: .rejectedByServer(sqlState: sqlState)
            }
    }
}
