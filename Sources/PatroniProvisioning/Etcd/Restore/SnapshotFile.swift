// Restores an etcd snapshot file, and tests the file beforehand in a temporary etcd server.

import Glibc
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct SnapshotFile: Sendable {
    /// What the snapshot records about one PostgreSQL cluster.
    struct Contents: Sendable, Equatable {
        /// The cluster's system identifier, or nil if the snapshot does not contain the cluster.
        var systemIdentifier: String?
        var isUpgradeUnderway = false
        var memberNames: Set<String> = []
        var witnessAddresses: Set<String> = []
    }

    let host: Host
    let path: FilePath
    /// Whether to accept a copy of etcd's database file, which has no checksum.
    var skipsHashCheck = false

    var size: Int64 {
        var info = stat()
        return stat(path.string, &info) == 0 ? Int64(info.st_size) : 0
    }

    func digest() async throws(NodeError) -> String {
        String(
            try await host.tools.run(["openssl", "dgst", "-sha256", "-r", path.string], within: .seconds(600)).prefix(
                64))
    }

    /// Creates the data directory of the member at `address`. `peers` are the URLs of all members, by address. Each member is
    /// named after its address until it has started, so that all nodes generate the same initial Raft log.
    func restore(into directory: FilePath, address: String, peers: [String: String], token: String)
        async throws(NodeError)
    {
        // etcd 3.4 has no etcdutl, and the etcdctl of 3.6 cannot restore.
        let tool = SystemInfo.findExecutable("etcdutl") == nil ? "etcdctl" : "etcdutl"
        let cluster = peers.map { "\($0.key)=\($0.value)" }.sorted().joined(separator: ",")
        do throws(NodeError) {
            try await host.tools.run(
                [
                    tool, "snapshot", "restore", path.string, "--data-dir", directory.string, "--name", address,
                    "--initial-cluster", cluster,
                    "--initial-advertise-peer-urls", peers[address] ?? "", "--initial-cluster-token", token,
                ] + (skipsHashCheck ? ["--skip-hash-check"] : []), within: .seconds(600))
        } catch {
            throw NodeError(
                "could not restore the snapshot \"\(path)\": \(error.description.prefix(300))\n"
                    + "HINT: A hash error or a crash means that the file is truncated or damaged. "
                    + "Use --skip-hash-check only for a copy of etcd's database file.")
        }
    }

    /// Starts a private etcd on a restored copy in `scratch`, which proves that the installed version can use the snapshot.
    func trialRestoreAndReadContents(scope: String, in scratch: FilePath) async throws(NodeError) -> Contents {
        var ports: Set<UInt16> = []
        for _ in 0..<10 where ports.count < 2 { if let port = SystemInfo.freePort() { ports.insert(port) } }
        let urls = ports.map { "https://127.0.0.1:\($0)" }
        guard urls.count == 2, let timeout = SystemInfo.findExecutable("timeout"),
            let etcd = SystemInfo.findExecutable("etcd")
        else {
            throw NodeError(
                "could not test the snapshot: \"etcd\" or \"timeout\" is not installed, or no local port is free")
        }
        let (data, identity) = (scratch.appending("rehearsal"), host.layout.memberCertificateAndKeyFile)
        try await restore(into: data, address: "127.0.0.1", peers: ["127.0.0.1": urls[1]], token: "rehearsal")
        let tls = ["--", "--peer-"].flatMap { prefix in
            [
                "\(prefix)client-cert-auth", "\(prefix)trusted-ca-file=\(host.layout.caCertificate)",
                "\(prefix)cert-file=\(identity)", "\(prefix)key-file=\(identity)",
            ]
        }
        // `timeout` stops the server if this command is killed.
        let arguments = [
            "-k", "5", "300", etcd.string, "--data-dir", data.string, "--listen-client-urls", urls[0],
            "--advertise-client-urls", urls[0], "--listen-peer-urls", urls[1],
        ]
        let log = open(scratch.appending("rehearsal.log").string, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        defer { close(log) }
        let server = try NodeError.catching {
            try DetachedProcess.start(timeout, arguments + tls, environment: [:], output: log, errorOutput: log)
        }
        let result = await Result.of { () async throws(NodeError) -> Contents in
            try await retrying(within: .seconds(120)) { () throws(NodeError) in
                guard server.hasExited else { return try await contents(scope: scope, at: urls[0]) }
                let end = (try? FileReading.tail(of: scratch.appending("rehearsal.log"), atMost: 1000)) ?? []
                throw NodeError(
                    "could not start a temporary etcd to test the snapshot: \(String(decoding: end, as: UTF8.self))",
                    isPermanent: true)
            }
        }
        _ = try? server.send(SIGTERM)
        _ = await server.waitForExit(by: SystemClock().now + .seconds(30))
        try OwnedFile.remove(data)
        return try result.get()
    }

    /// Reads the PostgreSQL cluster's DCS keys from the etcd server at `url`. The keys are matched by suffix, because a
    /// witness node has no record of the cluster's namespace.
    private func contents(scope: String, at url: String) async throws(NodeError) -> Contents {
        let admin = try EtcdAdmin(host, seedURLs: [url])
        let everything: JSONObject = ["key": "AA==", "range_end": "AA==", "keys_only": true]
        let rows = try await admin.post(to: url, path: "kv/range", body: everything)["kvs"]?.array ?? []
        func value(_ name: String) async throws(NodeError) -> String? {
            let ending = Array("/\(scope)/\(name)".utf8)
            guard let key = rows.first(where: { Array($0["key"].base64Bytes.suffix(ending.count)) == ending })?["key"]
            else {
                return nil
            }
            let row = try await admin.post(to: url, path: "kv/range", body: ["key": key])["kvs"]?.array?.first
            return String(decoding: (row?["value"]).base64Bytes, as: UTF8.self)
        }
        let members = rows.compactMap { row -> String? in
            let parts = String(decoding: row["key"].base64Bytes, as: UTF8.self).split(separator: "/").map(String.init)
            return Array(parts.dropLast().suffix(2)) == [scope, "members"] ? parts.last : nil
        }
        let statuses = try await MaintenanceKeys(admin: admin, etcdURL: url).valuesByNode(.status).values
        let witnesses = statuses.compactMap { NodeStatus(jsonText: $0)?.witnessAddress }
        let upgrade = try await value(ClusterKey.upgrade)
        return Contents(
            systemIdentifier: try await value(ClusterKey.initialize),
            isUpgradeUnderway: upgrade.map { MajorUpgrade(stored: $0)?.isInProgress ?? true } ?? false,
            memberNames: Set(members), witnessAddresses: Set(witnesses))
    }
}
