// The phases of one HA cycle.

import PatroniPorts

struct CycleLayer {
    let clusterObserver: ClusterObserver
    let cycleObserver: CycleObserver
    let actionExecutor: ActionExecutor
    let cycleReporter: CycleReporter
    let slotMaintenance: SlotMaintenance
    let notifications: NotificationService
    let cycleFinisher: CycleFinisher
    let haCycle: HACycle

    init(
        ports: AgentPorts, state: StateLayer, status: StatusLayer, leadership: LeadershipLayer, services: ServiceLayer,
        operations: OperationLayer
    ) {
        clusterObserver = ClusterObserver(
            config: state.config, cluster: state.cluster, jobs: state.jobs, ruleState: state.ruleState,
            lease: state.lease, leaseKeeper: leadership.leaseKeeper, applier: services.configApplier,
            rollback: leadership.dcsRollbackHandler,
            failsafe: state.failsafe, takeoverLists: state.takeoverLists, leaderMonitor: status.leaderMonitor,
            walReceiver: status.walReceiver, dcs: ports.dcs, time: ports.time, log: ports.logger)
        cycleObserver = CycleObserver(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            jobs: state.jobs, leaseKeeper: leadership.leaseKeeper, clusterObserver: clusterObserver,
            postgresObserver: services.postgresObserver, observations: leadership.observationBuilder,
            duplicates: status.memberKeyGuard, cloneGuard: state.cloneGuard, walReceiver: status.walReceiver,
            lifecycle: operations.postgresLifecycle,
            bootstrapper: ports.server.bootstrapper, time: ports.time)
        actionExecutor = ActionExecutor(
            config: state.config, cluster: state.cluster, postgres: state.postgres, lease: state.lease,
            leaseKeeper: leadership.leaseKeeper, jobRunner: services.jobRunner, jobDispatcher: operations.jobDispatcher,
            seals: status.sealKeeper, rollbackHandler: leadership.dcsRollbackHandler,
            syncReplication: leadership.syncReplication, publisher: status.publisher,
            board: status.statusBoard, dcs: ports.dcs, replication: ports.server.replication,
            bootstrapper: ports.server.bootstrapper,
            callbacks: ports.callbacks, time: ports.time, log: ports.logger)
        cycleReporter = CycleReporter(
            config: state.config, cluster: state.cluster, flightRecord: state.flightRecord,
            rateLimiter: state.rateLimiter, peers: ports.peers, time: ports.time, log: ports.logger)
        slotMaintenance = SlotMaintenance(
            config: state.config, postgres: state.postgres, jobs: state.jobs, lease: state.lease,
            failsafe: state.failsafe, wakeUp: state.wakeUp, slots: ports.server.slots, time: ports.time)
        notifications = NotificationService(
            config: state.config, cluster: state.cluster, lease: state.lease, flightRecord: state.flightRecord,
            notifier: ports.notifier, log: ports.logger)
        cycleFinisher = CycleFinisher(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            jobs: state.jobs, lease: state.lease, leaseKeeper: leadership.leaseKeeper,
            heartbeats: leadership.heartbeats,
            board: status.statusBoard, publisher: status.publisher, checkpointer: services.checkpointer,
            slotMaintenance: slotMaintenance, upgradeFiles: services.upgradeFiles,
            upgrades: operations.upgrades.supervisor, restores: operations.restores.supervisor,
            claims: OperationClaimKeeper(cluster: state.cluster, lease: state.lease, dcs: ports.dcs, time: ports.time),
            rollbackHandler: leadership.dcsRollbackHandler, citusCoordinator: status.citusCoordinator,
            walReceiver: status.walReceiver, cascade: status.cascade, reboot: status.rebootVerifier,
            observations: leadership.observationBuilder, notifications: notifications, stateFiles: services.stateFiles,
            syncReplication: leadership.syncReplication, applier: services.configApplier, time: ports.time)
        haCycle = HACycle(
            config: state.config, postgres: state.postgres, ruleState: state.ruleState, jobs: state.jobs,
            jobRunner: services.jobRunner, fencing: leadership.fencing, suspension: leadership.suspension,
            cycleObserver: cycleObserver, facts: services.factFetcher, actions: actionExecutor,
            cycleReporter: cycleReporter,
            cycleFinisher: cycleFinisher, upgrades: operations.upgrades.supervisor, rules: ports.rules,
            observer: ports.observer, time: ports.time, log: ports.logger)
    }
}
