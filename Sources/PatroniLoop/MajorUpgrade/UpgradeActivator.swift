// Switches this member to the data directory and the binaries of a committed major upgrade.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

final class UpgradeActivator {
    private let cluster: ClusterCache
    private let lease: LeaseStatus
    private let applier: ConfigurationApplier
    private let stateFiles: StateFiles
    private let dcs: any DCSClient
    private let upgrader: any MajorUpgrading
    private let time: any TimeSource

    init(
        cluster: ClusterCache, lease: LeaseStatus, applier: ConfigurationApplier, stateFiles: StateFiles,
        dcs: any DCSClient, upgrader: any MajorUpgrading, time: any TimeSource
    ) {
        self.cluster = cluster
        self.lease = lease
        self.applier = applier
        self.stateFiles = stateFiles
        self.dcs = dcs
        self.upgrader = upgrader
        self.time = time
    }

    private var now: Moment { time.now }

    /// Moves the upgraded cluster into place and records its system identifier in the DCS. The operation is idempotent.
    func activate(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        try await upgrader.activateUpgradedCluster()
        await applier.reload()
        stateFiles.invalidate()
        guard let state = try? await dcs.readLatestCluster(by: lease.dcsRequestDeadline()),
            let identifier = state.systemIdentifier
        else {
            return
        }
        if state.initialize.systemIdentifier != identifier {
            _ = await dcs.writeInitialize(identifier, by: lease.dcsRequestDeadline())
        }
        // Clear the timeline history in the DCS if the upgrade restarted the timeline numbering. Earlier releases of
        // patroni-swift did that, and their plans have no `oldTimeline`.
        if let plan = state.upgrade, plan.step == .activateNewDatabase, plan.oldTimeline == nil,
            let history = state.history,
            !history.rows.isEmpty
        {
            _ = await dcs.writeHistory(TimelineHistory(rows: []), over: history, by: lease.dcsRequestDeadline())
        }
    }

    /// Returns the directory with the binaries of the cluster's new version, or nil if the binaries in use are suitable. Throws
    /// if the required binaries are not installed.
    func findUpgradedBinaries() async throws(JobFailure) -> FilePath? {
        guard let state = cluster.current, let plan = state.upgrade, plan.hasReplacedOldDatabase,
            state.systemIdentifier == plan.newSystemIdentifier
        else { return nil }
        return try await upgrader.findBinaries(plan.request, by: now + .seconds(20))
    }

    /// Switches to the new version's binaries if the cluster has been upgraded. Call this method before a clone,
    /// because the old version's binaries cannot clone the upgraded cluster.
    func switchBinariesIfUpgraded(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        guard let directory = try await findUpgradedBinaries() else { return }
        try await upgrader.useBinaries(in: directory)
        await applier.reload()
    }
}
