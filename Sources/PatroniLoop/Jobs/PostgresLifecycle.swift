// The jobs that start, restart or reconfigure PostgreSQL, and the callbacks that follow them.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class PostgresLifecycle {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let lease: LeaseStatus
    private let observations: ObservationBuilder
    private let suspension: SuspensionController
    private let syncReplication: SyncReplicationManager
    private let syncPlanner: SyncPlanner
    private let publisher: StatusPublisher
    private let walReceiver: WALReceiverMonitor
    private let divergence: DivergenceResolver
    private let checkpointer: Checkpointer
    private let stalledShutdown: StalledShutdownMonitor
    private let jobs: JobStatus
    private let citusWorker: CitusWorker
    private let postmaster: any PostmasterControl
    private let replication: any ReplicationControl
    private let slots: any SlotManaging
    private let callbacks: any RoleCallbacks
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        lease: LeaseStatus, observations: ObservationBuilder, suspension: SuspensionController,
        syncReplication: SyncReplicationManager, syncPlanner: SyncPlanner, publisher: StatusPublisher,
        walReceiver: WALReceiverMonitor, divergence: DivergenceResolver, checkpointer: Checkpointer,
        stalledShutdown: StalledShutdownMonitor, jobs: JobStatus, citusWorker: CitusWorker,
        postmaster: any PostmasterControl, replication: any ReplicationControl, slots: any SlotManaging,
        callbacks: any RoleCallbacks, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.lease = lease
        self.observations = observations
        self.suspension = suspension
        self.syncReplication = syncReplication
        self.syncPlanner = syncPlanner
        self.publisher = publisher
        self.walReceiver = walReceiver
        self.divergence = divergence
        self.checkpointer = checkpointer
        self.stalledShutdown = stalledShutdown
        self.jobs = jobs
        self.citusWorker = citusWorker
        self.postmaster = postmaster
        self.replication = replication
        self.slots = slots
        self.callbacks = callbacks
        self.time = time
    }

    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    func start(_ mode: StartMode, isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        switch mode {
        case .primary:
            if let state = cluster.current,
                let change = lease.current.raceSnapshot?.evidenceAgainstContinuingTimeline(in: state)
            {
                throw JobFailure("another member has been the leader since the election: \(change)")
            }
            await syncReplication.prepareForPrimaryStart()
            try await suspension.startPrimary(timeout: settings.primaryStartTimeout)
            syncPlanner.beginStandbyReconnectGracePeriod()
            await callbacks.didStart(as: .primary)
        case .standby(let target):
            let wasLeader = ruleState.role == .demoted || ruleState.role == .primary || ruleState.role == .standbyLeader
            // A rewound server needs further WAL from the source to become consistent. If the cluster was promoted
            // during the rewind and has no other leader, only the former remote primary can send it.
            let hasOtherLeader = cluster.lastKnown?.leaderName.map { $0 != config.memberName } ?? false
            let lacksUpstream = target == .nobody && !hasOtherLeader && !config.local.tags.isArchiveOnly
            let requiredSource = lacksUpstream ? divergence.remoteRewindSource : nil
            try await startStandby(
                following: requiredSource ?? cluster.upstream(for: target, settings), as: .replica,
                isRoleChange: wasLeader && postgres.hasRunStartCallback)
        case .standbyLeader:
            let isRoleChange = postgres.hasRunStartCallback && ruleState.role != .standbyLeader
            try await startStandby(
                following: .remote(try settings.requireRemoteSource()), as: .standbyLeader, isRoleChange: isRoleChange)
        }
        divergence.recordServerStart()
        postgres.markStartCallbackRun()
    }

    /// Runs the start callback once for a server that was already running when the agent started (HA-303).
    func runStartCallbackIfAlreadyRunning() async {
        guard !postgres.hasRunStartCallback, ruleState.current.bootstrap == .inactive,
            let running = postgres.status.running
        else { return }
        postgres.markStartCallbackRun()
        await callbacks.didStart(as: running.isPrimary ? .primary : standbyRole)
    }

    func restart(timeout: Duration?, isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        let situation = observations.situation
        let asPrimary = situation.restartsAsPrimary
        if asPrimary, postgres.status == .stopped { await syncReplication.prepareForPrimaryStart() }
        let upstream = asPrimary ? nil : try await upstreamAfterRestart(situation)
        if !asPrimary { await publisher.beginSyncStandbyOptOut() }
        defer { publisher.endSyncStandbyOptOut() }
        let role = asPrimary ? .primary : standbyRole
        let isLeader = asPrimary && lease.isValid
        if isLeader {
            try await stopLeaderForRestart()
        } else {
            suspension.prepareForRestart()
            postmaster.limitArchiver(skipping: .backlog)
            try await postmaster.stop(.fast, by: nil)
        }
        // The start timeout counts from here.
        jobs.markIrreversible()
        let timeout = timeout ?? settings.primaryStartTimeout
        if let upstream {
            try await postmaster.start(.standby(upstream), timeout: timeout)
        } else {
            try JobToken.current.requireLeadership(at: now)
            try await suspension.startPrimary(timeout: timeout)
            syncPlanner.beginStandbyReconnectGracePeriod()
        }
        if isLeader { citusWorker.notifyCoordinator(.afterPromote) }
        divergence.recordServerStart()
        walReceiver.recordServerStart()
        await callbacks.didRestart(as: role)
    }

    /// A replica keeps its upstream, because only the rules compare the timelines before they change it.
    private func upstreamAfterRestart(_ situation: Situation) async throws(JobFailure) -> Upstream {
        let isCompared = postgres.status == .stopped ? try await divergence.verifyFormerPrimary() : false
        return isCompared || settings.isStandbyCluster
            ? cluster.upstream(for: situation.followTarget, settings) : try await replication.configuredUpstream()
    }

    private func stopLeaderForRestart(isolation: isolated any Actor = #isolation) async throws(JobFailure) {
        let monitoring = stalledShutdown.start()
        defer { monitoring.cancel() }
        if postgres.status.isPrimary { await checkpointer.checkpointBeforeStop() }
        // The server might be suspended. The rules either resume or stop it.
        if lease.isAboutToExpire { throw JobFailure("the leader lock could not be renewed during the checkpoint") }
        suspension.prepareForRestart()
        await citusWorker.pauseClients()
        postmaster.limitArchiver(skipping: .backlog)
        try await postmaster.stop(.fast, by: nil)
        monitoring.cancel()
        if await monitoring.value { throw JobFailure("the leader lock was released during the shutdown") }
    }

    /// Changes the upstream server. The role is unchanged, so the reload or restart callback runs (HA-305, HA-306).
    /// The restart of a server that is still starting runs none.
    func follow(_ target: FollowTarget, restart: Bool) async throws(JobFailure) {
        // Another callback would terminate the one that the start is still running.
        let continuesStart = restart && postgres.status == .starting
        try await replication.follow(cluster.upstream(for: target, settings), restart: restart)
        walReceiver.recordUpstreamChange()
        guard restart else { return await callbacks.didReload(as: standbyRole) }
        divergence.recordServerStart()
        if !continuesStart { await callbacks.didRestart(as: standbyRole) }
    }

    /// Copies logical slots from the leader, which requires a restart.
    func copySlots(_ names: [String], from leader: MemberName) async throws(JobFailure) {
        guard let member = cluster.current?.member(leader) else {
            throw JobFailure("leader \"\(leader)\" is no longer registered in the DCS")
        }
        let upstream = observations.desiredUpstream()
        await publisher.beginSyncStandbyOptOut()
        defer { publisher.endSyncStandbyOptOut() }
        try await slots.copySlots(names, from: member, following: upstream)
        walReceiver.recordServerStart()
        await callbacks.didStart(as: .replica)
    }

    private var standbyRole: MemberRole { ruleState.role == .standbyLeader ? .standbyLeader : .replica }

    private func startStandby(following upstream: Upstream, as role: MemberRole, isRoleChange: Bool)
        async throws(JobFailure)
    {
        try await postmaster.start(.standby(upstream), timeout: config.local.postgres.startTimeout)
        walReceiver.recordServerStart()
        if isRoleChange { await callbacks.didChangeRole(to: role) } else { await callbacks.didStart(as: role) }
    }
}
