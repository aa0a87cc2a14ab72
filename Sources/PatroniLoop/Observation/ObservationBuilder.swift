// Collects the state of the components into the `Observation` that the rules decide on.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ObservationBuilder {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let requests: RequestQueue
    private let failsafe: FailsafeMembership
    private let seals: SealKeeper
    private let suspension: SuspensionController
    private let duplicates: MemberKeyGuard
    private let cloneGuard: CloneGuard
    private let walReceiver: WALReceiverMonitor
    private let cascade: CascadeMonitor
    private let leaseGuard: any LeaseGuard
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        jobs: JobStatus, lease: LeaseStatus, requests: RequestQueue, failsafe: FailsafeMembership, seals: SealKeeper,
        suspension: SuspensionController, duplicates: MemberKeyGuard, cloneGuard: CloneGuard,
        walReceiver: WALReceiverMonitor, cascade: CascadeMonitor,
        leaseGuard: any LeaseGuard, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.jobs = jobs
        self.lease = lease
        self.requests = requests
        self.failsafe = failsafe
        self.seals = seals
        self.suspension = suspension
        self.duplicates = duplicates
        self.cloneGuard = cloneGuard
        self.walReceiver = walReceiver
        self.cascade = cascade
        self.leaseGuard = leaseGuard
        self.time = time
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// The cached state, including the current job, as the rules evaluate it.
    var situation: Situation { Situation(current(), ruleState.current) }

    /// Returns an observation of the cached state.
    func current(ignoringJob: Bool = false) -> Observation {
        let unread = DCSError(.unreachable, "the DCS has not been read yet")
        return observation(of: cluster.current.map(DCSView.cluster) ?? .unreachable(unread), ignoringJob: ignoringJob)
    }

    func observation(of view: DCSView, ignoringJob: Bool = false) -> Observation {
        let server = postgres.latest
        var observation = Observation(
            now: now, wallTime: time.wallTime, me: me, tags: config.local.tags, settings: settings, dcs: view,
            lastClusterWithLeader: cluster.lastWithLeader, dataDirectory: server.directory, server: server.status,
            lastTimelineSwitch: server.timelineOrigin, job: ignoringJob ? nil : jobs.current,
            lease: lease.current.currentLease,
            mayBootstrap: config.local.bootstrap != nil, mayCloneWithoutLeader: postgres.canCloneWithoutLeader,
            missingLogicalSlots: server.logicalSlotsToCopy, isAgentShuttingDown: requests.isShuttingDown,
            failsafe: failsafe.snapshotForRules)
        observation.site = config.local.site
        observation.streamingObstacle = walReceiver.streamingObstacle
        observation.backupReplayFailure = server.backupReplay?.failure
        observation.backupReplayTarget = server.backupReplay.flatMap { $0.needsRestart ? nil : $0.target }
        observation.needsRestartAfterBackupReplay = server.backupReplay?.needsRestart == true ? true : nil
        observation.failedUpstream = cascade.failedUpstream
        observation.watchdogProblem = leaseGuard.stepDownReason
        observation.sealedFailover = seals.snapshotForRules
        observation.isUnconfirmedClone = cloneGuard.isListedForPreviousData ? true : nil
        observation.wasRestoredWithoutLeader = cloneGuard.wasRestoredWithoutLeader ? true : nil
        if case .cluster(let state) = view, let request = state.failover {
            observation.needsHandoverPreparation = request == jobs.preparedRequest ? nil : true
            observation.isHandoverPrepared = request == jobs.preparedRequest ? true : nil
        }
        observation.savedUnfencedLeader = cluster.rollbackDetector.lastSeen.unfencedLeader
        observation.serverUnresponsiveSince = postgres.unresponsiveSince
        observation.leaseExtendedAt = lease.current.extendedAt
        observation.timelineContinuation = server.timelineContinuation
        observation.nameConflict = duplicates.conflict
        observation.dcsRollback = cluster.rollbackDetector.rollback
        observation.hasPendingPromotionRequest = server.hasPromotionRequest ? true : nil
        observation.postgresSuspendedSince = suspension.requiredSince
        return observation
    }

    /// Returns the job that an operator's request would start in the cached state, or the reason for refusing the request.
    func evaluate(_ request: OperatorRequest) -> OperatorRequestOutcome {
        request.evaluate(
            current(), ruleState.current, isRestartPending: !postgres.latest.parametersPendingRestart.isEmpty)
    }

    /// Returns the server that this member should replicate from.
    func desiredUpstream() -> Upstream {
        cluster.upstream(for: situation.followTarget, settings)
    }
}
