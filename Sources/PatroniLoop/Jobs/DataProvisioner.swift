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

    func clone(
        from source: CloneSource, using method: CloneMethod = .automatic, isolation: isolated any Actor = #isolation
    )
        async throws(JobFailure)
    {
        try await upgradeFiles.switchBinariesIfUpgraded()
        switch source {
        case .backup: try await bootstrapper.clone(ClonePlan(from: nil))
        case .remote: try await bootstrapper.clone(from: try settings.requireRemoteSource())
        case .leader(let name), .replica(let name):
            try await bootstrapper.clone(
                ClonePlan(from: try cluster.requireMember(name), using: method, in: cluster.lastKnown))
        }
        await upgradeFiles.switchBinariesForNewData()
    }

    func reinitialize(
        from source: CloneSource, using method: CloneMethod, for reinit: PendingReinit?,
        isolation: isolated any Actor = #isolation
    ) async throws(JobFailure) {
        try await discardData(beforeCloningFrom: source, using: method, for: reinit)
        try await clone(from: source, using: method)
    }

    /// Deletes the data of a stopped server, and takes a base backup. The caller has verified that the data is expendable.
    func overwrite(withBaseBackupOf leader: Member, isolation: isolated any Actor = #isolation) async throws(JobFailure)
    {
        if let reason = await cloneObstacle(from: leader.name, using: .baseBackup) { throw JobFailure(reason) }
        try await bootstrapper.removeDataDirectory()
        try await clone(from: .leader(leader.name), using: .baseBackup)
    }

    /// Returns why the data must not be deleted for this clone, or nil. `method` is nil if the clone is staged elsewhere.
    func reasonToKeepData(cloningFrom source: CloneSource, using method: CloneMethod?) async -> String? {
        var obstacle: String?
        switch (source, method) {
        case (.leader(let name), let method?), (.replica(let name), let method?):
            obstacle = await cloneObstacle(from: name, using: method)
        case (.remote, _):
            guard let remote = settings.standbyCluster else { break }
            obstacle = await bootstrapper.cloneObstacle(from: remote).map { "not removing the data directory: \($0)" }
        default: break
        }
        // This check comes last, because the leader can fail during the other one.
        return await deletionCheck.reasonToKeepData(cloningFrom: source) ?? obstacle
    }

    private func cloneObstacle(from name: MemberName, using method: CloneMethod) async -> String? {
        let plan = ClonePlan(from: cluster.lastKnown?.member(name), using: method, in: cluster.lastKnown)
        return await bootstrapper.cloneObstacle(for: plan).map { "not removing the data directory: \($0)" }
    }

    /// Stops PostgreSQL and invalidates the data directory, after verifying that the clone source is available. A server
    /// that does not stop in time is killed (HA-412).
    private func discardData(
        beforeCloningFrom source: CloneSource, using method: CloneMethod, for reinit: PendingReinit?
    ) async throws(JobFailure) {
        _ = try await upgradeFiles.findUpgradedBinaries()
        await publisher.beginSyncStandbyOptOut()
        defer { publisher.endSyncStandbyOptOut() }
        if let reason = await reasonToKeepData(cloningFrom: source, using: method) { throw JobFailure(reason) }
        reinit?.accept()
        try await stopReplica()
        let leader =
            source == .remote
            ? cluster.upstream(for: .remote, settings) : Upstream(member: cluster.current?.leaderMember)
        if let reason = await lostWAL.preserveLostWAL(comparedWith: leader), reinit == nil {
            throw JobFailure(Reason.needsReinit(reason).logLine(for: config.memberName))
        }
        try await bootstrapper.invalidateDataDirectory()
    }

    func stopReplica(cleanly: Bool = false) async throws(JobFailure) {
        let wasRunning = postgres.status.hasPostmaster
        try await postmaster.stop(cleanly ? .fast : .immediate, by: cleanly ? nil : now + settings.retryTimeout)
        if wasRunning { await callbacks.didStop(as: .replica) }
    }
}
