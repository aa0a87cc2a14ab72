// Reports to a rebooted leader which agent this member reaches at the leader's address.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class RebootWitness {
    /// The time in which a restarted WAL receiver streams again if its upstream server is running.
    private static let reconnectionTime: Duration = .milliseconds(500)

    /// The agent for which the WAL receiver was last restarted.
    private var lastNewAgentID: String?

    private let cluster: ClusterCache
    private let peers: any PeerClient
    private let replication: any ReplicationControl
    private let time: any TimeSource

    init(cluster: ClusterCache, peers: any PeerClient, replication: any ReplicationControl, time: any TimeSource) {
        self.cluster = cluster
        self.peers = peers
        self.replication = replication
        self.time = time
    }

    /// A host that loses power closes no connection, so this member might still appear to stream from it. If a new agent
    /// responds at the leader's address, the WAL receiver is therefore restarted once.
    func identifyAgent(atAddressOf name: MemberName) async -> String? {
        guard let state = cluster.current, state.leaderName == name, let leader = state.member(name),
            let id = await peers.probe(.agent, on: leader, by: time.now + .seconds(1))?.agentID
        else { return nil }
        if id != leader.instance?.id, id != lastNewAgentID {
            lastNewAgentID = id
            if await replication.restartWALReceiver() { await time.sleep(until: time.now + Self.reconnectionTime) }
        }
        return id
    }
}
