// The result of a job, and the states that the rules derive from such results.

import PatroniClusterModel

/// How this member came to a timeline of its own. PostgreSQL can't tell two promotions with the same number apart.
package enum OwnTimeline: Sendable, Hashable, Codable {
    /// A promotion has begun; the timeline's number shows afterwards.
    case awaited
    case begun(Timeline)
    /// The server was a primary before this agent started. Its timeline is its own until it receives WAL from another server.
    case left
    case found(Timeline)

    private enum CodingKeys: String, CodingKey { case awaited, begun, left, found }
}

/// Is this member's WAL part of the leader's history (HA-233)?
package enum Divergence: Sendable, Hashable, Codable {
    case unchecked
    case none
    /// This member has WAL that the leader never had.
    case diverged
    /// The comparison has not succeeded yet.
    case unknown(String)
    /// pg_rewind was tried and failed.
    case rewindFailed(String)
    /// This member is on another timeline with the same number: streaming would mix the two, and pg_rewind sees no difference.
    case needsCopy(String)

    private enum CodingKeys: String, CodingKey { case unchecked, none, diverged, unknown, rewindFailed, needsCopy }
}

/// How far this member's own attempt to create the cluster is.
package enum BootstrapProgress: Sendable, Hashable, Codable {
    case notOurs
    case running
    /// The database runs; the store doesn't say so yet.
    case finished
    case failed(String)

    private enum CodingKeys: String, CodingKey { case notOurs, running, finished, failed }
}

/// How a job ended.
package enum JobOutcome: Sendable, Hashable, Codable {
    case succeeded
    case failed(String)
    case cancelled
    /// The answer of ``Job/checkDivergence(from:)``.
    case divergence(Divergence)

    private enum CodingKeys: String, CodingKey { case succeeded, failed, cancelled, divergence }
}
