// The components that ensure that at most one member accepts writes.

import PatroniPorts

struct LeadershipLayer {
    let fencing: FencingController
    let suspension: SuspensionController
    let heartbeats: HeartbeatService
    let dcsRollbackHandler: DCSRollbackHandler
    let lockClient: LeaderLockClient
    let leaseKeeper: LeaseKeeper
    let syncReplication: SyncReplicationManager
    let observationBuilder: ObservationBuilder
    let failsafeService: FailsafeService

    init(ports: AgentPorts, state: StateLayer, status: StatusLayer) {
        fencing = FencingController(
            config: state.config, jobs: state.jobs, lease: state.lease, takeoverLists: state.takeoverLists,
            flightRecord: state.flightRecord, leaseGuard: ports.leaseGuard, time: ports.time, log: ports.logger)
        suspension = SuspensionController(
            config: state.config, postgres: state.postgres, ruleState: state.ruleState, jobs: state.jobs,
            lease: state.lease,
            takeoverLists: state.takeoverLists, fencing: fencing, board: status.statusBoard,
            flightRecord: state.flightRecord, postmaster: ports.server.postmaster, time: ports.time,
            log: ports.logger)
        heartbeats = HeartbeatService(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            lease: state.lease, takeoverLists: state.takeoverLists, leaderMonitor: status.leaderMonitor,
            seals: status.sealKeeper,
            suspension: suspension, fencing: fencing, heartbeatFailures: state.heartbeatFailures,
            syncPlanner: state.syncPlanner, board: status.statusBoard, wakeUp: state.wakeUp, dcs: ports.dcs,
            peers: ports.peers, time: ports.time, log: ports.logger)
        dcsRollbackHandler = DCSRollbackHandler(
            config: state.config, cluster: state.cluster, postgres: state.postgres, lease: state.lease,
            duplicates: status.memberKeyGuard, syncPlanner: state.syncPlanner, takeoverLists: state.takeoverLists,
            dcs: ports.dcs, time: ports.time, log: ports.logger)
        lockClient = LeaderLockClient(
            config: state.config, cluster: state.cluster, lease: state.lease, publisher: status.publisher,
            board: status.statusBoard, rollback: dcsRollbackHandler, syncPlanner: state.syncPlanner,
            takeoverLists: state.takeoverLists,
            heartbeats: heartbeats, dcs: ports.dcs, peers: ports.peers, time: ports.time, log: ports.logger)
        leaseKeeper = LeaseKeeper(
            config: state.config, cluster: state.cluster, jobs: state.jobs, lease: state.lease, lockClient: lockClient,
            leaseFile: status.leaseFile, fencing: fencing, suspension: suspension, heartbeats: heartbeats,
            board: status.statusBoard, observer: ports.observer, time: ports.time, log: ports.logger)
        syncReplication = SyncReplicationManager(
            config: state.config, cluster: state.cluster, postgres: state.postgres, jobs: state.jobs,
            lease: state.lease, syncPlanner: state.syncPlanner, takeoverLists: state.takeoverLists,
            heartbeats: heartbeats, board: status.statusBoard, wakeUp: state.wakeUp, dcs: ports.dcs,
            synchronous: ports.server.synchronousCommit, time: ports.time, log: ports.logger)
        observationBuilder = ObservationBuilder(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            jobs: state.jobs, lease: state.lease, requests: state.requests, failsafe: state.failsafe,
            seals: status.sealKeeper, suspension: suspension, duplicates: status.memberKeyGuard,
            cloneGuard: state.cloneGuard,
            walReceiver: status.walReceiver, cascade: status.cascade,
            leaseGuard: ports.leaseGuard, time: ports.time)
        failsafeService = FailsafeService(
            config: state.config, cluster: state.cluster, postgres: state.postgres, lease: state.lease,
            leaseKeeper: leaseKeeper, failsafe: state.failsafe, observations: observationBuilder,
            publisher: status.publisher,
            board: status.statusBoard, wakeUp: state.wakeUp, peers: ports.peers, time: ports.time, log: ports.logger)
    }
}
