// The components that run before and between HA cycles.

import PatroniPorts

struct ControlLayer {
    let startup: Startup
    let eventWatcher: EventWatcher
    let missingDataWarning: MissingDataWarning
    let shutdownDelay: ShutdownDelay
    let failoverDrill: FailoverDrill
    let requestExecutor: RequestExecutor
    let scheduler: CycleScheduler

    init(
        ports: AgentPorts, state: StateLayer, status: StatusLayer, leadership: LeadershipLayer, services: ServiceLayer,
        operations: OperationLayer
    ) {
        startup = Startup(
            config: state.config, postgres: state.postgres, ruleState: state.ruleState, requests: state.requests,
            lease: state.lease, leaseKeeper: leadership.leaseKeeper, leaseFile: status.leaseFile,
            failsafe: state.failsafe, seals: status.sealKeeper, stateFiles: services.stateFiles,
            postgresObserver: services.postgresObserver,
            flightRecord: state.flightRecord, lostWALReporter: status.lostWALReporter, instance: ports.instance,
            dcs: ports.dcs, peers: ports.peers, upgrader: ports.server.upgrader, restorer: ports.server.restorer,
            time: ports.time, log: ports.logger)
        eventWatcher = EventWatcher(
            config: state.config, cluster: state.cluster, leaderMonitor: status.leaderMonitor,
            wakeUp: state.wakeUp, dcs: ports.dcs, monitor: ports.server.monitor, time: ports.time)
        missingDataWarning = MissingDataWarning(
            config: state.config, cluster: state.cluster, postgres: state.postgres, jobs: state.jobs,
            requests: state.requests, time: ports.time, log: ports.logger)
        shutdownDelay = ShutdownDelay(
            config: state.config, cluster: state.cluster, requests: state.requests, dcs: ports.dcs, time: ports.time,
            log: ports.logger)
        failoverDrill = FailoverDrill(
            config: state.config, postgres: state.postgres, jobs: state.jobs, lease: state.lease,
            leaseKeeper: leadership.leaseKeeper, requests: state.requests, postgresObserver: services.postgresObserver,
            board: status.statusBoard, flightRecord: state.flightRecord, dcs: ports.dcs,
            postmaster: ports.server.postmaster, time: ports.time, log: ports.logger)
        requestExecutor = RequestExecutor(
            postgres: state.postgres, jobs: state.jobs, jobRunner: services.jobRunner,
            jobDispatcher: operations.jobDispatcher, requests: state.requests,
            observations: leadership.observationBuilder,
            drill: failoverDrill, flightRecord: state.flightRecord,
            wakeUp: state.wakeUp, time: ports.time, log: ports.logger)
        scheduler = CycleScheduler(
            config: state.config, lease: state.lease, requests: state.requests, requestExecutor: requestExecutor,
            syncReplication: leadership.syncReplication, rateLimiter: state.rateLimiter, wakeUp: state.wakeUp,
            time: ports.time)
    }
}
