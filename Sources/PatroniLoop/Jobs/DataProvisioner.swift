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
    private let upgradeFiles: UpgradeFiles
    private let postmaster: any PostmasterControl
    private let bootstrapper: any Bootstrapping
    private let lostWAL: any LostWALKeeping
    private let callbacks: any RoleCallbacks
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache,
        deletionCheck: DataDeletionCheck, publisher: StatusPublisher, upgradeFiles: UpgradeFiles,
        postmaster: any PostmasterControl, bootstrapper: any Bootstrapping,
        lostWAL: any LostWALKeeping,
        callbacks: any RoleCallbacks, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.deletionCheck = deletionCheck
        self.publisher = publisher
        self.upgradeFiles = upgradeFiles
        self.postmaster = postmaster
        self.bootstrapper = bootstrapper
        self.lostWAL = lostWAL
        self.callbacks = callbacks
        self.time = time
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    func bootstrap(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        guard let section = config.local.bootstrap else {
            throw JobFailure("the local configuration has no \"bootstrap\" section")
        }
        try await bootstrapper.bootstrap(section)
        await upgradeFiles.switchBinariesForNewData()
    }

    func bootstrapStandbyLeader(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        let remote = try settings.requireRemoteSource()
        try await bootstrapper.clone(from: remote)
        await upgradeFiles.switchBinariesForNewData()
        try await postmaster.start(.standby(.remote(remote)), timeout: config.local.postgres.startTimeout)
    }

    func clone(from source: CloneSource, isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        try await upgradeFiles.switchBinariesIfUpgraded()
        switch source {
        case .backup: try await bootstrapper.clone(from: nil)
        case .remote: try await bootstrapper.clone(from: try settings.requireRemoteSource())
        case .leader(let name), .replica(let name):
            let member = try cluster.requireMember(name)
            try await bootstrapper.clone(from: member)
        }
        await upgradeFiles.switchBinariesForNewData()
    }

    /// Replaces the data by using the configured replica creation methods.
    func reinitialize(from source: CloneSource, isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        try await discardData(beforeCloningFrom: source)
        try await clone(from: source)
    }

    /// Replaces the data with a base backup of the leader.
    func reinitialize(fromLeader name: MemberName, isolation: isolated any Actor = #isolation) async throws(JobFailure)
    {
        let leader = try cluster.requireMember(name)
        try await discardData(beforeCloningFrom: .leader(leader.name))
        try await upgradeFiles.switchBinariesIfUpgraded()
        try await bootstrapper.cloneByBaseBackup(of: leader)
        await upgradeFiles.switchBinariesForNewData()
    }

    /// Deletes the data of a stopped server, and takes a base backup. The caller has verified that the data is expendable.
    func overwrite(withBaseBackupOf leader: Member, isolation: isolated any Actor = #isolation) async throws(JobFailure)
    {
        try await bootstrapper.removeDataDirectory()
        try await upgradeFiles.switchBinariesIfUpgraded()
        try await bootstrapper.cloneByBaseBackup(of: leader)
        await upgradeFiles.switchBinariesForNewData()
    }

    /// Stops PostgreSQL and invalidates the data directory, after verifying that the clone source is available. A server
    /// that does not stop in time is killed (HA-412).
    private func discardData(beforeCloningFrom source: CloneSource) async throws(JobFailure) {
        _ = try await upgradeFiles.findUpgradedBinaries()
        await publisher.beginSyncStandbyOptOut()
        defer { publisher.endSyncStandbyOptOut() }
        if let reason = await deletionCheck.reasonNotToReinitialize(from: source) { throw JobFailure(reason) }
        try await stopReplica()
        let leader =
            source == .remote
            ? cluster.upstream(for: .remote, settings) : Upstream(member: cluster.current?.leaderMember)
        await lostWAL.preserveLostWAL(comparedWith: leader)
        try await bootstrapper.invalidateDataDirectory()
    }

    func stopReplica() async throws(JobFailure) {
        let wasRunning = postgres.status.hasPostmaster
        try await postmaster.stop(.immediate, by: now + settings.retryTimeout)
        if wasRunning { await callbacks.didStop(as: .replica) }
    }
}
