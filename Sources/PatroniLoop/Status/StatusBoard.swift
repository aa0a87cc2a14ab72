// Publishes the status snapshot that the REST API uses for health checks. Health checks therefore never wait for the HA
// loop.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class StatusBoard {
    private var isSuspendedWithoutLease = false
    private var isSuspended = false
    private var sealedFailoverCounts = StatusSnapshot.SealedFailoverCounts()
    /// The most recent WAL that this member had to discard.
    private(set) var lostWAL: DivergedWAL?
    private(set) var dcsWriteError: DCSError?
    private var cancelledSwitchover: CancelledSwitchover?
    private var lastChange: (state: MemberState, role: MemberRole, awaitsPromotion: Bool, at: Moment)?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let lease: LeaseStatus
    private let requests: RequestQueue
    private let memberStatus: MemberStatus
    private let rateLimiter: CycleRateLimiter
    private let failsafe: FailsafeMembership
    private let heartbeatFailures: HeartbeatFailures
    private let duplicates: MemberKeyGuard
    private let cloneGuard: CloneGuard
    private let citusCoordinator: CitusCoordinator
    private let statusHolder: StatusHolder
    private let leaseGuard: any LeaseGuard
    private let host: any AgentHost

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        lease: LeaseStatus, requests: RequestQueue, memberStatus: MemberStatus, rateLimiter: CycleRateLimiter,
        failsafe: FailsafeMembership,
        heartbeatFailures: HeartbeatFailures, duplicates: MemberKeyGuard, cloneGuard: CloneGuard,
        citusCoordinator: CitusCoordinator,
        statusHolder: StatusHolder, leaseGuard: any LeaseGuard, host: any AgentHost
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.lease = lease
        self.requests = requests
        self.memberStatus = memberStatus
        self.rateLimiter = rateLimiter
        self.failsafe = failsafe
        self.heartbeatFailures = heartbeatFailures
        self.duplicates = duplicates
        self.cloneGuard = cloneGuard
        self.citusCoordinator = citusCoordinator
        self.statusHolder = statusHolder
        self.leaseGuard = leaseGuard
        self.host = host
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }

    func recordSuspension(isRequired: Bool, isAwaitingLease: Bool) {
        if (isRequired, isAwaitingLease) == (isSuspended, isSuspendedWithoutLease) { return }
        (isSuspended, isSuspendedWithoutLease) = (isRequired, isAwaitingLease)
        publishSnapshot()
    }

    /// Replaces the snapshot. Components call this method after every change that a health check must reflect immediately.
    func publishSnapshot() {
        var snapshot = snapshot
        let awaitsPromotion = snapshot.role == .replica && snapshot.isLeader(at: postgres.observedAt)
        if lastChange?.state != snapshot.state || lastChange?.role != snapshot.role
            || lastChange?.awaitsPromotion != awaitsPromotion
        {
            lastChange = (snapshot.state, snapshot.role, awaitsPromotion, postgres.observedAt)
        }
        (snapshot.stateChangedAt, snapshot.job) = (lastChange?.at, memberStatus.job)
        statusHolder.publish(snapshot)
    }

    /// Records the start of an HA cycle, so that health checks treat the loop as running while the cycle waits for the
    /// DCS.
    func recordCycleStart(at start: Moment) {
        rateLimiter.recordCycleStart(at: start)
        statusHolder.setNextCycleDeadline(start + settings.loopWait)
    }

    func recordDCSWriteError(_ error: DCSError?) { dcsWriteError = error }
    func countTakeover() { sealedFailoverCounts.takeovers += 1 }
    func countSuspension() { sealedFailoverCounts.suspensions += 1 }
    func recordLostWAL(_ loss: DivergedWAL?) { lostWAL = loss }

    func recordCancelledSwitchover(_ cancellation: CancelledSwitchover) {
        cancelledSwitchover = cancellation
        publishSnapshot()
    }

    /// Whether the local WAL is known to have diverged from the leader, or on a standby leader from its source.
    var hasDiverged: Bool { ruleState.current.divergence.isConfirmed(on: postgres.status.running?.standby) }

    private var snapshot: StatusSnapshot {
        let server = postgres.latest
        let control: ControlData? = if case .initialized(let control) = server.directory { control } else { nil }
        var snapshot = StatusSnapshot(
            name: me, scope: config.local.scope, patroniVersion: PatroniVersion.text, state: memberStatus.state,
            role: memberStatus.role, server: memberStatus.serverStatus, serverObservedAt: postgres.observedAt,
            lastTimelineSharedWithCluster: memberStatus.sharedTimeline, systemIdentifier: control?.systemIdentifier,
            pendingRestartReason: server.parametersPendingRestart.isEmpty ? nil : server.parametersPendingRestart,
            scheduledRestart: requests.scheduledRestart, cluster: cluster.current, settings: settings,
            dcsLastSeen: cluster.lastContactAt?.secondsSince1970 ?? 0, failsafeMembers: failsafe.failsafeKeyContent,
            failsafeActiveUntil: [lease.current.failsafeAgreedUntil, lease.current.failsafePromise?.until].compactMap {
                $0
            }
            .max(),
            tags: Tags(config.local.tags.valuesForMemberKey), leadershipExpiresAt: lease.expiry,
            nextCycleDueAt: rateLimiter.lastCycleStart + settings.loopWait,
            hasWatchdogFailed: leaseGuard.stepDownReason != nil)
        (snapshot.areWritesSuspended, snapshot.isServerSuspended) = (isSuspended, isSuspendedWithoutLease)
        snapshot.programVersion = .current
        snapshot.diagnosticConditions = server.diagnosticConditions
        snapshot.slotProblems = server.slotProblems
        snapshot.backupReplay = server.backupReplay
        snapshot.sealedFailoverCounts = sealedFailoverCounts
        snapshot.hasDiverged =
            hasDiverged || settings.isStandbyCluster && cluster.current?.leaderMember?.hasDivergedFromSource == true
        // Add the unresponsive members to this leader's entry directly, because its member key in the cached cluster
        // state is up to two cycles old.
        if let names = heartbeatFailures.persistentlyFailingMembers,
            let own = cluster.current?.members.firstIndex(where: { $0.name == me })
        {
            snapshot.cluster?.members[own].sealedFailoverStatus?.unresponsiveMembers = names
        }
        snapshot.otherCitusGroupMembers = citusCoordinator.workerMembers
        snapshot.failsafeLeader = lease.current.failsafePromise?.leader
        snapshot.duplicateMemberNameWarning = duplicates.duplicateAgentWarning
        snapshot.isUnconfirmedClone = cloneGuard.isListedForPreviousData
        snapshot.hasFailedPromotion = ruleState.current.hasFailedPromotion(at: rateLimiter.lastCycleStart)
        snapshot.isRecoveringAsLeader = ruleState.current.isRecoveringAsLeader(at: rateLimiter.lastCycleStart, settings)
        // Without DCS access, this member would not notice that a leader has rewritten the key.
        if cluster.current != nil, let sync = cluster.rollbackDetector.rollback?.syncBeforeRollback, !sync.isEmpty {
            snapshot.syncBeforeDCSRestore = sync
        }
        if cluster.rollbackDetector.reconciledPlans != nil {
            snapshot.replacedData = cluster.lastKnown.flatMap(ReplacedData.init(in:))
        }
        snapshot.dcsWriteError = dcsWriteError.map { Redaction.redactText("\($0)") }
        snapshot.lastDivergedWAL = lostWAL
        snapshot.lastCancelledSwitchover = cancelledSwitchover
        snapshot.lastClusterWithLeader = cluster.lastWithLeader
        snapshot.site = config.local.site
        (snapshot.virtualIP, snapshot.poolerFile) = (config.local.virtualIP, config.local.postgres.poolerFile)
        let backlog = host.logBacklog
        (snapshot.logQueueSize, snapshot.logRecordsLost) = (backlog.queuedLineCount, backlog.droppedLineCount)
        return snapshot
    }
}
