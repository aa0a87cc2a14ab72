// A machine in a temporary folder, with an address of the loopback: real openssl and real etcd, without systemd.

import FoundationEssentials
import Glibc
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage
import TestSupport
import Testing

@testable import PatroniProvisioning

final class TestMachine: Sendable {
    let host: Host
    let record: NodeRecord
    private let etcd = Mutex<ProcessHandle?>(nil)

    var layout: NodeLayout { host.layout }
    var url: String { layout.etcdClientURL(at: record.address) }

    /// With the authority and the ports of `cluster`, or with new ones.
    init(
        _ number: Int, beside cluster: TestMachine? = nil, role: NodeRecord.Role = .joinedDatabaseNode,
        time: any TimeSource = SystemClock()
    ) async throws {
        let user = try #require(SystemUser.current).name
        var layout = NodeLayout(root: FilePath("\(FileManager.default.temporaryDirectory.path)/machine-\(UUID())"))
        (layout.postgresUser, layout.etcdUser) = (user, user)
        let ports = (0..<4).map { _ in TestPorts.next() }
        layout.ports =
            cluster?.layout.ports
            ?? .init(restAPI: ports[3], joinService: ports[0], etcdClients: ports[1], etcdPeers: ports[2])
        host = Host(layout: layout, time: time, printLine: { _ in })
        record = NodeRecord(
            scope: "shop", name: "pg\(number)", address: "127.0.0.\(number)", role: role, runsEtcd: true,
            stage: .fullMember)
        for folder in [layout.certificateDirectory, layout.etcdConfigurationDirectory, layout.stateDirectory] {
            try FileTree.create(folder)
        }
        let authority: (certificate: String, key: String)
        if let theirs = cluster?.layout {
            authority = (try OwnedFile.read(theirs.caCertificate), try OwnedFile.read(theirs.caKey))
        } else {
            authority = try await CertificateAuthority(host: host).create(for: "shop")
        }
        try OwnedFile.write(layout.caCertificate, authority.certificate, for: .all)
        try OwnedFile.write(layout.etcdCACertificate, authority.certificate, for: .all)
        try OwnedFile.write(layout.caKey, authority.key, for: .owner)
        try await CertificateAuthority(host: host).installInitialCertificates(for: record)
    }

    deinit {
        stopEtcd()
        try? FileTree.remove(layout.root)
    }

    func stopEtcd() {
        guard let process = etcd.withLock({ $0 }) else { return }
        _ = try? process.send(SIGKILL)
        for _ in 0..<500 where !process.hasExited { usleep(10000) }
    }

    /// This node's certificates, as seen with a clock that is wrong by `days`.
    func certificates(clockOffset days: Int = 0) -> NodeCertificates {
        var host = host
        host.time = ShiftedTime(offset: .seconds(days * 86400))
        return NodeCertificates(host: host, node: record)
    }

    /// With the variables of its file, as the unit starts it.
    func startEtcd(joining others: [EtcdClusterStatus.Member] = [], _ changes: [String: String] = [:]) throws {
        try EtcdSettings(layout: layout).write(for: record, joining: others)
        var variables = changes
        for line in try OwnedFile.read(layout.etcdSettingsFile).split(separator: "\n") where !line.hasPrefix("#") {
            let parts = line.split(separator: "=", maxSplits: 1).map(String.init)
            variables[parts[0]] = changes[parts[0]] ?? parts[1]
        }
        let log = open(layout.root.appending("etcd.log").string, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        defer { close(log) }
        let program = try #require(SystemInfo.findExecutable("etcd"), "make install-dependencies")
        let process = try DetachedProcess.start(program, [], environment: variables, output: log, errorOutput: log)
        etcd.withLock { $0 = process }
    }

    /// The hash of the certificate that a server shows now.
    func shownCertificate(on port: Int) async throws -> String {
        let script = #"openssl s_client -connect "$0" </dev/null 2>/dev/null; true"#
        let shown = try await host.tools.run(["sh", "-c", script, "\(record.address):\(port)"])
        return try await CertificateAuthority.firstCertificate(in: shown, host.tools).hash
    }
}

struct ShiftedTime: TimeSource {
    let offset: Duration
    var now: Moment { SystemClock().now }
    var wallTime: WallTime { SystemClock().wallTime + offset }
    func sleep(until deadline: Moment) async { await SystemClock().sleep(until: deadline) }
}

let projectRoot = FilePath(#filePath).parent.parent.parent.string

/// The text of the failure that `body` ends with; empty when it succeeds.
func complaint(_ body: () async throws -> Void) async -> String {
    do { try await body() } catch { return "\(error)" }
    return ""
}
