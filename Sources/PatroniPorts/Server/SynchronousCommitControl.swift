// The port through which the agent controls synchronous replication.

import PatroniConfiguration
import PatroniHA
import PatroniSupport

/// Reads and sets the synchronous standbys of the local server.
package protocol SynchronousCommitControl: Sendable {
    /// Returns the state of synchronous replication, or nil if the server is a replica or does not respond.
    func synchronousStatus(by deadline: Moment) async -> SynchronousStatus?
    /// Sets `synchronous_standby_names`.
    ///
    /// - Throws: If the server is running, `names` is not empty, and commits could not be verified to wait for a standby.
    func setSynchronousNames(_ names: SynchronousStandbyNamesSource, by deadline: Moment) async throws(JobFailure)
}
