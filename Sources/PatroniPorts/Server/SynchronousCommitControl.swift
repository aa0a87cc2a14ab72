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
    /// - Throws: If the server is running, and the value was not written by `deadline` or commits could not be verified to
    ///   wait for the standbys in `names`. The value might still take effect.
    func setSynchronousNames(_ names: SynchronousStandbyNamesSource, by deadline: Moment) async throws(JobFailure)
}
