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
    private let syncReplication: SyncReplicationManager
    private let publisher: StatusPublisher
    private let dcs: any DCSClient
    private let replication: any ReplicationControl
    private let bootstrapper: any Bootstrapping
    private let callbacks: any RoleCallbacks
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, lease: LeaseStatus,
        leaseKeeper: LeaseKeeper, jobRunner: JobRunner, jobDispatcher: JobDispatcher, seals: SealKeeper,
        syncReplication: SyncReplicationManager, publisher: StatusPublisher, dcs: any DCSClient,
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
        self.syncReplication = syncReplication
        self.publisher = publisher
        self.dcs = dcs
        self.replication = replication
        self.bootstrapper = bootstrapper
        self.callbacks = callbacks
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.name }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Executes `action` and returns its result for the rules.
    func perform(_ action: Action, because reason: Reason, isolation: isolated any Actor = #isolation) async
        -> StepResult
    {
        if let level = Self.logLevel(for: action, because: reason) { log.log(level: level, "\(reason.text(me))") }
        switch action {
        case .acquireLeaderLock: return await requestLock(.acquire, for: action)
        case .renewLeaderLock: return await requestLock(.renew(reportingLSN: true), for: action)
        case .takeOver: return await requestLock(.takeOver, for: action)
        case .reclaimLeaderLock: return await requestLock(.reclaim, for: action)
        case .releaseLeaderLock: return .written(action, await leaseKeeper.release(lastLSN: postgres.primaryLSN))
        case .repairRestoredKeys: return .written(action, await repairRestoredKeys())
        case .clearFailoverRequest:
            let version = cluster.current?.failover?.version
            return .written(action, await dcs.writeFailover(nil, ifVersion: version, by: lease.dcsDeadline()))
        case .createInitializeKey: return .written(action, await dcs.claimInitialize(by: lease.dcsDeadline()))
        case .writeInitialize(let identifier):
            return .written(action, await dcs.writeInitialize(identifier, by: lease.dcsDeadline()))
        case .cancelInitialize:
            let outcome = await dcs.cancelInitialize(by: lease.dcsDeadline())
            await bootstrapper.setAsideFailedBootstrap()
            return .written(action, outcome)
        case .restoreConfiguration:
            return .written(action, await dcs.restoreConfiguration(config.keeper.dynamic, by: lease.dcsDeadline()))
        case .cancelJob:
            leaseKeeper.record(.jobCancelling)
            return .ended(action, await jobRunner.cancel())
        case .begin(let job): jobDispatcher.start(job)
        case .seal(let seal): await seals.seal(seal)
        case .disconnectUpstream:
            do throws(JobFailure) { try await replication.stopReceiver(by: now + .seconds(1)) } catch {
                log.error("the WAL receiver could not be ended, so this member's vote doesn't count: \(error)")
            }
        case .recordHistory: await publisher.publishHistory()
        case .announceRole(let role): await callbacks.didChangeRole(to: role)
        case .assumeInitialRole: break
        case .resumeReplay:
            let deadline = now + Timeouts.query
            _ = await withDeadline(deadline + Timeouts.queryGrace, time: time) { [replication] in
                await replication.resumeReplay(by: deadline)
            }
        }
        return .done(action)
    }

    /// Returns the level at which the reason for an action is logged, or nil for a routine action.
    private static func logLevel(for action: Action, because reason: Reason) -> Logger.Level? {
        switch action {
        case .cancelInitialize: .critical
        case .reclaimLeaderLock, .seal, .cancelJob: .warning
        case .disconnectUpstream, .releaseLeaderLock: .info
        case .clearFailoverRequest: reason == .requestFulfilled ? nil : .warning
        // Every demotion is a warning, so that log-based alerts detect it.
        case .begin(let job): job.isDemotion || reason.isWarning ? .warning : .info
        case .acquireLeaderLock, .renewLeaderLock, .takeOver, .repairRestoredKeys, .createInitializeKey,
            .writeInitialize,
            .restoreConfiguration, .recordHistory, .announceRole, .assumeInitialRole, .resumeReplay:
            nil
        }
    }

    private func requestLock(_ kind: LockRequest, for action: Action, isolation: isolated any Actor = #isolation) async
        -> StepResult
    {
        let result = await leaseKeeper.request(kind)
        return .leaderLock(action, result.outcome, result.claim)
    }

    /// Restores the timeline claim after a DCS rollback and empties `/sync`, which then grows as it does after a promotion. The
    /// leader's other keys are compared and rewritten in every cycle.
    private func repairRestoredKeys(isolation: isolated any Actor = #isolation) async -> WriteOutcome {
        guard let rollback = cluster.rollbackDetector.rollback, let state = cluster.current else { return .conflict }
        if let timeline = rollback.newestTimeline, timeline > state.claimedTimeline ?? Timeline(1) {
            let outcome = await dcs.claimTimeline(timeline, after: state.claimedTimeline, by: lease.dcsDeadline())
            guard outcome.isWritten else { return outcome }
            cluster.recordClaim(of: timeline)
        }
        let isSyncCurrent = state.sync == rollback.formerSync && state.sync.leader?.matches(me) == true
        if settings.managesSynchronousStandbys, !isSyncCurrent {
            let outcome = await syncReplication.writeSyncKey(
                SyncState(leader: me, standbys: []), ifVersion: state.sync.version)
            guard outcome.isWritten else { return outcome }
            leaseKeeper.record(.syncKeyOwned)
        }
        cluster.recordRollbackRepair()
        return .written(nil)
    }
}
