// Checks that this node can become an etcd member, before it is added.

import PatroniPlatform
import PatroniSupport

struct EtcdJoinCheck: Sendable {
    let host: Host

    /// Checks that the installed etcd version is compatible and that no firewall blocks etcd's ports. Only healthy
    /// voters are probed, so a failed connection indicates a firewall.
    func run(_ etcdStatus: EtcdClusterStatus, address: String) async throws(NodeError) {
        let installed = try await host.tools.run(["etcd", "--version"]).split(separator: "\n").first?
            .split(separator: " ").last
        if let obstacle = Self.versionProblem(installed: String(installed ?? ""), etcdStatus) {
            throw NodeError(obstacle, isPermanent: true)
        }
        let ports = [host.layout.ports.etcdClients, host.layout.ports.etcdPeers]
        let peers = etcdStatus.voters.filter { $0.isHealthy && $0.address != address }
        let blocked = await withTaskGroup(of: String?.self) { group in
            for port in ports {
                for peer in peers {
                    group.addTask {
                        for _ in 0..<2 where await SetupPreflight.isListening(port, at: peer.address) { return nil }
                        return "port \(port) on \(peer.displayName) (\(peer.address))"
                    }
                }
                group.addTask { await dropsPackets(port, at: address) ? "port \(port) on this node (\(address))" : nil }
            }
            return await group.reduce(into: [String]()) { if let port = $1 { $0.append(port) } }.sorted()
        }
        guard !blocked.isEmpty else { return }
        throw NodeError(
            """
            could not connect to \(blocked.joinedAsList("and"))
            HINT: Open TCP ports \(ports[0]) and \(ports[1]) between all nodes, in both directions, and run this \
            command again.
            """, isPermanent: true)
    }

    /// Returns whether a firewall drops packets to a port on this node. Without such a firewall, a connection would be
    /// accepted or refused immediately.
    private func dropsPackets(_ port: Int, at address: String) async -> Bool {
        for _ in 0..<2 {
            let start = host.time.now
            if await SetupPreflight.isListening(port, at: address) || host.time.now - start < .seconds(2) {
                return false
            }
        }
        return true
    }

    /// Returns the reason why the installed etcd version cannot join the cluster, or nil if it can. A new member must
    /// have the same minor version as the oldest member, or a version that is a valid upgrade from it.
    static func versionProblem(installed: String, _ etcdStatus: EtcdClusterStatus) -> String? {
        let versions = etcdStatus.voters.compactMap(\.status?.version)
        guard let oldest = versions.min(by: EtcdUpgradePath.isOlder),
            EtcdUpgradePath(localVersion: oldest, oldestMemberVersion: oldest).blocker(toStarting: installed) != nil
        else { return nil }
        return """
            etcd \(installed) on this node cannot join a cluster that runs etcd \(oldest)
            HINT: Install etcd \(oldest.split(separator: ".").prefix(2).joined(separator: ".")) on this node, and run \
            this command again.
            """
    }
}
