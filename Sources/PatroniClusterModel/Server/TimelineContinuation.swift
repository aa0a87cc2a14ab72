// What the data directory and the archive say about a primary that was shut down cleanly.

/// Whether the server should start as the primary, if it wins the election. Without a value, it starts as a replica.
package enum TimelineContinuation: String, Sendable, Hashable, Codable {
    /// The server is still being examined.
    case undecided
    /// The server has unlogged relations, and no archive has later WAL.
    case desirable
}
