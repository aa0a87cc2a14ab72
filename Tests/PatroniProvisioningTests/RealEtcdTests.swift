// What `init`, `join`, `leave` and patroni-care believe about etcd, on the installed one.

import PatroniConfiguration
import PatroniDiagnostics
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Testing

@testable import PatroniProvisioning

@Suite("The cluster's own etcd") struct RealEtcdTests {
    private func first(_ changes: [String: String] = [:]) async throws -> (TestMachine, EtcdAdmin) {
        let machine = try await TestMachine(1)
        try machine.startEtcd(changes)
        let admin = try EtcdAdmin(machine.host, machine.record)
        _ = try await admin.promoteLearner(at: machine.record.address)
        return (machine, admin)
    }

    @Test func `a machine joins as a learner, becomes a voter and goes again, and each step can be repeated`()
        async throws
    {
        let (pg1, admin) = try await first()
        let pg2 = try await TestMachine(2, beside: pg1)
        let joining = try EtcdAdmin(pg2.host, seedURLs: [pg2.url, pg1.url])
        _ = try await joining.addLearner("pg2", at: "127.0.0.2", hasData: false)
        let added = try await joining.addLearner("pg2", at: "127.0.0.2", hasData: false)
        #expect(added.members.map(\.isLearner) == [true, false], "sorted by label, and the learner has no name yet")
        #expect(added.hasQuorum && !added.isFullyHealthy)
        // A voter that has not started would have stopped all writes.
        try await admin.post(to: pg1.url, path: "kv/put", body: ["key": "YQ=="])
        let snapshots = try FileReading.entryNames(in: pg2.layout.snapshotDirectory)
        #expect(snapshots.count == 1)
        try await pg2.host.tools.run([
            "etcdctl", "snapshot", "status", "\(pg2.layout.snapshotDirectory)/\(snapshots[0])",
        ])

        try pg2.startEtcd(joining: added.voters)
        _ = try await joining.promoteLearner(at: "127.0.0.2")
        let both = try await joining.promoteLearner(at: "127.0.0.2")
        #expect(both.voters.map(\.name) == ["pg1", "pg2"])
        #expect(try EtcdEndpointsFile(layout: pg1.layout).update(both))
        #expect(try !EtcdEndpointsFile(layout: pg1.layout).update(both))
        #expect(EtcdEndpointsFile(layout: pg1.layout).urls == [pg1.url, pg2.url])

        try await admin.removeMember(at: "127.0.0.1")
        #expect(try await joining.removeMember(at: "127.0.0.1").members.map(\.name) == ["pg2"])
        #expect(try await joining.departedNodeNames(etcdURL: pg2.url) == ["pg1"])
        withExtendedLifetime((pg1, pg2)) {}
    }

    @Test func `a departed member stays departed if its node rejoins as a witness`() async throws {
        let (pg1, admin) = try await first()
        for name in ["pg2", "pg3"] {
            try await admin.recordDeparture(ofNode: name, hasDeparted: true, etcdURL: pg1.url)
        }
        try await admin.recordJoin(ofNode: "pg2", as: .joinedDatabaseNode, etcdURL: pg1.url)
        try await admin.recordJoin(ofNode: "pg3", as: .witness, etcdURL: pg1.url)
        #expect(try await admin.departedNodeNames(etcdURL: pg1.url) == ["pg3"])
        withExtendedLifetime(pg1) {}
    }

    @Test func `only the cluster's certificates get in, and a renewed one is shown without a restart`() async throws {
        let (pg1, admin) = try await first()
        var tls = ClientTLSSettings()
        tls.caFile = pg1.layout.caCertificate
        let withoutCertificate = try HTTPTransport(tls: tls)
        await #expect(throws: HTTPFailure.self) {
            try await withoutCertificate.send(
                HTTPRequest(.get, pg1.url + "/version"), by: SystemClock().now + .seconds(30))
        }
        try await pg1.certificates(clockOffset: 300).renew()
        let new = try await CertificateAuthority.firstCertificate(
            in: try OwnedFile.read(pg1.layout.etcdCertificateAndKeyFile), pg1.host.tools
        )
        .hash
        for port in [pg1.layout.ports.etcdClients, pg1.layout.ports.etcdPeers] {
            #expect(try await pg1.shownCertificate(on: port) == new)
        }

        // The gateway refuses a certificate with a common name once logins are on; ours have none.
        try await admin.post(
            to: pg1.url, path: "auth/user/add", body: ["name": "root", "password": "p"], within: .seconds(60))
        try await admin.post(to: pg1.url, path: "auth/user/grant", body: ["user": "root", "role": "root"])
        try await admin.post(to: pg1.url, path: "auth/enable")
        let login: JSONObject = ["name": "root", "password": "p"]
        #expect(
            try await admin.post(to: pg1.url, path: "auth/authenticate", body: login, within: .seconds(60))["token"]
                != nil)
        withExtendedLifetime(pg1) {}
    }

    @Test func `a full etcd takes writes again, and chores go by turns`() async throws {
        let quota: Int64 = 1 << 20
        let (pg1, admin) = try await first(["ETCD_QUOTA_BACKEND_BYTES": "\(quota)"])
        let put: JSONObject = ["key": "YQ==", "value": .string(String(repeating: "eHh4", count: 30000))]
        var refusal = ""
        for _ in 0..<500 where refusal.isEmpty {
            refusal = await complaint { try await admin.post(to: pg1.url, path: "kv/put", body: put) }
        }
        #expect(refusal.contains("space exceeded"))
        let full = try await retrying(within: .seconds(30)) { () throws(NodeError) in
            let condition = EtcdHealth(
                clusterStatus: try await admin.clusterStatus(), localAddress: "127.0.0.1", backendQuotaBytes: quota,
                freeDiskBytesByMember: ["pg1": 1 << 30])
            guard condition.pendingTask == .clearNoSpaceAlarm else { throw NodeError("no alarm is seen") }
            return condition
        }
        #expect(full.problems.contains { $0.text.hasPrefix("etcd has exceeded its quota") })
        let upkeep = EtcdMaintenance(admin: admin, host: pg1.host)
        var cramped = full
        cramped.freeDiskBytesByMember = ["pg1": 1 << 20]
        #expect(
            await complaint { _ = try await upkeep.perform(.clearNoSpaceAlarm, cramped) }.contains("of free disk space")
        )
        #expect(try await admin.clusterStatus().hasAlarm("NOSPACE"))
        #expect(try await upkeep.perform(.clearNoSpaceAlarm, full) != nil)
        try await admin.post(to: pg1.url, path: "kv/put", body: put)

        var during: String? = "not asked"
        let isOurs = try await admin.withMaintenanceLock(holder: "pg2", etcdURL: pg1.url) { () throws(NodeError) in
            during = try await upkeep.perform(.defragment, full)
        }
        #expect(isOurs && during == nil)
        #expect(try await upkeep.perform(.defragment, full) == "defragmented etcd")
        withExtendedLifetime(pg1) {}
    }
}
