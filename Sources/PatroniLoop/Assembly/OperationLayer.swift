// The components that execute jobs.

import PatroniClusterModel
import PatroniPorts

struct OperationLayer {
    let divergenceResolver: DivergenceResolver
    let postgresLifecycle: PostgresLifecycle
    let promoter: Promoter
    let switchover: SwitchoverCoordinator
    let demoter: Demoter
    let provisioner: DataProvisioner
    let upgrades: ReplacementComponents<MajorUpgrade>
    let restores: ReplacementComponents<ClusterRestore>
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
            stalledShutdown: services.stalledShutdown, jobs: state.jobs, citusWorker: status.citusWorker,
            postmaster: ports.server.postmaster, replication: ports.server.replication, slots: ports.server.slots,
            callbacks: ports.callbacks, time: ports.time)
        promoter = Promoter(
            config: state.config, cluster: state.cluster, postgres: state.postgres,
            postgresObserver: services.postgresObserver, ruleState: state.ruleState,
            jobs: state.jobs, lease: state.lease, leaseKeeper: leadership.leaseKeeper,
            takeoverLists: state.takeoverLists, heartbeats: leadership.heartbeats,
            syncReplication: leadership.syncReplication, syncPlanner: state.syncPlanner,
            upgradePlan: services.upgradePlan, restorePlan: services.restorePlan, citusWorker: status.citusWorker,
            flightRecord: state.flightRecord,
            dcs: ports.dcs, postmaster: ports.server.postmaster, replication: ports.server.replication,
            archiver: ports.server.archiver, leaseGuard: ports.leaseGuard, callbacks: ports.callbacks,
            time: ports.time, log: ports.logger)
        switchover = SwitchoverCoordinator(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            jobs: state.jobs, lease: state.lease,
            leaseKeeper: leadership.leaseKeeper, board: status.statusBoard, checkpointer: services.checkpointer,
            handover: services.handover, shutdown: services.shutdown, dcs: ports.dcs,
            postmaster: ports.server.postmaster, replication: ports.server.replication, callbacks: ports.callbacks,
            time: ports.time, log: ports.logger)
        demoter = Demoter(
            config: state.config, cluster: state.cluster, ruleState: state.ruleState, postgres: state.postgres,
            lease: state.lease,
            leaseKeeper: leadership.leaseKeeper,
            shutdown: services.shutdown,
            switchover: switchover, postmaster: ports.server.postmaster, archiver: ports.server.archiver,
            callbacks: ports.callbacks, time: ports.time, log: ports.logger)
        provisioner = DataProvisioner(
            config: state.config, cluster: state.cluster, postgres: state.postgres,
            deletionCheck: services.deletionCheck, publisher: status.publisher,
            upgradeFiles: services.upgradeFiles, postmaster: ports.server.postmaster,
            bootstrapper: ports.server.bootstrapper, lostWAL: ports.server.lostWAL, callbacks: ports.callbacks,
            time: ports.time)
        let links = ReplicaLinkCoordinator(
            config: state.config, cluster: state.cluster, plans: services.upgradePlan,
            upgradeFiles: services.upgradeFiles, provisioner: provisioner, upgrader: ports.server.upgrader,
            peers: ports.peers, time: ports.time, log: ports.logger)
        upgrades = ReplacementComponents(
            ports.server.upgrader, plans: services.upgradePlan, lifecycle: postgresLifecycle, provisioner: provisioner,
            links: links, ports: ports, state: state, leadership: leadership, services: services)
        restores = ReplacementComponents(
            ports.server.restorer, plans: services.restorePlan, lifecycle: postgresLifecycle, provisioner: provisioner,
            links: links, ports: ports, state: state, leadership: leadership, services: services)
        jobDispatcher = JobDispatcher(
            jobRunner: services.jobRunner, lifecycle: postgresLifecycle, promoter: promoter, demoter: demoter,
            switchover: switchover, provisioner: provisioner, divergence: divergenceResolver,
            publisher: status.publisher, upgrades: upgrades,
            restores: restores)
    }
}

/// The components that execute one kind of plan.
struct ReplacementComponents<Plan: ReplacementPlan> {
    let activator: DataActivator<Plan>
    let coordinator: ReplacementCoordinator<Plan>
    let supervisor: ReplacementSupervisor<Plan>

    init(
        _ replacer: some DataReplacing<Plan>, plans: ReplacementPlanClient<Plan>, lifecycle: PostgresLifecycle,
        provisioner: DataProvisioner, links: ReplicaLinkCoordinator, ports: AgentPorts, state: StateLayer,
        leadership: LeadershipLayer,
        services: ServiceLayer
    ) {
        activator = DataActivator(
            cluster: state.cluster, postgres: state.postgres, plans: plans, applier: services.configApplier,
            stateFiles: services.stateFiles, syncReplication: leadership.syncReplication,
            deletionCheck: services.deletionCheck, upgradeFiles: services.upgradeFiles, provisioner: provisioner,
            links: links, replacer: replacer)
        coordinator = ReplacementCoordinator(
            config: state.config, postgres: state.postgres, jobs: state.jobs, requests: state.requests, plans: plans,
            checks: services.replacementChecks, activator: activator, links: links, lifecycle: lifecycle,
            checkpointer: services.checkpointer, replacer: replacer, postmaster: ports.server.postmaster,
            time: ports.time)
        supervisor = ReplacementSupervisor(
            config: state.config, cluster: state.cluster, postgres: state.postgres, jobs: state.jobs,
            lease: state.lease, plans: plans, coordinator: coordinator, replacer: replacer, log: ports.logger)
    }
}
