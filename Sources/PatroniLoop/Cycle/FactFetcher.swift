// Fetches the facts that the rules request during an HA cycle.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class FactFetcher {
    /// When each replica last failed its test write.
    private var lastStalls: [MemberName: Moment] = [:]

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let leaderMonitor: LeaderMonitor
    private let failsafeService: FailsafeService
    private let board: StatusBoard
    private let peers: any PeerClient
    private let monitor: any ServerMonitoring
    private let replication: any ReplicationControl
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, leaderMonitor: LeaderMonitor,
        failsafeService: FailsafeService, board: StatusBoard, peers: any PeerClient, monitor: any ServerMonitoring,
        replication: any ReplicationControl, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.leaderMonitor = leaderMonitor
        self.failsafeService = failsafeService
        self.board = board
        self.peers = peers
        self.monitor = monitor
        self.replication = replication
        self.time = time
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    func fetch(_ request: FactRequest, isolation: isolated any Actor = #isolation) async -> CycleStepResult {
        switch request {
        case .statusOfPeers: return .peerStatuses(await peerStatuses())
        case .failsafeConsent(let members, let deadline):
            return await failsafeService.requestConsent(from: members, by: deadline)
        case .leaderReachability(let leader, let names):
            let members = names.compactMap(cluster.lastKnownMember)
            return .membersReachingLeader(
                await peers.membersReaching(leader, among: members, by: now + .milliseconds(500)))
        case .ownPrimaryLiveness: return .ownPrimaryLiveness(await monitor.checkLiveness(by: now + .milliseconds(800)))
        case .storageOfPeers(let names): return .storageOfPeers(await storage(of: names))
        case .serverOfFormerLeader(let name):
            let saved = cluster.rollbackDetector.lastSeen.unfencedLeader
            guard let member = cluster.lastKnownMember(name) ?? saved else {
                return .isFormerLeaderServerRunning(false)
            }
            return .isFormerLeaderServerRunning(
                await monitor.isServerRunning(onLeader: member, silentSince: now, by: now + .seconds(2)))
        case .upstreamSettingsCheck(let target):
            let (upstream, deadline) = (cluster.upstream(for: target, settings), now + Timeouts.query)
            let state = await withDeadline(deadline + Timeouts.queryOverrunGrace, time: time) { [replication] in
                await replication.compareRecoverySettings(with: upstream, by: deadline)
            }
            return .upstreamSettingsChecked(state ?? .upToDate)
        }
    }

    /// Omits a replica whose storage works, unless it has worked for `ttl` and the DCS accepts writes. Shared storage can
    /// return to one member after another, and a full DCS renews a lock but grants no new one.
    func storage(of names: [MemberName], isolation: isolated any Actor = #isolation) async -> [MemberName: Bool] {
        let (peers, deadline) = (peers, now + .seconds(2))
        let results = await names.compactMap(cluster.lastKnownMember).queryAll {
            await peers.probe(.storage, on: $0, by: deadline)?.isStorageWritable
        }.compactMapValues(\.self)
        lastStalls = lastStalls.filter { now - $0.value < settings.ttl }
        for (name, isWritable) in results where !isWritable { lastStalls[name] = now }
        return results.filter { !$0.value || lastStalls[$0.key] == nil && board.dcsWriteError == nil }
    }

    func peerStatuses() async -> [PeerStatus] {
        let others = Situation.otherMembers(
            cluster: cluster.current, lastClusterWithLeader: cluster.lastWithLeader, me: me,
            isFailsafe: settings.isFailsafeModeEnabled)
        // A leader that is known to be unresponsive is not queried, because its timeout would delay the failover.
        let unresponsive = leaderMonitor.unresponsiveLeader
        let skipped = others.filter { $0.name == unresponsive }.map { PeerStatus(name: $0.name, response: nil) }
        return await peers.status(of: others.filter { $0.name != unresponsive }, by: now + Situation.peerQueryTimeout)
            + skipped
    }
}
