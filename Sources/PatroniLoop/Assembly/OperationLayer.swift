// The components that execute jobs.

import PatroniPorts

struct OperationLayer {
    let divergenceResolver: DivergenceResolver
    let postgresLifecycle: PostgresLifecycle
    let promoter: Promoter
    let switchover: SwitchoverCoordinator
    let demoter: Demoter
    let provisioner: DataProvisioner
    let upgradeCoordinator: UpgradeCoordinator
    let restoreCoordinator: RestoreCoordinator
    let jobDispatcher: JobDispatcher

    init(ports: AgentPorts, state: StateLayer, status: StatusLayer, leadership: LeadershipLayer, services: ServiceLayer)
    {
        divergenceResolver = DivergenceResolver(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            postmaster: ports.server.postmaster, rewinder: ports.server.rewinder, callbacks: ports.callbacks,
            time: ports.time, log: ports.logger)
        postgresLifecycle = PostgresLifecycle(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            lease: state.lease, observations: leadership.observationBuilder, suspension: leadership.suspension,
            syncReplication: leadership.syncReplication, syncPlanner: state.syncPlanner, publisher: status.publisher,
            walReceiver: status.walReceiver, divergence: divergenceResolver, checkpointer: services.checkpointer,
            citusWorker: status.citusWorker,
            postmaster: ports.server.postmaster, replication: ports.server.replication, slots: ports.server.slots,
            callbacks: ports.callbacks, time: ports.time)
        promoter = Promoter(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            jobs: state.jobs, lease: state.lease, leaseKeeper: leadership.leaseKeeper,
            takeoverLists: state.takeoverLists, heartbeats: leadership.heartbeats,
            syncReplication: leadership.syncReplication, syncPlanner: state.syncPlanner,
            upgradePlan: services.upgradePlan, restorePlan: services.restorePlan, citusWorker: status.citusWorker,
            flightRecord: state.flightRecord,
            dcs: ports.dcs, postmaster: ports.server.postmaster, replication: ports.server.replication,
            leaseGuard: ports.leaseGuard, callbacks: ports.callbacks, time: ports.time, log: ports.logger)
        switchover = SwitchoverCoordinator(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            jobs: state.jobs, lease: state.lease,
            leaseKeeper: leadership.leaseKeeper, board: status.statusBoard, checkpointer: services.checkpointer,
            handover: services.handover, shutdown: services.shutdown, dcs: ports.dcs, callbacks: ports.callbacks,
            time: ports.time, log: ports.logger)
        demoter = Demoter(
            ruleState: state.ruleState, lease: state.lease, leaseKeeper: leadership.leaseKeeper,
            shutdown: services.shutdown,
            switchover: switchover, postmaster: ports.server.postmaster, archiver: ports.server.archiver,
            callbacks: ports.callbacks, time: ports.time, log: ports.logger)
        provisioner = DataProvisioner(
            config: state.config, cluster: state.cluster, postgres: state.postgres,
            deletionCheck: services.deletionCheck, publisher: status.publisher,
            upgradeActivator: services.upgradeActivator, upgradeCleanup: services.upgradeCleanup,
            postmaster: ports.server.postmaster, bootstrapper: ports.server.bootstrapper, lostWAL: ports.server.lostWAL,
            upgrader: ports.server.upgrader, monitor: ports.server.monitor, callbacks: ports.callbacks, time: ports.time
        )
        upgradeCoordinator = UpgradeCoordinator(
            config: state.config, cluster: state.cluster, postgres: state.postgres, jobs: state.jobs,
            lease: state.lease, upgradePlan: services.upgradePlan, upgradeActivator: services.upgradeActivator,
            lifecycle: postgresLifecycle, checkpointer: services.checkpointer, citusWorker: status.citusWorker,
            dcs: ports.dcs,
            upgrader: ports.server.upgrader, postmaster: ports.server.postmaster, monitor: ports.server.monitor,
            time: ports.time, log: ports.logger)
        restoreCoordinator = RestoreCoordinator(
            config: state.config, cluster: state.cluster, postgres: state.postgres, lease: state.lease,
            plans: services.restorePlan, lifecycle: postgresLifecycle, checkpointer: services.checkpointer,
            syncReplication: leadership.syncReplication, deletionCheck: services.deletionCheck,
            postmaster: ports.server.postmaster, bootstrapper: ports.server.bootstrapper,
            restorer: ports.server.restorer, time: ports.time)
        jobDispatcher = JobDispatcher(
            jobRunner: services.jobRunner, lifecycle: postgresLifecycle, promoter: promoter, demoter: demoter,
            switchover: switchover, provisioner: provisioner, divergence: divergenceResolver,
            upgradeCoordinator: upgradeCoordinator,
            restoreCoordinator: restoreCoordinator)
    }
}
