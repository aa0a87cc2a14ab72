// The components that hold the state which the rest of the loop reads.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts

struct StateLayer {
    let wakeUp: WakeUpSignal
    let config: ActiveConfiguration
    let cluster: ClusterCache
    let postgres: PostgresStateCache
    let ruleState: RuleStateHolder
    let jobs: JobStatus
    let requests: RequestQueue
    let rateLimiter: CycleRateLimiter
    let lease: LeaseStatus
    let flightRecord: FlightRecordKeeper
    let failsafe: FailsafeMembership
    let takeoverLists: TakeoverLists
    let syncPlanner: SyncPlanner
    let heartbeatFailures: HeartbeatFailures
    let cloneGuard: CloneGuard

    init(ports: AgentPorts, configuration: LayeredConfiguration, wakeUp: WakeUpSignal) {
        self.wakeUp = wakeUp
        config = ActiveConfiguration(layered: configuration, host: ports.host, time: ports.time, log: ports.logger)
        cluster = ClusterCache()
        postgres = PostgresStateCache(at: ports.time.now)
        ruleState = RuleStateHolder()
        jobs = JobStatus()
        requests = RequestQueue(wakeUp: wakeUp, host: ports.host, time: ports.time, log: ports.logger)
        rateLimiter = CycleRateLimiter(at: ports.time.now)
        lease = LeaseStatus(
            config: config, postgres: postgres, ruleState: ruleState, agentID: ports.instance.id,
            leaseGuard: ports.leaseGuard, time: ports.time)
        flightRecord = FlightRecordKeeper(
            config: config, recording: ports.flightRecorder, time: ports.time, log: ports.logger)
        failsafe = FailsafeMembership(
            config: config, cluster: cluster, lease: lease, host: ports.host, time: ports.time)
        takeoverLists = TakeoverLists(
            config: config, cluster: cluster, ruleState: ruleState, jobs: jobs, requests: requests, dcs: ports.dcs,
            leaseGuard: ports.leaseGuard, monitor: ports.server.monitor, time: ports.time, log: ports.logger)
        heartbeatFailures = HeartbeatFailures()
        syncPlanner = SyncPlanner(config: config, heartbeats: heartbeatFailures, time: ports.time, log: ports.logger)
        cloneGuard = CloneGuard(
            config: config, cluster: cluster, postgres: postgres, bootstrapper: ports.server.bootstrapper,
            time: ports.time)
    }
}
