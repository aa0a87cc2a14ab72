// The configuration file of this node's etcd member.

import PatroniPlatform
import PatroniSupport

/// The environment variables that patroni-etcd.service passes to etcd. systemd interprets quotes, backslashes and line
/// breaks in the file, so only values that need no escaping are written.
struct EtcdSettings: Sendable {
    static let defaultBackendQuotaBytes: Int64 = 2 << 30

    let layout: NodeLayout

    /// The backend quota in bytes that the file currently specifies.
    var backendQuotaBytes: Int64 {
        let lines = ((try? FileReading.text(layout.etcdSettingsFile)) ?? "").split(separator: "\n")
        let value = lines.last { $0.hasPrefix("ETCD_QUOTA_BACKEND_BYTES=") }.flatMap { Int64($0.filter(\.isNumber)) }
        return value.flatMap { $0 > 0 ? $0 : nil } ?? Self.defaultBackendQuotaBytes
    }

    /// Whether etcd's data and WAL are in their default location.
    var usesDefaultDirectories: Bool {
        let lines = ((try? FileReading.text(layout.etcdSettingsFile)) ?? "").split(separator: "\n").map(String.init)
        let directories = lines.filter { $0.contains("ETCD_DATA_DIR") || $0.contains("ETCD_WAL_DIR") }
        return directories == ["ETCD_DATA_DIR=\(layout.etcdDataDirectory)"]
    }

    /// Throws unless the URL has the form `https://HOST:PORT`. Member URLs are untrusted input, because every etcd
    /// client can change them.
    static func validateMemberURL(_ url: String) throws(NodeError) {
        let pattern = #/https://(?:[A-Za-z0-9][A-Za-z0-9._\-]*|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}/#
        guard url.wholeMatch(of: pattern.matchingSemantics(.unicodeScalar)) == nil else { return }
        throw NodeError(
            "invalid etcd member URL \(JSON.string(url).text()): expected https://HOST:PORT", isPermanent: true)
    }

    /// Writes etcd's configuration file. `others` are the existing etcd members. The list is empty for a new cluster.
    func write(for node: NodeRecord, joining others: [EtcdClusterStatus.Member]) throws(NodeError) {
        let (client, peer) = (layout.etcdClientURL(at: node.address), layout.etcdPeerURL(at: node.address))
        for name in [node.name, node.scope] { try NodeRecord.validateName(name, describedAs: "the name") }
        for url in [client, peer] + others.map(\.peerURL) { try Self.validateMemberURL(url) }
        // etcd identifies the other members by their URLs, so a name that is empty or unsafe can be replaced.
        let members =
            others.enumerated().map { index, member in
                "\(NodeRecord.isValid(name: member.name) ? member.name : "_\(index)")=\(member.peerURL)"
            } + ["\(node.name)=\(peer)"]
        let text = """
            # This machine's member of etcd. After a change: systemctl restart patroni-etcd, on one machine at a time.
            ETCD_NAME=\(node.name)
            ETCD_DATA_DIR=\(layout.etcdDataDirectory)

            # Where agents and the other members reach it.
            ETCD_LISTEN_CLIENT_URLS=\(client)
            ETCD_ADVERTISE_CLIENT_URLS=\(client)
            ETCD_LISTEN_PEER_URLS=\(peer)
            ETCD_INITIAL_ADVERTISE_PEER_URLS=\(peer)

            # These count at the first start only; afterwards etcd remembers its members.
            ETCD_INITIAL_CLUSTER=\(members.joined(separator: ","))
            ETCD_INITIAL_CLUSTER_STATE=\(others.isEmpty ? "new" : "existing")
            ETCD_INITIAL_CLUSTER_TOKEN=\(node.scope)

            # Only certificates of the cluster's authority get in. etcd reads a renewed one without a restart.
            ETCD_CLIENT_CERT_AUTH=true
            ETCD_TRUSTED_CA_FILE=\(layout.etcdCACertificate)
            ETCD_CERT_FILE=\(layout.etcdCertificateAndKeyFile)
            ETCD_KEY_FILE=\(layout.etcdCertificateAndKeyFile)
            ETCD_PEER_CLIENT_CERT_AUTH=true
            ETCD_PEER_TRUSTED_CA_FILE=\(layout.etcdCACertificate)
            ETCD_PEER_CERT_FILE=\(layout.etcdCertificateAndKeyFile)
            ETCD_PEER_KEY_FILE=\(layout.etcdCertificateAndKeyFile)

            # Old versions of keys are dropped after an hour, and patroni-care gives their space back.
            ETCD_AUTO_COMPACTION_MODE=periodic
            ETCD_AUTO_COMPACTION_RETENTION=1h
            # Above so many bytes etcd refuses writes.
            ETCD_QUOTA_BACKEND_BYTES=\(Self.defaultBackendQuotaBytes)
            # A member that returns from a partition does not depose the leader.
            ETCD_PRE_VOTE=true

            """
        try OwnedFile.write(layout.etcdSettingsFile, text, for: .group(of: layout.etcdUser))
    }
}

extension NodeRecord {
    static func isValid(name: String) -> Bool { (try? validateName(name, describedAs: "the name")) != nil }
}
