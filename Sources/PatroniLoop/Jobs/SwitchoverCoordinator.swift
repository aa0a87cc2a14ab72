// Executes a switchover or manual failover on the leader, and cancels a switchover that would lose commits.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class SwitchoverCoordinator {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let board: StatusBoard
    private let checkpointer: Checkpointer
    private let handover: HandoverMonitor
    private let shutdown: ShutdownCoordinator
    private let dcs: any DCSClient
    private let postmaster: any PostmasterControl
    private let replication: any ReplicationControl
    private let callbacks: any RoleCallbacks
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        jobs: JobStatus, lease: LeaseStatus,
        leaseKeeper: LeaseKeeper, board: StatusBoard, checkpointer: Checkpointer, handover: HandoverMonitor,
        shutdown: ShutdownCoordinator, dcs: any DCSClient, postmaster: any PostmasterControl,
        replication: any ReplicationControl, callbacks: any RoleCallbacks, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.jobs = jobs
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.board = board
        self.checkpointer = checkpointer
        self.handover = handover
        self.shutdown = shutdown
        self.dcs = dcs
        self.postmaster = postmaster
        self.replication = replication
        self.callbacks = callbacks
        self.time = time
        self.log = log
    }

    /// Stops PostgreSQL and releases the leader lock. After a cancelled switchover, the rules start PostgreSQL again.
    func handOver(for request: FailoverRequest, isolation: isolated any Actor = #isolation) async throws(JobFailure)
        -> JobOutcome
    {
        jobs.recordPreparedRequest(nil)
        let failure = try await shutdown.stopForDemotion(.agentExitOrSwitchover)
        leaseKeeper.record(.writesStopped)
        await callbacks.didStop(as: failure == nil && ruleState.role == .primary ? .demoted : ruleState.role)
        if let failure { return await cancel(request, because: failure) }
        return .succeeded
    }

    /// Runs a checkpoint and, for a switchover of a primary, waits until a candidate has received it. A stalled candidate
    /// thus causes no write downtime.
    func prepare(for request: FailoverRequest, isolation: isolated any Actor = #isolation) async -> JobOutcome {
        // The previous agent process can have begun the shutdown. A server that still responds is in a smart shutdown, in
        // which sessions continue to write.
        if postgres.status.running == nil, await postmaster.isShuttingDown() {
            log.info("PostgreSQL is already shutting down")
            jobs.recordPreparedRequest(request)
            return .succeeded
        }
        let isRequested = { self.cluster.lastKnown?.failover == request }
        if request.isSwitchover { await prewarmCandidates(of: request, while: isRequested) }
        let position = postgres.primaryLSN
        // A manual failover does not wait long, because the reason for it might be a failing disk.
        let failoverDeadline = time.now + config.settings.ttl
        let hasWrittenRecord = await checkpointer.checkpointBeforeStop {
            isRequested() && (request.isSwitchover || time.now < failoverDeadline)
        }
        // A leader that has not been promoted yet can also have commits that no other member has.
        let mightHaveOwnCommits = ruleState.role == .primary || !config.settings.isStandbyCluster
        if request.isSwitchover, mightHaveOwnCommits, let state = cluster.lastKnown {
            guard let position else { return await cancel(request, because: "the leader is not running as a primary") }
            // The checkpoint record shows whether a candidate of an idle primary still receives WAL.
            let obstacle = await handover.waitForCandidate(
                in: state, toReach: hasWrittenRecord ? LSN(position.rawValue + 1) : position,
                while: isRequested)
            if let obstacle { return await cancel(request, obstacle) }
        }
        if Task.isCancelled { return .cancelled }
        jobs.recordPreparedRequest(request)
        return .succeeded
    }

    /// The wait ends early if the primary fails, because the rules do not replace it during a job.
    private func prewarmCandidates(of request: FailoverRequest, while isRequested: () -> Bool) async {
        let deadline = time.now + config.local.postgres.prewarmTimeout
        guard time.now < deadline, postgres.status.isPrimary, let state = cluster.lastKnown else { return }
        let candidates = state.members.filter { member in
            if let candidate = request.candidate { return member.name == candidate }
            return member.name != config.memberName && member.isRunning && member.isEligibleForPromotion
                && (request.site == nil || member.site == request.site)
                && (!config.settings.isSynchronous || state.sync.hasStandby(member.name))
        }
        let loading = Task { [replication] in await replication.prewarm(candidates, by: deadline) }
        defer { loading.cancel() }
        while time.now < deadline, isRequested(), !Task.isCancelled, postgres.status.isPrimary, !lease.isAboutToExpire {
            if await withDeadline(time.now + .milliseconds(250), time: time, { await loading.value }) != nil { return }
        }
    }

    private func cancel(_ request: FailoverRequest, because reason: String) async -> JobOutcome {
        await cancel(request, CancelledSwitchover(reason: reason, at: time.now))
    }

    private func cancel(_ request: FailoverRequest, _ cancellation: CancelledSwitchover) async -> JobOutcome {
        log.warning("cancelling the switchover, because \(cancellation.explanation)")
        board.recordCancelledSwitchover(cancellation)
        // If the request remains in the DCS, the rules attempt the switchover again.
        if case .unknown(let failure) = await dcs.writeFailover(
            nil, ifVersion: request.version, by: lease.dcsRequestDeadline())
        {
            log.warning("could not remove the switchover request from the DCS: \(failure)")
        }
        return .switchoverCancelled(cancellation.reason)
    }
}
