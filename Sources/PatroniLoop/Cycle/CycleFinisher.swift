// The last phase of an HA cycle, which publishes the result and starts routine maintenance.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class CycleFinisher {
    /// How long one cycle waits for synchronous standbys to catch up.
    private static let syncStandbyCatchUpTimeout: Duration = .seconds(2)

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let heartbeats: HeartbeatService
    private let board: StatusBoard
    private let publisher: StatusPublisher
    private let checkpointer: Checkpointer
    private let slotMaintenance: SlotMaintenance
    private let upgradeFiles: UpgradeFiles
    private let upgrades: ReplacementSupervisor<MajorUpgrade>
    private let restores: ReplacementSupervisor<ClusterRestore>
    private let claims: OperationClaimKeeper
    private let rollbackHandler: DCSRollbackHandler
    private let citusCoordinator: CitusCoordinator
    private let walReceiver: WALReceiverMonitor
    private let cascade: CascadeMonitor
    private let reboot: RebootVerifier
    private let observations: ObservationBuilder
    private let notifications: NotificationService
    private let stateFiles: StateFiles
    private let syncReplication: SyncReplicationManager
    private let applier: ConfigurationApplier
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        jobs: JobStatus, lease: LeaseStatus, leaseKeeper: LeaseKeeper, heartbeats: HeartbeatService, board: StatusBoard,
        publisher: StatusPublisher, checkpointer: Checkpointer, slotMaintenance: SlotMaintenance,
        upgradeFiles: UpgradeFiles, upgrades: ReplacementSupervisor<MajorUpgrade>,
        restores: ReplacementSupervisor<ClusterRestore>, claims: OperationClaimKeeper,
        rollbackHandler: DCSRollbackHandler, citusCoordinator: CitusCoordinator,
        walReceiver: WALReceiverMonitor, cascade: CascadeMonitor, reboot: RebootVerifier,
        observations: ObservationBuilder, notifications: NotificationService, stateFiles: StateFiles,
        syncReplication: SyncReplicationManager, applier: ConfigurationApplier, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.jobs = jobs
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.heartbeats = heartbeats
        self.board = board
        self.publisher = publisher
        self.checkpointer = checkpointer
        self.slotMaintenance = slotMaintenance
        self.upgradeFiles = upgradeFiles
        self.upgrades = upgrades
        self.restores = restores
        self.claims = claims
        self.rollbackHandler = rollbackHandler
        self.citusCoordinator = citusCoordinator
        self.walReceiver = walReceiver
        self.cascade = cascade
        self.reboot = reboot
        self.observations = observations
        self.notifications = notifications
        self.stateFiles = stateFiles
        self.syncReplication = syncReplication
        self.applier = applier
        self.time = time
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Publishes the member's state and starts maintenance, after the rules have no more actions for this cycle.
    /// Returns the delay until the next cycle, or nil if `loop_wait` suffices.
    func finish(_ cycle: DecisionCycle, isolation: isolated any Actor = #isolation) async -> Duration? {
        let hasLeaderRole = postgres.status.isPrimary || settings.isStandbyCluster && ruleState.role == .standbyLeader
        if hasLeaderRole, jobs.isIdle { leaseKeeper.record(.leadershipEstablished) }
        heartbeats.startIfNeeded()
        heartbeats.updateSuccessors()
        board.publishSnapshot()
        let isAwaitingStandby = syncReplication.isAwaitingFirstStandby
        if !isAwaitingStandby { checkpointer.checkpointIfPromoted() }
        // Publish only if the DCS has responded in this cycle. There is no time to wait for a second DCS timeout
        // (HA-043).
        if cluster.current != nil, cycle.facts.failsafeResponses == nil { await publisher.publishToDCS() }
        if cluster.current != nil { reboot.startIfNeeded() }
        slotMaintenance.reconcile()
        upgradeFiles.startDueWorkInBackground()
        rollbackHandler.rewritePlansInBackground()
        upgrades.startDueWorkInBackground()
        restores.startDueWorkInBackground()
        claims.reconcileInBackground()
        citusCoordinator.reconcileNodes()
        walReceiver.wakeIfStalled()
        walReceiver.unblockReplayIfNeeded(postgres.status)
        cascade.startIfNeeded()
        walReceiver.diagnoseIfStalled(upstream: observations.desiredUpstream())
        notifications.sendNotifications()
        await applier.applyRole()
        await applier.applyMemberHosts()
        await stateFiles.save()
        // Only a cycle renews the lock. If this one is slow, the step below could use up the rest of the lease.
        if case .held? = cycle.facts.lockRenewal, now - cycle.observation.now >= settings.loopWait, lease.isValid {
            guard case .held = await leaseKeeper.request(.renew(reportingLSN: false)).outcome else { return .zero }
        }
        let syncDelay = await syncReplication.reconcile(until: now + Self.syncStandbyCatchUpTimeout)
        let revertDelay = await applier.revertUnconfirmedChange()
        return [syncDelay, revertDelay, isAwaitingStandby ? .milliseconds(500) : nil].compactMap(\.self).min()
    }
}
