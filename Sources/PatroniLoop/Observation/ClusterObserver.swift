// Reads the cluster state from the DCS and passes it to the components that depend on it.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class ClusterObserver {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let jobs: JobStatus
    private let ruleState: RuleStateHolder
    private let lease: LeaseStatus
    private let leaseKeeper: LeaseKeeper
    private let applier: ConfigurationApplier
    private let rollback: DCSRollbackHandler
    private let failsafe: FailsafeMembership
    private let takeoverLists: TakeoverLists
    private let leaderMonitor: LeaderMonitor
    private let walReceiver: WALReceiverMonitor
    private let dcs: any DCSClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, jobs: JobStatus, ruleState: RuleStateHolder,
        lease: LeaseStatus, leaseKeeper: LeaseKeeper,
        applier: ConfigurationApplier, rollback: DCSRollbackHandler, failsafe: FailsafeMembership,
        takeoverLists: TakeoverLists, leaderMonitor: LeaderMonitor, walReceiver: WALReceiverMonitor,
        dcs: any DCSClient, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.jobs = jobs
        self.ruleState = ruleState
        self.lease = lease
        self.leaseKeeper = leaseKeeper
        self.applier = applier
        self.rollback = rollback
        self.failsafe = failsafe
        self.takeoverLists = takeoverLists
        self.leaderMonitor = leaderMonitor
        self.walReceiver = walReceiver
        self.dcs = dcs
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Reads the DCS for the cycle that began at `start` (HA-019).
    func observe(startedAt start: Moment, isolation: isolated any Actor = #isolation) async -> DCSView {
        do throws(DCSError) {
            let state = try await readDetectingRollback(by: nextReadDeadline())
            await passToComponents(state, requestedAt: start)
            return .cluster(state)
        } catch {
            cluster.markDCSUnreachable()
            return .unreachable(error)
        }
    }

    /// A primary that is demoted in a DCS outage restarts read-only in the next cycle, which a read must not delay.
    /// Its health checks pass only after another cycle. A long start gets normal reads, because the DCS might be slow.
    private func nextReadDeadline() -> Moment {
        let needsDCS = jobs.current.map { lease.isValid || now - $0.since >= settings.retryTimeout } ?? false
        let isRestartDue = ruleState.role == .demoted && !needsDCS && ruleState.current.startFailure == nil
        let isUrgent = cluster.current == nil && (jobs.isDemoting || isRestartDue)
        return isUrgent ? min(now + .milliseconds(500), lease.dcsRequestDeadline()) : lease.dcsRequestDeadline()
    }

    private func readDetectingRollback(by deadline: Moment) async throws(DCSError) -> Cluster {
        let (known, start) = (rollback.newestKnownVersions, now)
        var state = try await read(by: deadline)
        if known.hasSeenNewerState(than: state, settings) {
            state = try await dcs.readLatestCluster(by: deadline)
            if known.hasSeenNewerState(than: state, settings) { rollback.recordRollback(to: state, requestedAt: start) }
        }
        state = cluster.rollbackDetector.correctingPlans(in: state)
        cluster.trackVersions(in: state, me: me, at: now, settings)
        return state
    }

    /// Uses the watch cache while the cluster is stable. After a DCS outage, in a leader race and during a promotion, the state
    /// is read from the DCS servers.
    private func read(by deadline: Moment) async throws(DCSError) -> Cluster {
        if cluster.current != nil, lease.current.raceSnapshot == nil, !jobs.isPromoting {
            let cached = try await dcs.readCluster(by: deadline)
            if isStable(cached) { return cached }
        }
        return try await dcs.readLatestCluster(by: deadline)
    }

    /// Returns true if the leader is unchanged and responding, and no failover is requested. This member must also have
    /// a valid lease if, and only if, it is the leader.
    private func isStable(_ cached: Cluster) -> Bool {
        // Do not trust the cache if the leader appears to be down. The DCS server that feeds the cache might be the
        // last one to register the failure.
        guard !walReceiver.isStalled, leaderMonitor.unresponsiveLeader == nil else { return false }
        guard let leader = cached.leaderName, leader == cluster.current?.leader?.name else { return false }
        guard cached.failover == nil, cached.initialize.systemIdentifier != nil else { return false }
        return lease.isValid == (leader == me)
    }

    private func passToComponents(
        _ state: Cluster, requestedAt start: Moment, isolation: isolated any Actor = #isolation
    )
        async
    {
        if state.warnings != cluster.current?.warnings {
            for problem in state.warnings { log.warning("invalid data in the DCS: \(problem)") }
        }
        let loop = state.membersInReplicationLoops
        if !state.isLeaderLockFree, loop.contains(me), loop != cluster.lastWithLeader?.membersInReplicationLoops {
            log.warning(
                """
                replicating from the leader, because the replicatefrom tags of these members form a loop: \
                \(loop.map(\.text).joined(separator: ", "))
                """)
        }
        cluster.recordRead(state, at: time.wallTime)
        leaseKeeper.observe(state)
        failsafe.observe(state)
        await applier.apply(state.configuration)
        takeoverLists.observe(state, requestedAt: start)
    }
}
