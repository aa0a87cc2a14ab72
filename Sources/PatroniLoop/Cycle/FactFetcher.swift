// Fetches the facts that the rules request during an HA cycle.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class FactFetcher {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let leaderMonitor: LeaderMonitor
    private let failsafeService: FailsafeService
    private let peers: any PeerClient
    private let monitor: any ServerMonitoring
    private let replication: any ReplicationControl
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, leaderMonitor: LeaderMonitor,
        failsafeService: FailsafeService, peers: any PeerClient, monitor: any ServerMonitoring,
        replication: any ReplicationControl, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.leaderMonitor = leaderMonitor
        self.failsafeService = failsafeService
        self.peers = peers
        self.monitor = monitor
        self.replication = replication
        self.time = time
    }

    private var me: MemberName { config.name }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    func fetch(_ request: FactRequest, isolation: isolated any Actor = #isolation) async -> StepResult {
        switch request {
        case .statusOfPeers: return .peers(await peerStatuses())
        case .failsafe(let members, let deadline): return await failsafeService.check(members, by: deadline)
        case .leaderReachability(let leader, let names):
            let members = names.compactMap(cluster.lastKnownMember)
            return .membersReachingLeader(
                await peers.membersReaching(leader, among: members, by: now + .milliseconds(500)))
        case .liveness: return .liveness(await monitor.checkLiveness(by: now + .milliseconds(800)))
        case .upstream(let target):
            let (upstream, deadline) = (cluster.upstream(for: target, settings), now + Timeouts.query)
            let state = await withDeadline(deadline + Timeouts.queryGrace, time: time) { [replication] in
                await replication.compare(with: upstream, by: deadline)
            }
            return .upstream(state ?? .upToDate)
        }
    }

    private func peerStatuses() async -> [PeerStatus] {
        let others = Situation.otherMembers(
            cluster: cluster.current, last: cluster.lastWithLeader, me: me, isFailsafe: settings.isFailsafeModeEnabled)
        // A leader that is known to be unresponsive is not queried, because its timeout would delay the failover.
        let unresponsive = leaderMonitor.unresponsiveLeader
        let skipped = others.filter { $0.name == unresponsive }.map { PeerStatus(name: $0.name, response: nil) }
        return await peers.status(of: others.filter { $0.name != unresponsive }, by: now + .seconds(2)) + skipped
    }
}
