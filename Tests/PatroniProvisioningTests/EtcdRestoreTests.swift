// Snapshot restores on a real etcd cluster of three nodes.

import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniProvisioning

@Suite("Restoring an etcd snapshot", .fewAtATime) struct EtcdRestoreTests {
    private func put(_ name: String, _ value: String, on node: TestMachine) async throws(NodeError) {
        let body: JSONObject = [
            "key": .string(Base64.encode("/service/shop/" + name)), "value": .string(Base64.encode(value)),
        ]
        try await retrying(within: .seconds(60)) { () throws(NodeError) in
            _ = try await EtcdAdmin(node.host, seedURLs: []).post(to: node.url, path: "kv/put", body: body)
        }
    }

    /// A linearizable read, which requires quorum.
    private func marker(on node: TestMachine, within limit: Duration = .seconds(60)) async -> String? {
        try? await retrying(within: limit) { () throws(NodeError) in
            let body: JSONObject = ["key": .string(Base64.encode("/service/shop/marker"))]
            let response = try await EtcdAdmin(node.host, seedURLs: []).post(
                to: node.url, path: "kv/range", body: body, within: .seconds(2))
            return String(decoding: (response["kvs"]?.array?.first?["value"]).base64Bytes, as: UTF8.self)
        }
    }

    private func cluster() async throws -> [TestMachine] {
        let pg1 = try await TestMachine(1)
        let nodes = [pg1, try await TestMachine(2, beside: pg1), try await TestMachine(3, beside: pg1)]
        let members = nodes.map { node in
            EtcdClusterStatus.Member([
                "name": .string(node.record.name),
                "peerURLs": [.string(node.layout.etcdPeerURL(at: node.record.address))],
                "clientURLs": [.string(node.url)],
            ])
        }
        for node in nodes {
            try node.startEtcd(
                joining: members.filter { $0.name != node.record.name }, ["ETCD_INITIAL_CLUSTER_STATE": "new"])
            try EtcdEndpointsFile(layout: node.layout).update(EtcdClusterStatus(members: members))
        }
        return nodes
    }

    private func plan(_ file: String, on node: TestMachine, attempt: Int = 1) async throws -> EtcdRestore {
        try await EtcdRestore(SnapshotFile(host: node.host, path: FilePath(file)), on: node.record, attempt: attempt)
    }

    @Test func `the old and the restored cluster never both have quorum`() async throws {
        let nodes = try await cluster()
        let (pg1, pg2, pg3) = (nodes[0], nodes[1], nodes[2])
        try await put("initialize", "7000000000000000001", on: pg1)
        let admin = try EtcdAdmin(pg1.host, pg1.record)
        _ = await NodeStatus(
            etcdFreeDiskBytes: 1, certificateExpiry: pg3.host.time.wallTime, witnessAddress: "127.0.0.3"
        )
        .publishAndFetchAll(
            as: "pg3", among: try await admin.clusterStatus(), using: MaintenanceKeys(admin: admin, etcdURL: pg1.url))
        try await put("members/pg1", "{}", on: pg1)
        try await put("marker", "snapshot", on: pg1)
        let file = try await EtcdSnapshots(host: pg1.host).take(from: pg1.url, label: "manual")
        try await put("marker", "later", on: pg1)
        #expect(await marker(on: pg3) == "later")

        let damaged = pg1.layout.root.appending("damaged.db")
        try await pg1.host.tools.run(["sh", "-c", #"head -c 16384 "$0" > "$1""#, file.string, damaged.string])
        let refusal = await complaint {
            try await plan(damaged.string, on: pg1).rehearse(in: pg1.layout.root, force: true)
        }
        #expect(refusal.contains("snapshot"), "\(refusal)")
        var plans = [try await plan(file.string, on: pg1)]
        for node in [pg2, pg3] { plans.append(try await plan(file.string, on: node)) }
        #expect(
            try await plans[0].snapshot.trialRestoreAndReadContents(scope: "shop", in: pg1.layout.stateDirectory)
                == .init(systemIdentifier: "7000000000000000001", memberNames: ["pg1"], witnessAddresses: ["127.0.0.3"])
        )
        #expect(Set(plans.map(\.id)).count == 1)
        #expect(
            await complaint { try await plans[0].rehearse(in: pg1.layout.stateDirectory, force: false) }.contains(
                "--force"))

        func restore(_ index: Int) async throws {
            nodes[index].stopEtcd()
            let kept = try #require(try await plans[index].replaceData())
            #expect(FileReading.exists(kept.appending("snap/db")))
            try await EtcdStartCheckCommand.requireSafeToStart(nodes[index].layout, installedVersion: nil)
            try nodes[index].startEtcd()
        }
        try await restore(0)
        #expect(await marker(on: pg2) == "later")
        #expect(await marker(on: pg1, within: .zero) == nil)
        try await restore(1)
        #expect(await marker(on: pg1) == "snapshot")
        #expect(await marker(on: pg3, within: .zero) == nil)

        // An interrupted restore keeps etcd from starting, and is repeated.
        try RestoreJournal(isReplacingData: true).write(pg3.layout)
        await #expect(throws: NodeError.self) {
            try await EtcdStartCheckCommand.requireSafeToStart(pg3.layout, installedVersion: nil)
        }
        #expect(try !plans[2].isComplete())
        try await restore(2)
        #expect(await marker(on: pg3) == "snapshot")
        #expect(try await plan(file.string, on: pg3).isComplete())
        #expect(try await !plan(file.string, on: pg3, attempt: 2).isComplete())

        // A member that has lost its restored data must not return under the same ID.
        pg3.stopEtcd()
        try OwnedFile.remove(pg3.layout.etcdDataDirectory)
        #expect(await complaint { _ = try plans[2].isComplete() }.contains("--attempt"))
        let versions = EtcdUpgradePath(localVersion: "3.4.23", oldestMemberVersion: "3.4.23")
        for node in [pg2, pg3] { try versions.save(in: node.layout, allMembersReported: true) }
        #expect(
            await complaint { try await EtcdStartCheckCommand.requireSafeToStart(pg3.layout, installedVersion: nil) }
                .contains("is missing"))
        try await EtcdStartCheckCommand.requireSafeToStart(pg2.layout, installedVersion: nil)
        withExtendedLifetime(nodes) {}
    }

    @Test func `a snapshot is refused if the agents could not use it safely`() {
        func obstacle(_ identifier: String?, isUpgrading: Bool = false, _ check: RestoreCheck, force: Bool = false)
            -> String
        {
            let contents = SnapshotFile.Contents(systemIdentifier: identifier, isUpgradeUnderway: isUpgrading)
            return check.blocker(toRestoring: contents, scope: "shop", force: force) ?? ""
        }
        let withWitness = SnapshotFile.Contents(systemIdentifier: "7000000001", witnessAddresses: ["10.0.0.3"])
        #expect(
            RestoreCheck(unreachableAddresses: ["10.0.0.3"]).blocker(
                toRestoring: withWitness, scope: "shop", force: false) == nil)
        let healthy = RestoreCheck(
            systemIdentifiers: ["7000000001"], hasRunningPrimary: true, unreachableAddresses: ["10.0.0.3"])
        #expect(obstacle("7000000001", healthy).isEmpty)
        #expect(obstacle(nil, healthy, force: true).contains("does not contain"))
        #expect(
            obstacle("7000000002", healthy, force: true).contains(
                "system identifier mismatch: the snapshot has 7000000002"))
        #expect(obstacle("7000000001", isUpgrading: true, healthy, force: true).contains("during a major upgrade"))
        #expect(
            obstacle("7000000001", RestoreCheck(unreachableAddresses: ["10.0.0.3"])).contains(
                "10.0.0.3 is not responding"))
        #expect(obstacle("7000000001", RestoreCheck()).isEmpty)
        #expect(obstacle("7000000001", RestoreCheck(respondingMemberNames: ["pg2"])).contains("does not list pg2"))
    }
}
