// The reasons why a replica receives no WAL from its upstream.

/// A replication error, with the message from the upstream or, if that is unreachable, from libpq.
package enum StreamingFailure: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The error is temporary or can be fixed by an operator, such as a wrong password, a missing slot or an
    /// unreachable server.
    case recoverable(String)
    /// The upstream has removed the WAL that this replica needs next.
    case walRemoved(String)

    private enum CodingKeys: String, CodingKey { case recoverable = "refused", walRemoved = "logRemoved" }

    package var description: String {
        switch self {
        case .recoverable(let why): why
        case .walRemoved(let why): "\(why); the replica must be reinitialized \(ReinitAdvice.marker)"
        }
    }
}
