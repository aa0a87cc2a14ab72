// The result of rewinding a diverged server to the leader's history.

/// The outcome of a rewind.
package enum RewindOutcome: Sendable, Hashable {
    case rewound
    /// The rewind was not attempted, because the leader is currently unavailable or this server's settings are wrong.
    /// It can be retried later.
    case postponed(String)
    /// The rewind failed. If `isFinal` is false, the leader became unreachable during the rewind and a retry might
    /// succeed. `isFinal` is true if the leader was healthy or `pg_control` rules out another attempt (HA-245, HA-246).
    case failed(String, isFinal: Bool)
    /// The rewind was not attempted, because it would destroy the only copy of acknowledged commits.
    case refused(String)
    case cancelled
}
