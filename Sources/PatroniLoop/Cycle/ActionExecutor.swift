// Executes the actions that the rules decide on during an HA cycle.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ActionExecutor {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let jobRunner: JobRunner
    private let jobDispatcher: JobDispatcher
    private let seals: SealKeeper
    private let rollbackHandler: DCSRollbackHandler
    private let syncReplication: SyncReplicationManager
    private let publisher: StatusPublisher
    private let board: StatusBoard
    private let dcs: any DCSClient
    private let replication: any ReplicationControl
    private let bootstrapper: any Bootstrapping
    private let callbacks: any RoleCallbacks
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, lease: LeaseStatus,
        leaseKeeper: LeaseKeeper, jobRunner: JobRunner, jobDispatcher: JobDispatcher, seals: SealKeeper,
        rollbackHandler: DCSRollbackHandler,
        syncReplication: SyncReplicationManager, publisher: StatusPublisher, board: StatusBoard, dcs: any DCSClient,
        replication: any ReplicationControl, bootstrapper: any Bootstrapping, callbacks: any RoleCallbacks,
        time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.jobRunner = jobRunner
        self.jobDispatcher = jobDispatcher
        self.seals = seals
        self.rollbackHandler = rollbackHandler
        self.syncReplication = syncReplication
        self.publisher = publisher
        self.board = board
        self.dcs = dcs
        self.replication = replication
        self.bootstrapper = bootstrapper
        self.callbacks = callbacks
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Executes `action` and returns its result for the rules.
    func perform(_ action: Action, because reason: Reason, isolation: isolated any Actor = #isolation) async
        -> CycleStepResult
    {
        if let level = Self.logLevel(for: action, because: reason) {
            log.log(level: level, "\(reason.logLine(for: me))")
        }
        switch action {
        case .acquireLeaderLock: return await requestLock(.acquire, for: action)
        case .renewLeaderLock: return await requestLock(.renew(reportingLSN: true), for: action)
        case .takeOverInSealedFailover: return await requestLock(.takeOver, for: action)
        case .reclaimLockAfterDCSRestore: return await requestLock(.reclaimAfterDCSRollback, for: action)
        case .releaseLeaderLock:
            return .dcsWriteOutcome(action, await leaseKeeper.release(lastLSN: postgres.primaryLSN))
        case .rewriteKeysAfterDCSRestore: return .dcsWriteOutcome(action, await repairKeysAfterDCSRollback())
        case .clearFailoverRequest:
            reportIfCandidatesLag(reason)
            let version = cluster.current?.failover?.version
            return .dcsWriteOutcome(
                action, await dcs.writeFailover(nil, ifVersion: version, by: lease.dcsRequestDeadline()))
        case .requestSwitchover(let candidate):
            let request = FailoverRequest(leader: me, candidate: candidate)
            return .dcsWriteOutcome(
                action, await dcs.writeFailover(request, ifVersion: nil, by: lease.dcsRequestDeadline()))
        case .createInitializeKey:
            return .dcsWriteOutcome(action, await dcs.claimInitialize(by: lease.dcsRequestDeadline()))
        case .writeInitializeKey(let identifier):
            return .dcsWriteOutcome(action, await dcs.writeInitialize(identifier, by: lease.dcsRequestDeadline()))
        case .registerNewDatabase(let identifier):
            return .dcsWriteOutcome(action, await registerNewDatabase(identifier))
        case .resetKeysOfFormerRole(let keys): return .dcsWriteOutcome(action, await reset(keys))
        case .removeInitializeKey:
            let outcome = await dcs.cancelInitialize(by: lease.dcsRequestDeadline())
            await bootstrapper.setAsideFailedBootstrap()
            return .dcsWriteOutcome(action, outcome)
        case .writeMissingDynamicConfiguration:
            return .dcsWriteOutcome(
                action, await dcs.restoreConfiguration(config.layered.dynamic, by: lease.dcsRequestDeadline()))
        case .cancelJob:
            leaseKeeper.record(.jobCancelling)
            return .cancelledJobEnded(action, await jobRunner.cancel())
        case .startJob(let job): jobDispatcher.start(job)
        case .sealAgainstLeader(let seal): await seals.seal(seal)
        case .disconnectUpstream:
            do throws(JobFailure) { try await replication.stopWALReceiver(by: now + .seconds(1)) } catch {
                log.error(
                    """
                    could not stop replication from the former leader, so this member cannot take part in the \
                    leader election yet: \(error)
                    """)
            }
        case .recordTimelineHistory: await publisher.publishHistory()
        case .announceRole(let role): await callbacks.didChangeRole(to: role)
        case .setRoleAfterBootstrap: break
        case .resumeReplay:
            let deadline = now + Timeouts.query
            _ = await withDeadline(deadline + Timeouts.queryOverrunGrace, time: time) { [replication] in
                await replication.resumeReplay(by: deadline)
            }
        }
        return .actionPerformed(action)
    }

    /// Returns the level at which the reason for an action is logged, or nil for a routine action.
    private static func logLevel(for action: Action, because reason: Reason) -> Logger.Level? {
        switch action {
        case .removeInitializeKey: .critical
        case .reclaimLockAfterDCSRestore, .sealAgainstLeader, .cancelJob, .registerNewDatabase, .requestSwitchover:
            .warning
        case .disconnectUpstream, .releaseLeaderLock, .resetKeysOfFormerRole: .info
        case .clearFailoverRequest: reason == .failoverRequestFulfilled ? nil : .warning
        // Every demotion is a warning, so that log-based alerts detect it.
        case .startJob(let job): job.isDemotion || reason.isWarning ? .warning : .info
        case .acquireLeaderLock, .renewLeaderLock, .takeOverInSealedFailover, .rewriteKeysAfterDCSRestore,
            .createInitializeKey,
            .writeInitializeKey,
            .writeMissingDynamicConfiguration, .recordTimelineHistory, .announceRole, .setRoleAfterBootstrap,
            .resumeReplay:
            nil
        }
    }

    /// Passes the reason to the operator's request if a switchover is discarded because the candidates lag.
    private func reportIfCandidatesLag(_ reason: Reason) {
        guard case .noHealthyCandidate(let request, let obstacles) = reason, request.isSwitchover,
            obstacles.values.contains(where: { if case .tooFarBehind = $0 { true } else { false } })
        else { return }
        let text = obstacles.sorted { $0.key < $1.key }.map { "member \"\($0.key)\" \($0.value)" }
        board.recordCancelledSwitchover(CancelledSwitchover(reason: text.joined(separator: "; "), at: now))
    }

    private func requestLock(_ kind: LockRequest, for action: Action, isolation: isolated any Actor = #isolation) async
        -> CycleStepResult
    {
        let result = await leaseKeeper.request(kind)
        return .leaderLockOutcome(action, result.outcome, result.claim)
    }

    /// The `initialize` key is written last, so that an interrupted reset is repeated.
    private func registerNewDatabase(_ identifier: SystemIdentifier) async -> WriteOutcome {
        guard let state = cluster.current else { return .conflict }
        let deadline = lease.dcsRequestDeadline()
        if let history = state.history, !history.rows.isEmpty {
            let outcome = await dcs.writeHistory(TimelineHistory(rows: []), over: history, by: deadline)
            guard outcome.isWritten else { return outcome }
        }
        if let reserved = state.newestReservedTimeline {
            let outcome = await dcs.claimTimeline(Timeline(1), after: reserved, by: deadline)
            guard outcome.isWritten else { return outcome }
        }
        return await dcs.writeInitialize(identifier, by: deadline)
    }

    /// The rules repeat an incomplete reset in the next cycle.
    private func reset(_ keys: FormerRoleKeys, isolation: isolated any Actor = #isolation) async -> WriteOutcome {
        guard let state = cluster.current else { return .conflict }
        if keys.sync {
            let outcome = await syncReplication.writeSyncKey(.none, ifVersion: state.sync.version)
            guard outcome.isWritten else { return outcome }
        }
        if let timeline = keys.restoresAfter, let plan = state.restore?.discardingSwitches(after: timeline) {
            let outcome = await dcs.write(plan, over: state.restore, by: lease.dcsRequestDeadline())
            cluster.recordWrite(plan, outcome)
            guard outcome.isWritten else { return outcome }
        }
        guard keys.history else { return .written(nil) }
        // The newest timeline ID stays reserved, so that it is not reused and no member detects a rollback of the DCS.
        if case let outcome = await reserveTimelines(upTo: state.newestTimeline, in: state), !outcome.isWritten {
            return outcome
        }
        return await dcs.writeHistory(TimelineHistory(rows: []), over: state.history, by: lease.dcsRequestDeadline())
    }

    private func reserveTimelines(upTo timeline: Timeline?, in state: Cluster) async -> WriteOutcome {
        guard let timeline, timeline > state.newestReservedTimeline ?? Timeline(1) else { return .written(nil) }
        let outcome = await dcs.claimTimeline(
            timeline, after: state.newestReservedTimeline, by: lease.dcsRequestDeadline())
        if outcome.isWritten { cluster.recordReservedTimeline(timeline) }
        return outcome
    }

    /// Repairs the DCS after it has lost changes. Restores the reserved timeline ID and empties the standby list in
    /// `/sync`. Standbys are added back later, as after a promotion. The leader's other keys need no repair, because
    /// every cycle checks and rewrites them.
    private func repairKeysAfterDCSRollback(isolation: isolated any Actor = #isolation) async -> WriteOutcome {
        guard let rollback = cluster.rollbackDetector.rollback, let state = cluster.current else { return .conflict }
        let reservation = await reserveTimelines(upTo: rollback.newestTimelineBeforeRollback, in: state)
        guard reservation.isWritten else { return reservation }
        let isSyncCurrent = state.sync == rollback.syncBeforeRollback && state.sync.leader?.matches(me) == true
        if settings.managesSynchronousStandbys, !isSyncCurrent {
            let outcome = await syncReplication.writeSyncKey(
                SyncState(leader: me, standbys: []), ifVersion: state.sync.version)
            guard outcome.isWritten else { return outcome }
            leaseKeeper.record(.syncKeyNamesThisLeader)
        }
        let outcome = await rollbackHandler.rewritePlans()
        guard outcome.isWritten else { return outcome }
        cluster.recordRollbackRepair()
        return .written(nil)
    }
}
