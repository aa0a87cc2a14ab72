// Queries the state of PostgreSQL within a deadline.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class PostgresObserver {
    /// A query that has not returned yet. No second query is started while it is pending.
    private var pendingQuery: PendingValue<ServerObservation>?

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let requests: RequestQueue
    private let leaseKeeper: LeaseKeeper
    private let suspension: SuspensionController
    private let monitor: any ServerMonitoring
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        jobs: JobStatus, requests: RequestQueue, leaseKeeper: LeaseKeeper, suspension: SuspensionController,
        monitor: any ServerMonitoring, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.jobs = jobs
        self.requests = requests
        self.leaseKeeper = leaseKeeper
        self.suspension = suspension
        self.monitor = monitor
        self.time = time
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Queries PostgreSQL outside a cycle and stores the result.
    func refresh(isolation: isolated any Actor = #isolation) async { postgres.record(await query(startedAt: now)) }

    /// Queries PostgreSQL and returns its state, or `unresponsive` if the query times out. The result is applied to the
    /// lease immediately, because a slow DCS can delay the rest of the cycle.
    func query(startedAt start: Moment, isolation: isolated any Actor = #isolation) async -> ServerObservation {
        guard suspension.awaitsLease, jobs.isIdle, let status = postgres.lastStatusAsPrimary else {
            return await query(startedAt: start, by: queryDeadline(startingAt: start))
        }
        // A suspended server cannot respond or change, so the query only shows whether it still exists.
        var state = await query(startedAt: start, by: start + .milliseconds(100))
        if case .unresponsive = state.status {
            state = postgres.latest
            state.status = status
        }
        return state
    }

    private func query(startedAt start: Moment, by deadline: Moment, isolation: isolated any Actor = #isolation) async
        -> ServerObservation
    {
        var timedOut = ServerObservation(
            directory: postgres.latest.directory, status: .unresponsive("the PostgreSQL status check timed out"),
            slotLSNs: postgres.latest.slotLSNs, parametersPendingRestart: postgres.latest.parametersPendingRestart)
        timedOut.isUnconfirmedClone = postgres.latest.isUnconfirmedClone
        timedOut.backupReplay = postgres.latest.backupReplay
        // If a query from an earlier cycle is still running, wait for it to finish. Its result is stale, so a new query
        // follows.
        if let pendingQuery, await pendingQuery.value(by: deadline, time: time) == nil { return timedOut }
        let timeline = cluster.current?.leaderMember?.timeline
        let query = PendingValue<ServerObservation>()
        Task { [monitor] in query.resolve(await monitor.observe(leaderTimeline: timeline, by: deadline)) }
        pendingQuery = query
        guard let state = await query.value(by: deadline + Timeouts.queryOverrunGrace, time: time) else {
            return timedOut
        }
        pendingQuery = nil
        if case .unresponsive = state.status, now >= deadline { postgres.recordTimeout(ofQuerySentAt: start) }
        updateLease(with: state)
        return state
    }

    /// The query to an unresponsive primary ends when the rules can decide about it. Its login continues across queries.
    private func queryDeadline(startingAt start: Moment) -> Moment {
        let regular = start + Timeouts.query
        guard ruleState.role == .primary, let since = ruleState.current.unresponsiveSince else { return regular }
        let decision = since + settings.timeoutBeforeKillingPrimary(in: cluster.current)
        return decision > start ? min(regular, max(decision, start + Timeouts.query / 2)) : regular
    }

    private func updateLease(with state: ServerObservation, isolation: isolated any Actor = #isolation) {
        // A standby with a promotion request is treated as starting. It can become a primary at any moment, so the
        // fencer's deadline must stay in force.
        let status = state.hasPromotionRequest && state.status.running != nil ? .starting : state.status
        suspension.updateState(isSuspended: state.isSuspended, hasPostmasterExited: status == .stopped)
        // A crashed primary is restarted as a primary.
        let restartsAsPrimary = ruleState.role == .primary && !jobs.isDemoting && !requests.isClosed
        let mayWrite = status == .stopped ? restartsAsPrimary : status.isPrimary || !settings.isStandbyCluster
        leaseKeeper.observe(status, mayWrite: mayWrite, isStopping: jobs.isDemoting)
    }
}
