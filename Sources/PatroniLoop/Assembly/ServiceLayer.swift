// The components that both the jobs and the HA cycle use.

import PatroniClusterModel
import PatroniPorts

struct ServiceLayer {
    let configApplier: ConfigurationApplier
    let stateFiles: StateFiles
    let postgresObserver: PostgresObserver
    let jobRunner: JobRunner
    let handover: HandoverMonitor
    let shutdown: ShutdownCoordinator
    let checkpointer: Checkpointer
    let deletionCheck: DataDeletionCheck
    let upgradePlan: ReplacementPlanClient<MajorUpgrade>
    let restorePlan: ReplacementPlanClient<ClusterRestore>
    let upgradeFiles: UpgradeFiles
    let replacementChecks: ReplacementChecks
    let factFetcher: FactFetcher
    let shutdownFence: ShutdownFence
    let stalledShutdown: StalledShutdownMonitor

    init(ports: AgentPorts, state: StateLayer, status: StatusLayer, leadership: LeadershipLayer) {
        configApplier = ConfigurationApplier(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            lease: state.lease, leaseKeeper: leadership.leaseKeeper, requests: state.requests, dcs: ports.dcs,
            configurator: ports.server.configuration, leaseGuard: ports.leaseGuard, callbacks: ports.callbacks,
            notifier: ports.notifier, statusHolder: ports.status, host: ports.host, time: ports.time, log: ports.logger)
        stateFiles = StateFiles(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            jobs: state.jobs, lease: state.lease, host: ports.host, time: ports.time, log: ports.logger)
        postgresObserver = PostgresObserver(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            jobs: state.jobs, requests: state.requests, leaseKeeper: leadership.leaseKeeper,
            suspension: leadership.suspension, monitor: ports.server.monitor, time: ports.time)
        jobRunner = JobRunner(
            config: state.config, ruleState: state.ruleState, jobs: state.jobs, leaseKeeper: leadership.leaseKeeper,
            board: status.statusBoard, flightRecord: state.flightRecord, lostWALReporter: status.lostWALReporter,
            stateFiles: stateFiles, wakeUp: state.wakeUp, time: ports.time, log: ports.logger)
        handover = HandoverMonitor(
            config: state.config, postgres: state.postgres, peers: ports.peers,
            postmaster: ports.server.postmaster, archiver: ports.server.archiver, time: ports.time)
        factFetcher = FactFetcher(
            config: state.config, cluster: state.cluster, leaderMonitor: status.leaderMonitor,
            failsafeService: leadership.failsafeService, board: status.statusBoard, peers: ports.peers,
            monitor: ports.server.monitor,
            replication: ports.server.replication, time: ports.time)
        stalledShutdown = StalledShutdownMonitor(
            config: state.config, cluster: state.cluster, postgres: state.postgres,
            postgresObserver: postgresObserver, ruleState: state.ruleState,
            observations: leadership.observationBuilder, factFetcher: factFetcher, lease: state.lease,
            leaseKeeper: leadership.leaseKeeper, dcs: ports.dcs, postmaster: ports.server.postmaster,
            monitor: ports.server.monitor, time: ports.time, log: ports.logger)
        shutdownFence = ShutdownFence(
            config: state.config, lease: state.lease, leaseKeeper: leadership.leaseKeeper, dcs: ports.dcs,
            postmaster: ports.server.postmaster, time: ports.time, log: ports.logger)
        shutdown = ShutdownCoordinator(
            cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState, jobs: state.jobs,
            jobRunner: jobRunner, lease: state.lease, leaseKeeper: leadership.leaseKeeper,
            observations: leadership.observationBuilder, postgresObserver: postgresObserver,
            suspension: leadership.suspension, publisher: status.publisher, board: status.statusBoard,
            memberStatus: status.memberStatus, citusWorker: status.citusWorker, handover: handover,
            stalledShutdown: stalledShutdown, fence: shutdownFence, flightRecord: state.flightRecord, dcs: ports.dcs,
            peers: ports.peers,
            postmaster: ports.server.postmaster, monitor: ports.server.monitor, callbacks: ports.callbacks,
            time: ports.time, log: ports.logger)
        checkpointer = Checkpointer(
            config: state.config, postgres: state.postgres, lease: state.lease, requests: state.requests,
            wakeUp: state.wakeUp, postmaster: ports.server.postmaster, time: ports.time, log: ports.logger)
        deletionCheck = DataDeletionCheck(
            config: state.config, lease: state.lease, dcs: ports.dcs, monitor: ports.server.monitor, time: ports.time)
        upgradePlan = ReplacementPlanClient(
            config: state.config, cluster: state.cluster, lease: state.lease, dcs: ports.dcs, time: ports.time,
            log: ports.logger)
        restorePlan = ReplacementPlanClient(
            config: state.config, cluster: state.cluster, lease: state.lease, dcs: ports.dcs, time: ports.time,
            log: ports.logger)
        upgradeFiles = UpgradeFiles(
            cluster: state.cluster, postgres: state.postgres, applier: configApplier, upgrader: ports.server.upgrader,
            postmaster: ports.server.postmaster, monitor: ports.server.monitor, time: ports.time)
        replacementChecks = ReplacementChecks(
            config: state.config, cluster: state.cluster, restorePlan: restorePlan, upgrader: ports.server.upgrader,
            restorer: ports.server.restorer, time: ports.time)
    }
}
