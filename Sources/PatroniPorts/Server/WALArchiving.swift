// The port through which the agent archives WAL that PostgreSQL does not archive itself.

import PatroniSupport

/// Completes the WAL archive when a cluster changes between primary and standby cluster.
package protocol WALArchiving: Sendable {
    /// Returns whether `archive_mode` is enabled and `archive_command` is set.
    func isArchiving(by deadline: Moment) async -> Bool
    /// Returns whether the WAL archive is known to receive the history files of skipped timeline IDs. That requires an
    /// `archive_command` that stores files, and no client such as `pg_receivewal`.
    func canArchiveSkippedTimelines(by deadline: Moment) async -> Bool
    /// Archives the partial WAL segment that contains the shutdown checkpoint (HA-407).
    func archiveShutdownSegment(by deadline: Moment) async throws(JobFailure)
}
