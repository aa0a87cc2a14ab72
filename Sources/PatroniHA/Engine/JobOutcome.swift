// The result of a job, and the states that the rules derive from such results.

import PatroniClusterModel

/// Tracks a timeline that this member created by a promotion. The timeline ID alone does not show which member created
/// a timeline, because two promotions can choose the same ID.
package enum OwnTimelineState: Sendable, Hashable, Codable {
    /// A promotion has started, and the new timeline ID is not known yet.
    case promotionStarted
    case createdByOwnPromotion(Timeline)
    /// PostgreSQL was a primary before this agent started, and the agent has not read its timeline ID yet. This member
    /// counts as the timeline's creator until PostgreSQL receives WAL from another server.
    case predatesAgentWithUnknownID
    case predatesAgent(Timeline)

    private enum CodingKeys: String, CodingKey {
        case promotionStarted = "awaited", createdByOwnPromotion = "begun", predatesAgentWithUnknownID = "left",
            predatesAgent = "found"
    }
}

/// Whether this member's WAL is part of the leader's history (HA-233).
package enum Divergence: Sendable, Hashable, Codable {
    case unchecked
    case none
    /// This member has WAL that the leader never had.
    case diverged
    /// The comparison of this member's WAL with the leader's history has not succeeded yet.
    case comparisonFailed(String)
    /// pg_rewind was tried and failed.
    case rewindFailed(String)
    /// This member can neither stream nor be rewound. Either its timeline has the same ID as the leader's and another origin,
    /// which pg_rewind does not detect, or a rewind would destroy the only copy of acknowledged commits.
    case needsReinit(String)

    /// Whether a replica serves rows that the leader does not have. PostgreSQL streams only if the histories agree, but it
    /// does not detect two timelines with one ID.
    package func isConfirmed(on standby: StandbyProgress?) -> Bool {
        switch self {
        case .needsReinit: true
        case .diverged, .rewindFailed: standby?.isStreaming != true
        case .unchecked, .none, .comparisonFailed: false
        }
    }

    private enum CodingKeys: String, CodingKey {
        case unchecked, none, diverged, comparisonFailed = "unknown", rewindFailed, needsReinit = "needsCopy"
    }
}

/// The progress of this member's attempt to bootstrap the cluster.
package enum BootstrapProgress: Sendable, Hashable, Codable {
    case inactive
    case running
    /// The new database is running, but the new cluster has not been published in the DCS yet.
    case awaitingPublicationInDCS
    case failed(String)

    private enum CodingKeys: String, CodingKey {
        case inactive = "notOurs", running, awaitingPublicationInDCS = "finished", failed
    }
}

/// How a job ended.
package enum JobOutcome: Sendable, Hashable, Codable {
    case succeeded
    case failed(String)
    case cancelled
    /// The result of ``Job/checkDivergence(from:)``, or of a rewind that was refused.
    case divergenceChecked(Divergence)
    /// No candidate has all WAL, so this member remains the leader. PostgreSQL might have been stopped.
    case switchoverCancelled(String)

    private enum CodingKeys: String, CodingKey {
        case succeeded, failed, cancelled, divergenceChecked = "divergence", switchoverCancelled
    }
}
