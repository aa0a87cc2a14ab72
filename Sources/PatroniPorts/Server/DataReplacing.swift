// The port through which the agent replaces this member's data in a restore or a major upgrade.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport
import SystemPackage

/// The steps of a replacement on one member. New data is *staged* next to the data directory, which stays intact until
/// ``activateStagedData()``.
package protocol DataReplacing<Plan>: Sendable {
    associatedtype Plan: ReplacementPlan

    /// Checks whether this member is ready for `plan`. The check leaves no files behind and does not affect clients.
    func check(_ plan: Plan, asLeader: Bool, _ backup: MemberBackupSettings) async -> PrecheckReport

    /// Stages the new data on `timeline` or a later timeline, while the primary keeps running.
    func stage(
        _ plan: Plan, timeline: Timeline, _ backup: MemberBackupSettings, progress: @escaping @Sendable (String) -> Void
    ) async throws(JobFailure) -> (timeline: Timeline, summary: String?)
    /// Does the last work that requires the running primary.
    func prepareStop() async throws(JobFailure)
    /// Completes the staged data from the cleanly stopped primary, and returns the plan that commits it.
    func convert(_ plan: Plan) async throws(JobFailure) -> Plan
    /// Does the remaining work on the new primary, and returns the plan with any advice for the operator.
    func complete(_ plan: Plan) async -> Plan

    /// Stages a base backup of the leader of a committed plan. PostgreSQL must be stopped. Returns false if the data
    /// directory has to be deleted first and `deletion` allows that, or if it contains nothing worth keeping.
    func stageBaseBackup(of leader: Member, _ plan: Plan, deletion: OldDataDeletion) async throws(JobFailure) -> Bool

    func stagingState() async -> StagingState
    /// Makes the staged data the data directory, or completes an interrupted activation. PostgreSQL must be stopped.
    func activateStagedData() async throws(JobFailure)
    /// Removes the staged data, and makes the data directory usable again.
    func discardStagedData() async throws(JobFailure)
    /// Cleans up as far as that is possible without the plan. Call this method before PostgreSQL is first observed.
    func recoverAfterAgentExit() async
}

/// Whether a member can delete its replaced data before it has a copy of the new data.
package enum OldDataDeletion: Sendable, Hashable {
    case forbidden
    /// Another replica already has the upgraded cluster, so data that contains nothing unique can be deleted.
    case allowedIfRedundant
    /// An operator has requested the reinitialization.
    case requestedByOperator
}

/// The caller must reload the configuration after ``activateStagedData()`` and ``useBinaries(in:)``.
package protocol MajorUpgrading: DataReplacing where Plan == MajorUpgrade {
    /// Returns the directory of the new version's binaries, or nil if the binaries in use are recent enough.
    func findBinaries(_ request: UpgradeRequest, by deadline: Moment) async throws(JobFailure) -> FilePath?
    func useBinaries(in directory: FilePath) async throws(JobFailure)
    /// The caller must first verify that the upgraded cluster has an up-to-date replica.
    func deletePreUpgradeData() async

    var linker: any ReplicaLinking { get }
    /// Stages the upgraded cluster from the leader's bundle and this replica's own table files. PostgreSQL must be stopped.
    /// The old data is intact until the activation, and unusable afterwards.
    func stageLinkedData(of leader: Member, _ plan: MajorUpgrade, _ bundle: UpgradeBundle) async throws(JobFailure)
}

/// The steps around ``MajorUpgrading/stageLinkedData(of:_:_:)``. Each error is a reason to take a base backup instead.
package protocol ReplicaLinking: Sendable {
    /// Returns why this member could not link its files, or nil. `leader` is nil on the leader itself.
    func obstacle(following leader: Member?) async -> String?
    /// Waits until a running replica has replayed the old primary's shutdown checkpoint, as long as it makes progress.
    func replay(to bundle: UpgradeBundle) async throws(JobFailure)
    /// Throws unless the stopped replica's files are those of the old primary's shutdown checkpoint.
    func verifyStoppedReplica(for bundle: UpgradeBundle) async throws(JobFailure)
    /// Sets ``ServerDiagnosticConditions/rebuildMethod``.
    func report(method: String?, isTentative: Bool) async
    func deleteBundle() async
}

/// A restore keeps the previous data for an undo. Only ``deletePreviousData()`` deletes it.
package protocol ClusterRestoring: DataReplacing where Plan == ClusterRestore {

    func listPreviousData() async -> PrecheckReport
    func deletePreviousData() async -> PrecheckReport
}
