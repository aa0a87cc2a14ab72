// The port through which the agent upgrades PostgreSQL to a new major version.

import PatroniClusterModel
import PatroniSupport
import SystemPackage

/// The steps of a major upgrade on one member. The old cluster stays usable until ``activateUpgradedCluster()``.
package protocol MajorUpgrading: Sendable {
    /// Rehearses the upgrade. The rehearsal leaves no files behind and does not affect clients.
    func checkUpgrade(_ request: UpgradeRequest, by deadline: Moment) async -> UpgradeReport

    /// Rehearses the upgrade and creates the empty new cluster on a timeline after `lastTimeline`. Clients are not affected.
    func prepareUpgrade(
        _ request: UpgradeRequest, lastTimeline: Timeline?, by deadline: Moment
    ) async throws(JobFailure)
    /// Runs `pg_upgrade` from the stopped old cluster into the prepared new one.
    func runPgUpgrade(by deadline: Moment) async throws(JobFailure) -> PgUpgradeResult
    /// Replaces the data directory with the new cluster. The method is idempotent. The caller must reload the configuration
    /// afterwards.
    func activateUpgradedCluster() async throws(JobFailure)
    /// Removes the new cluster and makes the old one startable again.
    func rollBackUpgrade() async throws(JobFailure)
    /// Rolls back an upgrade that was left incomplete because the agent was killed. A fully converted cluster is kept,
    /// because the plan in the DCS determines whether it is activated or removed. Call this method before PostgreSQL is
    /// first observed.
    func recoverInterruptedUpgrade() async
    /// Collects planner statistics in the upgraded cluster.
    func analyze(by deadline: Moment) async throws(JobFailure)

    /// Returns the directory of the new version's binaries, or nil if the binaries in use are recent enough.
    func findBinaries(_ request: UpgradeRequest, by deadline: Moment) async throws(JobFailure) -> FilePath?
    /// Records that this member uses the binaries in `directory`. The caller must reload the configuration afterwards.
    func useBinaries(in directory: FilePath) async throws(JobFailure)
    /// Takes a base backup of the upgraded leader into a directory next to the stopped old cluster.
    func cloneUpgradedCluster(
        from leader: Member, _ plan: MajorUpgrade, deletion: OldDataDeletion
    ) async throws(JobFailure) -> UpgradedCloneResult
    /// Deletes this replica's pre-upgrade data. The caller must first verify that the upgraded cluster has an
    /// up-to-date replica.
    func deletePreUpgradeData() async
}

/// Whether a member can delete the old cluster before it has a copy of the new one.
package enum OldDataDeletion: Sendable, Hashable {
    case forbidden
    /// Deletion is allowed if the clone requires it and the old data contains nothing unique to this member. Another
    /// replica already has the upgraded cluster.
    case allowedIfRedundant
    /// An operator has requested the reinitialization.
    case requestedByOperator
}

/// The result of cloning the upgraded cluster on a replica.
package enum UpgradedCloneResult: Sendable, Hashable {
    /// The copy is complete and waits for ``MajorUpgrading/activateUpgradedCluster()``.
    case staged
    /// The data directory cannot be swapped with a staged copy, so the caller has to empty it before cloning. Deleting
    /// the old data is allowed.
    case needsEmptyDirectory
}
