// Makes the data of a committed restore or major upgrade this member's data directory.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts

final class DataActivator<Plan: ReplacementPlan> {
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let plans: ReplacementPlanClient<Plan>
    private let applier: ConfigurationApplier
    private let stateFiles: StateFiles
    private let syncReplication: SyncReplicationManager
    private let deletionCheck: DataDeletionCheck
    private let upgradeFiles: UpgradeFiles
    private let provisioner: DataProvisioner
    private let links: ReplicaLinkCoordinator
    private let replacer: any DataReplacing<Plan>

    init(
        cluster: ClusterCache, postgres: PostgresStateCache, plans: ReplacementPlanClient<Plan>,
        applier: ConfigurationApplier, stateFiles: StateFiles, syncReplication: SyncReplicationManager,
        deletionCheck: DataDeletionCheck, upgradeFiles: UpgradeFiles, provisioner: DataProvisioner,
        links: ReplicaLinkCoordinator, replacer: any DataReplacing<Plan>
    ) {
        (self.cluster, self.postgres, self.plans, self.applier) = (cluster, postgres, plans, applier)
        (self.stateFiles, self.syncReplication, self.deletionCheck) = (stateFiles, syncReplication, deletionCheck)
        (self.upgradeFiles, self.provisioner, self.links, self.replacer) = (upgradeFiles, provisioner, links, replacer)
    }

    var hasReplacedData: Bool { plans.hasReplaced(postgres.latest.directory, in: cluster.lastKnown) }

    /// Moves the staged data into place. PostgreSQL must be stopped.
    func activate(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        try await replacer.activateStagedData()
        stateFiles.invalidate()
        // The reload switches to the binaries of the new version.
        if Plan.kind == .upgrade { await applier.reload() } else { await applier.reloadForNewData() }
        guard let state = try? await plans.readCluster() else { return }
        await plans.publishActivation(in: state)
        // The listed standbys have the previous data, so commits must not wait for them. If this write fails, they
        // are removed later like any standby that is not connected.
        if plans.isLeader(in: state), let me = state.leaderName, !state.sync.isEmpty {
            _ = await syncReplication.writeSyncKey(SyncState(leader: me, standbys: []), ifVersion: state.sync.version)
        }
    }

    /// Replaces this replica's previous data with a base backup of the leader, unless it can link its files into an
    /// upgraded cluster. The previous data is kept until the backup is complete.
    ///
    /// If there is no room for both, it is deleted only if it is redundant or an operator has requested the rebuild.
    func rebuildReplica(for reinit: PendingReinit?, isolation: isolated any Actor = #isolation) async throws(JobFailure)
    {
        var (state, plan, leader) = try await verifiedSource()
        reinit?.accept()
        let allowsDeletion = reinit != nil
        if !allowsDeletion, let upgrade = plan as? MajorUpgrade {
            if try await links.stageLinkedData(for: upgrade) { return try await activate() }
            // The attempt can take minutes, in which the cluster might have failed over.
            if upgrade.linking != nil { (state, plan, leader) = try await verifiedSource() }
        }
        var deletion: OldDataDeletion = allowsDeletion ? .requestedByOperator : .forbidden
        if !allowsDeletion, await upgradeFiles.isUpgradedReplicaRunning(in: state) { deletion = .allowedIfRedundant }
        try await provisioner.stopReplica()
        if try await replacer.stageBaseBackup(of: leader, plan, deletion: deletion) { return try await activate() }
        try await provisioner.overwrite(withBaseBackupOf: leader)
    }

    private func verifiedSource(isolation: isolated any Actor = #isolation) async throws(JobFailure) -> (
        Cluster, Plan, leader: Member
    ) {
        guard let state = cluster.current, let plan = Plan.current(in: state), plan.allowsCloning,
            let leader = state.leaderMember
        else { throw JobFailure("no primary is running the new data") }
        if let reason = await deletionCheck.reasonToKeepData(cloningFrom: .leader(leader.name)) {
            throw JobFailure(reason)
        }
        return (state, plan, leader)
    }
}
