// The files that remain to be changed after a major upgrade: the binaries, the copy of the old data and the bundle.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

final class UpgradeFiles {
    private var replicaProgress = UpgradedReplicaTracker()
    private var lastSeenPlan: MajorUpgrade?
    private var deletedBundle: UpgradeBundle?

    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let applier: ConfigurationApplier
    private let upgrader: any MajorUpgrading
    private let postmaster: any PostmasterControl
    private let monitor: any ServerMonitoring
    private let time: any TimeSource

    init(
        cluster: ClusterCache, postgres: PostgresStateCache, applier: ConfigurationApplier,
        upgrader: any MajorUpgrading, postmaster: any PostmasterControl, monitor: any ServerMonitoring,
        time: any TimeSource
    ) {
        (self.cluster, self.postgres, self.applier) = (cluster, postgres, applier)
        (self.upgrader, self.postmaster, self.monitor, self.time) = (upgrader, postmaster, monitor, time)
    }

    /// Returns the directory with the binaries of the cluster's new version, or nil if the binaries in use are suitable.
    /// Throws if the required binaries are not installed.
    func findUpgradedBinaries() async throws(JobFailure) -> FilePath? {
        guard let plan = cluster.current.flatMap(MajorUpgrade.current), plan.isCommitted else { return nil }
        return try await upgrader.findBinaries(plan.request, by: time.now + .seconds(20))
    }

    /// Call this method before a clone, because the old version's binaries cannot clone the upgraded cluster.
    func switchBinariesIfUpgraded(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        guard let directory = try await findUpgradedBinaries() else { return }
        try await upgrader.useBinaries(in: directory)
        await applier.reload()
    }

    /// Call this method after a clone or a bootstrap, because the new data can have any version.
    func switchBinariesForNewData(isolation: isolated any Actor = #isolation) async { await applier.reloadForNewData() }

    /// Whether a replica has caught up with the upgraded cluster. The replica is contacted, because its member key
    /// remains in the DCS for a while after it has failed.
    func isUpgradedReplicaRunning(in state: Cluster) async -> Bool {
        for replica in replicaProgress.caughtUpReplicas(in: state)
        where await monitor.isReachable(replica, by: time.now + Timeouts.query) {
            return true
        }
        return false
    }

    /// It is called at the end of every cycle.
    func startDueWorkInBackground() {
        guard let server = postgres.status.running, let state = cluster.current, let plan = state.upgrade else {
            return
        }
        if postgres.latest.hasPreUpgradeDataCopy, !replicaProgress.caughtUpReplicas(in: state).isEmpty {
            Task { [upgrader] in await upgrader.deletePreUpgradeData() }
        }
        if plan.isUncommitted, plan.linking != nil, !server.isPrimary, exchange(&lastSeenPlan, with: plan) != plan {
            Task { [upgrader, postmaster] in
                await upgrader.linker.report(method: nil, isTentative: false)
                // A replica flushes its buffers during pg_upgrade, so that its shutdown does not extend the downtime.
                if plan.step == .runPgUpgrade { try? await postmaster.checkpoint(by: .distantFuture) }
            }
        }
        if let linking = plan.linking, let bundle = linking.bundle, bundle != deletedBundle,
            linking.members.allSatisfy({ state.member($0)?.hasTimeline(after: plan) == true })
        {
            deletedBundle = bundle
            Task { [upgrader] in await upgrader.linker.deleteBundle() }
        }
    }
}
