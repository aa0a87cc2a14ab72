// The components that determine and publish this member's status.

import PatroniClusterModel
import PatroniPorts

struct StatusLayer {
    let leaderMonitor: LeaderMonitor
    let sealKeeper: SealKeeper
    let memberKeyGuard: MemberKeyGuard
    let rebootVerifier: RebootVerifier
    let rebootWitness: RebootWitness
    let walReceiver: WALReceiverMonitor
    let cascade: CascadeMonitor
    let citusWorker: CitusWorker
    let citusCoordinator: CitusCoordinator
    let memberStatus: MemberStatus
    let statusBoard: StatusBoard
    let leaseFile: LeaseFile
    let syncOptOut: SyncStandbyOptOut
    let publisher: StatusPublisher
    let lostWALReporter: LostWALReporter

    init(ports: AgentPorts, state: StateLayer) {
        leaderMonitor = LeaderMonitor(
            config: state.config, cluster: state.cluster, postgres: state.postgres,
            wakeUp: state.wakeUp, monitor: ports.server.monitor,
            archiver: ports.server.archiver, time: ports.time, log: ports.logger)
        sealKeeper = SealKeeper(
            config: state.config, cluster: state.cluster, postgres: state.postgres, leaderMonitor: leaderMonitor,
            takeoverLists: state.takeoverLists, replication: ports.server.replication, host: ports.host,
            time: ports.time, log: ports.logger)
        memberKeyGuard = MemberKeyGuard(
            instance: ports.instance, config: state.config, cluster: state.cluster, postgres: state.postgres,
            lease: state.lease, dcs: ports.dcs, time: ports.time, log: ports.logger)
        rebootVerifier = RebootVerifier(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            requests: state.requests, duplicates: memberKeyGuard, wakeUp: state.wakeUp, agentID: ports.instance.id,
            dcs: ports.dcs, peers: ports.peers, monitor: ports.server.monitor, time: ports.time, log: ports.logger)
        rebootWitness = RebootWitness(
            cluster: state.cluster, peers: ports.peers, replication: ports.server.replication, time: ports.time)
        walReceiver = WALReceiverMonitor(
            config: state.config, cluster: state.cluster, ruleState: state.ruleState, jobs: state.jobs,
            wakeUp: state.wakeUp,
            replication: ports.server.replication, time: ports.time)
        cascade = CascadeMonitor(
            config: state.config, cluster: state.cluster, requests: state.requests, wakeUp: state.wakeUp,
            peers: ports.peers, monitor: ports.server.monitor, time: ports.time, log: ports.logger)
        citusWorker = CitusWorker(
            config: state.config, lease: state.lease, citus: ports.citus, peers: ports.peers, time: ports.time,
            log: ports.logger)
        citusCoordinator = CitusCoordinator(
            config: state.config, postgres: state.postgres, jobs: state.jobs, lease: state.lease, citus: ports.citus,
            time: ports.time, log: ports.logger)
        memberStatus = MemberStatus(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            jobs: state.jobs)
        statusBoard = StatusBoard(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            lease: state.lease, requests: state.requests, memberStatus: memberStatus, rateLimiter: state.rateLimiter,
            failsafe: state.failsafe, heartbeatFailures: state.heartbeatFailures, duplicates: memberKeyGuard,
            cloneGuard: state.cloneGuard,
            citusCoordinator: citusCoordinator, statusHolder: ports.status, leaseGuard: ports.leaseGuard,
            host: ports.host)
        leaseFile = LeaseFile(
            config: state.config, postgres: state.postgres, jobs: state.jobs, lease: state.lease,
            failsafe: state.failsafe, takeoverLists: state.takeoverLists, host: ports.host, time: ports.time)
        syncOptOut = SyncStandbyOptOut(
            config: state.config, cluster: state.cluster, postgres: state.postgres, requests: state.requests,
            dcs: ports.dcs, time: ports.time, log: ports.logger)
        publisher = StatusPublisher(
            config: state.config, cluster: state.cluster, postgres: state.postgres, ruleState: state.ruleState,
            lease: state.lease, leaseFile: leaseFile, requests: state.requests, memberStatus: memberStatus,
            board: statusBoard, duplicates: memberKeyGuard, cloneGuard: state.cloneGuard, failsafe: state.failsafe,
            seals: sealKeeper, takeoverLists: state.takeoverLists,
            heartbeatFailures: state.heartbeatFailures, syncOptOut: syncOptOut, citusWorker: citusWorker,
            dcs: ports.dcs, monitor: ports.server.monitor, leaseGuard: ports.leaseGuard, time: ports.time,
            log: ports.logger)
        lostWALReporter = LostWALReporter(
            config: state.config, board: statusBoard, flightRecord: state.flightRecord, lostWAL: ports.server.lostWAL,
            notifier: ports.notifier, time: ports.time)
    }
}
