// The jobs that fill the data directory: bootstrap, clone and reinitialization.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class DataProvisioner {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let deletionCheck: DataDeletionCheck
    private let publisher: StatusPublisher
    private let upgradeActivator: UpgradeActivator
    private let upgradeCleanup: UpgradeCleanup
    private let postmaster: any PostmasterControl
    private let bootstrapper: any Bootstrapping
    private let lostWAL: any LostWALKeeping
    private let upgrader: any MajorUpgrading
    private let monitor: any ServerMonitoring
    private let callbacks: any RoleCallbacks
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache,
        deletionCheck: DataDeletionCheck, publisher: StatusPublisher, upgradeActivator: UpgradeActivator,
        upgradeCleanup: UpgradeCleanup, postmaster: any PostmasterControl, bootstrapper: any Bootstrapping,
        lostWAL: any LostWALKeeping, upgrader: any MajorUpgrading, monitor: any ServerMonitoring,
        callbacks: any RoleCallbacks, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.deletionCheck = deletionCheck
        self.publisher = publisher
        self.upgradeActivator = upgradeActivator
        self.upgradeCleanup = upgradeCleanup
        self.postmaster = postmaster
        self.bootstrapper = bootstrapper
        self.lostWAL = lostWAL
        self.upgrader = upgrader
        self.monitor = monitor
        self.callbacks = callbacks
        self.time = time
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    func bootstrap() async throws(JobFailure) {
        guard let section = config.local.bootstrap else {
            throw JobFailure("the local configuration has no \"bootstrap\" section")
        }
        try await bootstrapper.bootstrap(section)
    }

    func bootstrapStandbyLeader() async throws(JobFailure) {
        let remote = try settings.requireRemoteSource()
        try await bootstrapper.clone(from: remote)
        try await postmaster.start(.standby(.remote(remote)), timeout: config.local.postgres.startTimeout)
    }

    func clone(from source: CloneSource, isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        try await upgradeActivator.switchBinariesIfUpgraded()
        switch source {
        case .backup: try await bootstrapper.clone(from: nil)
        case .remote: try await bootstrapper.clone(from: try settings.requireRemoteSource())
        case .leader(let name), .replica(let name):
            let member = try cluster.requireMember(name)
            try await bootstrapper.clone(from: member)
        }
    }

    /// Replaces the data by using the configured replica creation methods.
    func reinitialize(from source: CloneSource, isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        try await deleteData(beforeCloningFrom: source)
        try await clone(from: source)
    }

    /// Replaces the data with a base backup of the leader.
    func reinitialize(fromLeader name: MemberName, isolation: isolated any Actor = #isolation) async throws(JobFailure)
    {
        let leader = try cluster.requireMember(name)
        try await deleteData(beforeCloningFrom: .leader(leader.name))
        try await upgradeActivator.switchBinariesIfUpgraded()
        try await bootstrapper.cloneByBaseBackup(of: leader)
    }

    /// Stops PostgreSQL and deletes the data directory, after verifying that the clone source is available. A server
    /// that does not stop in time is killed (HA-412).
    private func deleteData(beforeCloningFrom source: CloneSource) async throws(JobFailure) {
        _ = try await upgradeActivator.findUpgradedBinaries()
        await publisher.beginSyncStandbyOptOut()
        defer { publisher.endSyncStandbyOptOut() }
        if let reason = await deletionCheck.reasonNotToReinitialize(from: source) { throw JobFailure(reason) }
        try await stopReplica()
        let leader =
            source == .remote
            ? cluster.upstream(for: .remote, settings) : Upstream(member: cluster.current?.leaderMember)
        await lostWAL.preserveLostWAL(comparedWith: leader)
        try await bootstrapper.removeDataDirectory()
    }

    private func stopReplica() async throws(JobFailure) {
        let wasRunning = postgres.status.hasPostmaster
        try await postmaster.stop(.immediate, by: now + settings.retryTimeout)
        if wasRunning { await callbacks.didStop(as: .replica) }
    }

    // MARK: After a major upgrade

    /// Whether the data directory contains the cluster from before a major upgrade.
    var hasPreUpgradeData: Bool {
        guard let plan = cluster.lastWithLeader?.upgrade, case .initialized(let control) = postgres.latest.directory
        else {
            return false
        }
        return plan.memberTask(systemIdentifier: control.systemIdentifier, isLeader: false) == .reinitialize
    }

    /// Replaces this member's pre-upgrade data with a clone of the upgraded cluster. The old data is normally kept
    /// until the clone is complete. If it has to be deleted first, either `allowsDeletion` must be true or the upgraded
    /// cluster must have an up-to-date replica.
    func replacePreUpgradeData(allowsDeletion: Bool, isolation: isolated any Actor = #isolation)
        async throws(JobFailure)
    {
        guard let state = cluster.current, let plan = state.upgrade, let leader = state.leaderMember else {
            throw JobFailure("the cluster has no leader")
        }
        if let reason = await deletionCheck.reasonToKeepData(cloningFrom: .leader(leader.name)) {
            throw JobFailure(reason)
        }
        var deletion: OldDataDeletion = allowsDeletion ? .requestedByOperator : .forbidden
        for replica in upgradeCleanup.upToDateReplicas(in: state) where deletion == .forbidden {
            // Contact the replica, because its member key remains in the DCS for a while after it has failed.
            if await monitor.isReachable(replica, by: now + Timeouts.query) { deletion = .allowedIfRedundant }
        }
        try await stopReplica()
        switch try await upgrader.cloneUpgradedCluster(from: leader, plan, deletion: deletion) {
        case .staged: try await upgradeActivator.activate()
        case .needsEmptyDirectory:
            try await bootstrapper.removeDataDirectory()
            try await upgradeActivator.switchBinariesIfUpgraded()
            try await bootstrapper.cloneByBaseBackup(of: leader)
        }
    }
}
