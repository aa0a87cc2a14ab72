// The port through which the agent creates and removes the data directory.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Creates the data directory, either for a new cluster or as a replica.
package protocol Bootstrapping: Sendable {
    /// Initializes a new cluster and leaves its server running as the primary.
    func bootstrap(_ settings: BootstrapSettings) async throws(JobFailure)
    /// Moves the files of a failed bootstrap aside. The files are never deleted (HA-055).
    func setAsideFailedBootstrap() async
    func clone(_ plan: ClonePlan) async throws(JobFailure)
    /// Returns why ``clone(_:)`` could not begin once this member's data is deleted, or nil if no reason is known.
    func cloneObstacle(for plan: ClonePlan) async -> String?
    /// Returns why a clone of a standby cluster's source cannot replace the local data, or nil.
    func cloneObstacle(from remote: StandbyClusterSource) async -> String?
    /// Creates a replica of the primary that this standby cluster follows (HA-057).
    func clone(from remote: StandbyClusterSource) async throws(JobFailure)
    /// Clears ``ServerObservation/isUnconfirmedClone``. Returns false if that could not be saved.
    func confirmClone(by deadline: Moment) async -> Bool
    /// Returns whether a configured replica creation method works from a backup alone (HA-065).
    func canCloneWithoutLeader() async -> Bool
    /// Deletes the data directory of the stopped server.
    func removeDataDirectory() async throws(JobFailure)
    /// Makes the data directory of the stopped server count as empty. The next clone reuses or deletes its files.
    func invalidateDataDirectory() async throws(JobFailure)
}
