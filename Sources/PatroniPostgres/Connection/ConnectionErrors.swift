// What can go wrong with SQL, as far as the rules distinguish it.

/// A query or connection that failed.
package enum SQLError: Error, Sendable, Hashable, CustomStringConvertible {
    case cannotConnect(ConnectFailure, message: String)
    /// The server refused the statement; the connection is still good.
    case server(ServerComplaint)
    /// No answer by the deadline: the server may hang. The connection has been closed, and the server was asked to
    /// cancel the statement.
    case timedOut(String)
    /// The connection broke before the answer was complete. Whether the statement took effect is unknown.
    case connectionLost(String)
    case cancelled

    package enum ConnectFailure: Sendable, Hashable {
        /// No server listens there.
        case refused
        /// Starting up, in recovery without hot standby, or shutting down (57P03, 57P01, 57P02).
        case startingUp
        case authentication
        case tooManyConnections
        /// PostgreSQL answered, and refused for another reason: a database that is gone, a library that can't be loaded.
        case denied(sqlState: String)
        case timedOut
        case other
    }

    package var description: String {
        switch self {
        case .cannotConnect(_, let message): "could not connect to PostgreSQL: \(message)"
        case .server(let complaint): complaint.description
        case .timedOut(let what): "PostgreSQL did not answer in time: \(what)"
        case .connectionLost(let message): "the connection to PostgreSQL was lost: \(message)"
        case .cancelled: "the query was cancelled"
        }
    }

    /// The message of libpq or of the server, without the prefix and the code that ``description`` adds.
    package var bareMessage: String {
        switch self {
        case .cannotConnect(_, let message), .connectionLost(let message): message
        case .server(let complaint): complaint.message
        case .timedOut, .cancelled: description
        }
    }

    /// The five-character code, when the server gave one.
    package var sqlState: String? { if case .server(let complaint) = self { complaint.sqlState } else { nil } }

    /// Nothing was sent, so the statement may be repeated on another connection.
    static let wasClosed = SQLError.connectionLost("it is closed")

    /// The connection can't be used any more.
    package var isConnectionGone: Bool {
        switch self {
        case .cannotConnect, .timedOut, .connectionLost: true
        case .server, .cancelled: false
        }
    }
}

/// An error message of the server.
package struct ServerComplaint: Sendable, Hashable, CustomStringConvertible {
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
            case "57P01", "57P02", "57P03": .startingUp
            case "53300": .tooManyConnections
            case let state where state.hasPrefix("28"): .authentication
            default: .denied(sqlState: sqlState)
            }
    }
}
