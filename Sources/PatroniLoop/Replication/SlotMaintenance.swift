// Reconciles the replication slots in the background, because a busy server must not delay the next cycle (HA-035).

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class SlotMaintenance {
    private var isReconciling = false
    /// Whether a cycle has ended during the running reconciliation, whose requirements might therefore be outdated.
    private var hasSkippedCycle = false

    private let config: ActiveConfiguration
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let failsafe: FailsafeMembership
    private let wakeUp: WakeUpSignal
    private let slots: any SlotManaging
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, postgres: PostgresStateCache, jobs: JobStatus, lease: LeaseStatus,
        failsafe: FailsafeMembership, wakeUp: WakeUpSignal, slots: any SlotManaging, time: any TimeSource
    ) {
        self.config = config
        self.postgres = postgres
        self.jobs = jobs
        self.lease = lease
        self.failsafe = failsafe
        self.wakeUp = wakeUp
        self.slots = slots
        self.time = time
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    func reconcile(isolation: isolated any Actor = #isolation) {
        guard let state = failsafe.clusterForSlots, postgres.status.running.map({ $0.loginRefusal == nil }) == true,
            !settings.isPaused || lease.isValid, settings.useSlots, jobs.isIdle || jobs.isPromoting
        else { return }
        hasSkippedCycle = isReconciling
        if isReconciling { return }
        isReconciling = true
        let isLeader = state.leader?.name == me
        let desired = SlotRequirements(
            cluster: state, me: me, tags: config.local.tags, settings: settings, isLeader: isLeader,
            mayDropSlotsHoldingBackVacuum: !state.isLeaderLockFree && (!isLeader || postgres.status.isPrimary))
        Task {
            _ = isolation
            await slots.reconcileSlots(desired, by: now + .seconds(5))
            isReconciling = false
            if hasSkippedCycle { wakeUp.wake(.jobFinished) }
        }
    }
}
