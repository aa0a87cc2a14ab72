// Checks whether a rotation can start, and determines the nodes that take part in it.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

struct RotationPlan: Sendable {
    struct Node: Sendable, Equatable {
        var name: String
        var address: String
        var isWitness = false
        var isUp = true
    }

    var participants: [Node] = []
    var skipped: [String] = []

    /// Divides `nodes` into participants and skipped nodes. A rotation that is being resumed gains no participants,
    /// because they would lack the earlier steps.
    init(_ kind: RotationKind, nodes: [Node], skipping: [String], record: RotationRecord) throws(NodeError) {
        if let unknown = skipping.first(where: { name in
            !nodes.contains { $0.name == name } && !record.skipped.contains(name)
        }) {
            throw NodeError(
                "could not skip \"\(unknown)\": no such node (nodes: \(nodes.map(\.name).joined(separator: ", ")))")
        }
        for node in nodes where kind == .ca || !node.isWitness {
            if record.excludes(node.name) || (skipping.contains(node.name) && !node.isUp) {
                skipped.append(node.name)
            } else if skipping.contains(node.name) {
                throw NodeError("could not skip \"\(node.name)\": the node is running")
            } else if node.isUp {
                participants.append(node)
            } else {
                throw NodeError(
                    """
                    \(node.isWitness ? "etcd" : "the agent") on \(node.name) is not responding
                    HINT: Start that node, or remove it with "patroni remove". To continue without it, use --skip \
                    \(node.name). It then stays out of the cluster until you give it the new credentials.
                    """)
            }
        }
    }

    /// Returns the etcd members or, with an external DCS, the members that have a key in it.
    static func clusterNodes(_ host: Host, _ local: NodeRecord, _ cluster: Cluster) async throws(NodeError) -> [Node] {
        var nodes: [Node] = []
        for member in cluster.members {
            guard let url = member.apiURL.flatMap(MemberURL.init) else { continue }
            let isUp = await SetupPreflight.isListening(url.port, at: url.host)
            nodes.append(Node(name: member.name.text, address: url.host, isUp: isUp))
        }
        guard local.runsEtcd else { return nodes.sorted { $0.name < $1.name } }
        let admin = try EtcdAdmin(host, local)
        let etcd = try await admin.clusterStatus()
        if let foreign = nodes.first(where: { node in node.isUp && !etcd.members.contains { $0.name == node.name } }) {
            throw NodeError("member \"\(foreign.name)\" was not set up by \"patroni join\"\n\(manualProcedureHint)")
        }
        let statuses = try await MaintenanceKeys(admin: admin, etcdURL: try admin.healthyVoterURL(in: etcd))
            .valuesByNode(.status)
        return etcd.members.map { member in
            let agent = nodes.first { $0.name == member.name }
            let isWitness =
                agent == nil && statuses[member.name].flatMap(NodeStatus.init(jsonText:))?.witnessAddress != nil
            return Node(
                name: member.displayName, address: member.address, isWitness: isWitness,
                isUp: !member.isLearner && (isWitness ? member.isHealthy : agent?.isUp == true))
        }
    }

    static let manualProcedureHint = "HINT: See \"Manually configured clusters\" in rotation.md."

    /// Throws if the cluster is not in a state in which its credentials can change.
    static func requireStableCluster(_ cluster: Cluster) throws(NodeError) {
        guard cluster.leaderMember != nil else {
            throw NodeError("the cluster has no leader\nHINT: Check \"patronictl why\".")
        }
        // The claim of a command is checked later, because it might have expired.
        if cluster.claim?.isHeldByCommand != true, let obstacle = cluster.obstacle(toStarting: .rotation) {
            throw NodeError(obstacle.multilineText)
        }
        if cluster.members.contains(where: \.isPaused) {
            throw NodeError("the cluster is in maintenance mode\nHINT: Run \"patronictl resume\" first.")
        }
    }
}
