// The port through which the agent archives WAL that PostgreSQL does not archive itself.

import PatroniSupport

/// The WAL archive, as far as a change of the leader or of the cluster's role depends on it.
package protocol WALArchiving: Sendable {
    /// Returns whether `archive_mode` is enabled and `archive_command` is set.
    func isArchiving(by deadline: Moment) async -> Bool
    /// Returns false if a WAL archive might be written by `pg_receivewal`, which gets no history file for a skipped ID.
    func canSkipTimelines(by deadline: Moment) async -> Bool
    /// Returns the application names of the physical replicas that stream from this server.
    func streamingReplicaNames(by deadline: Moment) async -> [String]
    /// Returns whether `restore_command` reports a missing file by the deadline. The result is true if there is no such command.
    func isArchiveResponsive(by deadline: Moment) async -> Bool
    /// Makes the primary complete its current WAL segment, so that the segment is archived.
    func switchWALSegment(by deadline: Moment) async
    /// Archives the partial WAL segment that contains the shutdown checkpoint (HA-407).
    func archiveShutdownSegment(by deadline: Moment) async throws(JobFailure)
}
