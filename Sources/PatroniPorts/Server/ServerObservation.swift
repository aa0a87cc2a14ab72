// The state of the local PostgreSQL server in one HA cycle.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

/// The result of one observation of the server and its data directory.
package struct ServerObservation: Sendable {
    package var directory: DataDirectoryState
    package var status: ServerStatus
    /// The LSN of each replication slot on this server. The leader publishes these LSNs in the status key.
    package var slotLSNs: [String: LSN]
    /// The logical slots that this replica has yet to copy from the primary.
    package var logicalSlotsToCopy: [String]
    /// The reason why each desired slot is missing or unusable, keyed by slot name.
    package var slotProblems: [String: SlotProblem] = [:]
    /// See ``Member/slotsWithoutPosition``.
    package var slotsWithoutPosition: [String] = []
    /// The `old_value` and `new_value` of each parameter whose change requires a restart (CFG-277).
    package var parametersPendingRestart: JSONObject
    /// The point at which the running server's timeline began. It is nil on timeline 1 and if the history file is unreadable.
    package var timelineOrigin: TimelineHistory.Row?
    /// The address of the running server, or nil if it equals the configured address. The two differ after the
    /// configured address has changed, until PostgreSQL is restarted.
    package var connectAddress: Endpoint?
    /// The identifier of an upgraded cluster that has not replaced the data directory yet. After a crash of the agent, the
    /// upgrade plan in the DCS determines whether that cluster is activated or removed.
    package var stagedUpgradedClusterID: SystemIdentifier?
    /// Whether a copy of the cluster from before a major upgrade has yet to be deleted.
    package var hasPreUpgradeDataCopy = false
    /// Whether the postmaster has received a promotion request but is not a primary yet. The request might have come
    /// from a previous agent process.
    package var hasPromotionRequest = false
    /// Whether the postmaster was suspended by this agent or by the previous agent process.
    package var isSuspended = false
    /// Whether the data directory was cloned or restored, and ``Bootstrapping/confirmClone(by:)`` has not been called since.
    package var isUnconfirmedClone = false
    package var timelineContinuation: TimelineContinuation?
    package var backupReplay: BackupReplayStatus?
    package var diagnosticConditions = ServerDiagnosticConditions()

    package init(
        directory: DataDirectoryState, status: ServerStatus, slotLSNs: [String: LSN] = [:],
        logicalSlotsToCopy: [String] = [],
        parametersPendingRestart: JSONObject = JSONObject(), timelineOrigin: TimelineHistory.Row? = nil,
        connectAddress: Endpoint? = nil, stagedUpgradedClusterID: SystemIdentifier? = nil
    ) {
        self.connectAddress = connectAddress
        self.stagedUpgradedClusterID = stagedUpgradedClusterID
        self.directory = directory
        self.status = status
        self.timelineOrigin = timelineOrigin
        self.slotLSNs = slotLSNs
        self.logicalSlotsToCopy = logicalSlotsToCopy
        self.parametersPendingRestart = parametersPendingRestart
    }

    /// Whether the server is a primary, or is unresponsive and was a primary according to `pg_control`.
    package var mayBeWritable: Bool {
        guard case .unresponsive = status, case .initialized(let control) = directory else { return status.isPrimary }
        return control.state.wasPrimary
    }

    /// Whether the server has been promoted and has not completed a checkpoint since.
    package var needsCheckpointAfterPromotion: Bool {
        guard case .initialized(let control) = directory, let running = status.running, running.isPrimary,
            let timeline = running.timeline, let checkpointed = control.timeline
        else { return false }
        return checkpointed < timeline
    }
}

/// A replica that was restored from a backup, and accepts no clients until it has replayed the WAL up to the start of its rebuild.
package struct BackupReplayStatus: Sendable, Hashable {
    /// The leader's LSN at the start of the rebuild.
    package var target: LSN
    /// Why the replica cannot reach the target.
    package var failure: String?
    /// Whether the server has reached the target, and only has to be restarted on its configured port.
    package var needsRestart = false

    package init(target: LSN, failure: String? = nil) { (self.target, self.failure) = (target, failure) }
}
