// The result of a job, and the states that the rules derive from such results.

import PatroniClusterModel

/// How this member obtained its own timeline. PostgreSQL cannot distinguish two promotions with the same timeline ID.
package enum OwnTimelineState: Sendable, Hashable, Codable {
    /// A promotion has started, and the new timeline ID is not known yet.
    case pending
    case created(Timeline)
    /// The server was a primary before this agent started. Its timeline is treated as its own until it receives WAL
    /// from another server.
    case inheritedUnknown
    case inherited(Timeline)

    private enum CodingKeys: String, CodingKey { case pending = "awaited", created = "begun", inheritedUnknown = "left", inherited = "found" }
}

/// Whether this member's WAL is part of the leader's history (HA-233).
package enum Divergence: Sendable, Hashable, Codable {
    case unchecked
    case none
    /// This member has WAL that the leader never had.
    case diverged
    /// The comparison has not succeeded yet.
    case unknown(String)
    /// pg_rewind was tried and failed.
    case rewindFailed(String)
    /// This member is on a different timeline with the same ID. Streaming would mix the two, and pg_rewind detects no
    /// difference.
    case needsReinit(String)

    private enum CodingKeys: String, CodingKey { case unchecked, none, diverged, unknown, rewindFailed, needsReinit = "needsCopy" }
}

/// The progress of this member's attempt to bootstrap the cluster.
package enum BootstrapProgress: Sendable, Hashable, Codable {
    case inactive
    case running
    /// The database is running, but the DCS has not been updated yet.
    case finished
    case failed(String)

    private enum CodingKeys: String, CodingKey { case inactive = "notOurs", running, finished, failed }
}

/// How a job ended.
package enum JobOutcome: Sendable, Hashable, Codable {
    case succeeded
    case failed(String)
    case cancelled
    /// The result of ``Job/checkDivergence(from:)``.
    case divergence(Divergence)

    private enum CodingKeys: String, CodingKey { case succeeded, failed, cancelled, divergence }
}
