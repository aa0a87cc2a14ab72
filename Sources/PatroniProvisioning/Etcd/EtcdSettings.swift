// The configuration file of this node's etcd member.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The environment variables that patroni-etcd.service passes to etcd. systemd interprets quotes, backslashes and line
/// breaks in the file, so only values that need no escaping are written.
struct EtcdSettings: Sendable {
    static let defaultBackendQuotaBytes: Int64 = 2 << 30

    let layout: NodeLayout

    /// The backend quota in bytes that the file currently specifies.
    var backendQuotaBytes: Int64 {
        let quota = value(of: "ETCD_QUOTA_BACKEND_BYTES").flatMap { Int64($0.filter(\.isNumber)) }
        return quota.flatMap { $0 > 0 ? $0 : nil } ?? Self.defaultBackendQuotaBytes
    }

    var dataDirectory: FilePath { value(of: "ETCD_DATA_DIR").map { FilePath($0) } ?? layout.etcdDataDirectory }
    var walDirectory: FilePath {
        value(of: "ETCD_WAL_DIR").map { FilePath($0) } ?? dataDirectory.appending("member/wal")
    }

    private func value(of name: String) -> String? {
        let lines = ((try? FileReading.text(layout.etcdSettingsFile)) ?? "").split(whereSeparator: \.isNewline)
        return lines.last { $0.hasPrefix(name + "=") }.map {
            $0.dropFirst(name.count + 1).filter { !"\"'".contains($0) }
        }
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
        for name in [node.name, node.scope] { try NodeRecord.validateName(name, describedAs: "name") }
        for url in [client, peer] + others.map(\.peerURL) { try Self.validateMemberURL(url) }
        // etcd identifies the other members by their URLs, so a name that is empty or unsafe can be replaced.
        let members =
            others.enumerated().map { index, member in
                "\(NodeRecord.isValid(name: member.name) ? member.name : "_\(index)")=\(member.peerURL)"
            } + ["\(node.name)=\(peer)"]
        let text = """
            # Configuration of the etcd member on this node.
            # After a change, run "systemctl restart patroni-etcd" on one node at a time.
            ETCD_NAME=\(node.name)
            ETCD_DATA_DIR=\(layout.etcdDataDirectory)

            # URLs for clients (the agents) and for peers (the other etcd members).
            ETCD_LISTEN_CLIENT_URLS=\(client)
            ETCD_ADVERTISE_CLIENT_URLS=\(client)
            ETCD_LISTEN_PEER_URLS=\(peer)
            ETCD_INITIAL_ADVERTISE_PEER_URLS=\(peer)

            # Used only at the first start. Afterwards, etcd reads the member list from its data directory.
            ETCD_INITIAL_CLUSTER=\(members.joined(separator: ","))
            ETCD_INITIAL_CLUSTER_STATE=\(others.isEmpty ? "new" : "existing")
            ETCD_INITIAL_CLUSTER_TOKEN=\(node.scope)

            # Clients and peers must present a certificate signed by the cluster's CA.
            # etcd loads a renewed certificate without a restart.
            ETCD_CLIENT_CERT_AUTH=true
            ETCD_TRUSTED_CA_FILE=\(layout.etcdCACertificate)
            ETCD_CERT_FILE=\(layout.etcdCertificateAndKeyFile)
            ETCD_KEY_FILE=\(layout.etcdCertificateAndKeyFile)
            ETCD_PEER_CLIENT_CERT_AUTH=true
            ETCD_PEER_TRUSTED_CA_FILE=\(layout.etcdCACertificate)
            ETCD_PEER_CERT_FILE=\(layout.etcdCertificateAndKeyFile)
            ETCD_PEER_KEY_FILE=\(layout.etcdCertificateAndKeyFile)

            # Old key revisions are compacted after one hour. patroni-care defragments etcd to reclaim the space.
            ETCD_AUTO_COMPACTION_MODE=periodic
            ETCD_AUTO_COMPACTION_RETENTION=1h
            # Maximum database size in bytes. etcd rejects writes if the database exceeds it.
            ETCD_QUOTA_BACKEND_BYTES=\(Self.defaultBackendQuotaBytes)
            # Prevents a member from forcing an election when it reconnects after a network partition.
            ETCD_PRE_VOTE=true

            """
        try OwnedFile.write(layout.etcdSettingsFile, text, for: .group(of: layout.etcdUser))
    }
}

extension NodeRecord {
    static func isValid(name: String) -> Bool { (try? validateName(name, describedAs: "name")) != nil }
}
