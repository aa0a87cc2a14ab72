// The first phase of an HA cycle, which observes the DCS and PostgreSQL.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class CycleObserver {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let ruleState: RuleStateHolder
    private let jobs: JobStatus
    private let leaseKeeper: LeaseKeeper
    private let clusterObserver: ClusterObserver
    private let postgresObserver: PostgresObserver
    private let observations: ObservationBuilder
    private let duplicates: MemberKeyGuard
    private let cloneGuard: CloneGuard
    private let walReceiver: WALReceiverMonitor
    private let lifecycle: PostgresLifecycle
    private let bootstrapper: any Bootstrapping
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, ruleState: RuleStateHolder,
        jobs: JobStatus, leaseKeeper: LeaseKeeper, clusterObserver: ClusterObserver, postgresObserver: PostgresObserver,
        observations: ObservationBuilder, duplicates: MemberKeyGuard, cloneGuard: CloneGuard,
        walReceiver: WALReceiverMonitor,
        lifecycle: PostgresLifecycle, bootstrapper: any Bootstrapping, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.ruleState = ruleState
        self.jobs = jobs
        self.leaseKeeper = leaseKeeper
        self.clusterObserver = clusterObserver
        self.postgresObserver = postgresObserver
        self.observations = observations
        self.duplicates = duplicates
        self.cloneGuard = cloneGuard
        self.walReceiver = walReceiver
        self.lifecycle = lifecycle
        self.bootstrapper = bootstrapper
        self.time = time
    }

    private var me: MemberName { config.memberName }
    private var now: Moment { time.now }

    /// Queries the DCS and PostgreSQL concurrently, each with its own deadline, and returns the input for the rules.
    func observe(isolation: isolated any Actor = #isolation) async -> Observation {
        let start = now
        let queryPostgres = bindToActor { await self.postgresObserver.query(startedAt: start, isolation: isolation) }
        async let server = queryPostgres()
        let view = await clusterObserver.observe(startedAt: start)
        postgres.record(await server, queriedAt: start)
        if let state = cluster.current { ruleState.recordRead(of: state, me: me) }
        // A duplicate agent gives up its lease, so that it does not release the leader lock on exit. The lock has the
        // shared member name, but might belong to the original agent.
        if duplicates.checkWhetherThisAgentIsDuplicate() { leaseKeeper.endLeaseWithoutReleasingLock() }
        if postgres.latest.directory == .empty {
            postgres.recordCloneCapability(withoutLeader: await bootstrapper.canCloneWithoutLeader())
        }
        await cloneGuard.confirmIfUnlisted()
        walReceiver.observe(postgres.status)
        if jobs.isIdle { await lifecycle.runStartCallbackIfAlreadyRunning() }
        return observations.observation(of: view)
    }
}
