// Checks whether a snapshot can be restored safely, given the current state of the PostgreSQL cluster.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct RestoreCheck: Sendable {
    /// The system identifiers of this node's data directory and of the agents that respond.
    var systemIdentifiers: Set<String> = []
    var hasRunningPrimary = false
    /// The names of the agents that respond.
    var respondingMemberNames: Set<String> = []
    /// The addresses at which no agent responds. Witnesses other than this node are included, because they run no
    /// agent.
    var unreachableAddresses: [String] = []

    /// Returns the reason why the snapshot cannot be restored, or nil if it can. `force` skips only the checks that all
    /// nodes will take part in the next leader election.
    func blocker(toRestoring snapshot: SnapshotFile.Contents, scope: String, force: Bool) -> String? {
        guard let identifier = snapshot.systemIdentifier, SystemIdentifier(identifier) != nil else {
            return "the snapshot does not contain cluster \"\(scope)\""
        }
        if let other = systemIdentifiers.subtracting([identifier]).min() {
            return """
                system identifier mismatch: the snapshot has \(identifier), but the database has \(other)
                HINT: Use a snapshot of this cluster that was taken after its last major upgrade.
                """
        }
        if snapshot.isUpgradeUnderway {
            return
                "cannot restore a snapshot that was taken during a major upgrade: it lacks the outcome of that upgrade\nHINT: Use a later snapshot."
        }
        if hasRunningPrimary || force { return nil }
        // Refuse if a running agent is not listed in the snapshot, because a leader election could start before that
        // agent has written its member key.
        let unknown = respondingMemberNames.subtracting(snapshot.memberNames).sorted()
        guard unknown.isEmpty else {
            return """
                restoring could cause data loss: no primary is running, and the snapshot does not list \
                \(unknown.joinedAsList("and")) among the cluster members
                HINT: A node that lacks the latest commits might be promoted. Use a more recent snapshot. If there is \
                none, stop patroni.service on all nodes, restore with --force, and start patroni.service on the most \
                recent primary first.
                """
        }
        let missing = unreachableAddresses.filter { !snapshot.witnessAddresses.contains($0) }
        if missing.isEmpty { return nil }
        return """
            restoring could cause data loss: no primary is running, and the agent on \(missing.joinedAsList("and")) is \
            not responding
            HINT: A node that lacks the latest commits might be promoted. Start patroni.service on every database \
            node. Use --force only if the unresponsive nodes are witnesses (which run only etcd), or if you accept the \
            risk of data loss.
            """
    }
}

extension RestoreCheck {
    init(_ host: Host, _ node: NodeRecord, addresses: [String]) async throws(NodeError) {
        self.init()
        var tls = ClientTLSSettings()
        tls.caFile = host.layout.caCertificate
        tls.identity = TLSIdentity(certificateFile: host.layout.memberCertificateAndKeyFile)
        let http = try NodeError.catching { try HTTPTransport(tls: tls, time: host.time) }
        for address in addresses where address != node.address || node.role != .witness {
            let url = "https://\(Endpoint(host: address, port: host.layout.ports.restAPI))/patroni"
            guard let page = try? await http.send(HTTPRequest(.get, url), by: host.time.now + .seconds(5)).json,
                page["patroni"]?["scope"]?.string == node.scope
            else {
                unreachableAddresses.append(address)
                continue
            }
            if let name = page["patroni"]?["name"]?.string { respondingMemberNames.insert(name) }
            if page["role"] == "primary", page["state"] == "running" { hasRunningPrimary = true }
            if let identifier = page["database_system_identifier"]?.string { systemIdentifiers.insert(identifier) }
        }
        // pg_control starts with the system identifier in every PostgreSQL version.
        if let data = (try? LocalMember(host))?.settings["postgresql"]?["data_dir"]?.string,
            let bytes = try? FileReading.bytes(FilePath(data).appending("global/pg_control")), bytes.count >= 8
        {
            systemIdentifiers.insert(String(bytes.withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) }))
        }
    }
}
