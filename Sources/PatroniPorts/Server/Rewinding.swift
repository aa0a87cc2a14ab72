// The port through which the agent detects and repairs a diverged timeline.

import PatroniClusterModel
import PatroniHA

/// Compares the local WAL with an upstream's history, and rewinds the data directory.
package protocol Rewinding: Sendable {
    /// Determines whether the local WAL has diverged from the leader's history.
    func divergence(from leader: Member) async -> Divergence
    /// Determines whether the local WAL has diverged from the primary that this standby cluster follows (HA-229).
    func divergence(from remote: StandbyClusterSource) async -> Divergence
    /// Runs `pg_rewind` on the stopped server with the leader as its source.
    func rewind(from leader: Member) async -> RewindOutcome
    /// Runs `pg_rewind` on the stopped server with the primary that this standby cluster follows as its source (HA-229).
    func rewind(from remote: StandbyClusterSource) async -> RewindOutcome
}
