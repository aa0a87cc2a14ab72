// Input validation for etcd's settings, the upgrade path, disk space, metrics and alerts.

import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniProvisioning

@Suite("etcd maintenance") struct EtcdMaintenanceTests {
    private func member(_ name: String, _ url: String, _ status: JSON = .null) -> EtcdClusterStatus.Member {
        EtcdClusterStatus.Member(["name": .string(name), "peerURLs": [.string(url)], "status": status])
    }

    private func survey(_ versions: [String], size: String = "0") -> EtcdClusterStatus {
        EtcdClusterStatus(
            members: versions.enumerated().map { index, version in
                let status: JSON = [
                    "version": .string(version), "leader": "1", "dbSize": .string(size), "dbSizeInUse": "0",
                ]
                return member("pg\(index + 1)", "https://10.0.0.\(index + 1):2380", status)
            })
    }

    @Test func `names and URLs from etcd cannot add anything to the settings file`() async throws {
        let node = try await TestMachine(1)
        let settings = EtcdSettings(layout: node.layout)
        try settings.write(for: node.record, joining: [member("", "https://[fd00::2]:2380")])
        let plain = try OwnedFile.read(node.layout.etcdSettingsFile)
        #expect(plain.contains("ETCD_INITIAL_CLUSTER=_0=https://[fd00::2]:2380,pg1="))
        for text in ["\nEXTRA=1", "\r\nEXTRA=1", "\\", "\"", "'", ",b=c", " b", "\u{301}", "\u{0}", "\n"] {
            try settings.write(for: node.record, joining: [member("a" + text, "https://[fd00::2]:2380")])
            let bad = member("pg2", "https://10.0.0.2:2380" + text)
            #expect(await complaint { try settings.write(for: node.record, joining: [bad]) }.contains("invalid etcd"))
            #expect(try OwnedFile.read(node.layout.etcdSettingsFile) == plain)
            #expect(member("a" + text, "https://10.0.0.2:2380").displayName == "10.0.0.2")
            #expect(
                EtcdClusterStatus.Member(["clientURLs": [.string("https://10.0.0.2:2379" + text)]]).clientURL == nil)
            var invitation = JoinBundle(scope: "shop", clientAddress: "10.0.0.1")
            invitation.etcdMembers = [bad]
            #expect(throws: NodeError.self) { try invitation.validate() }
        }
    }

    @Test(arguments: ["../patroni.yml", "member.pem", ""]) func `an invitation contains only known files`(
        _ name: String
    ) {
        var invitation = JoinBundle(scope: "shop", clientAddress: "10.0.0.1")
        invitation.pemFiles[name] = ""
        #expect(throws: NodeError.self) { try invitation.validate() }
    }

    @Test(arguments: [
        (["3.5.16", "3.5.16"], "3.6.4", false), (["3.5.26", "3.5.9"], "3.6.4", false),
        (["3.5.25"], "3.6.0-rc.1", false),
        (["3.5.26", "3.5.30"], "3.6.4", true), (["3.5.26", "3.6.4"], "3.6.4", true), (["3.5.16"], "3.5.26", true),
        (["3.6.0", "3.5.16"], "3.6.4", true), (["3.6.4"], "3.7.0", true), (["3.5.26"], "unknown", false),
    ])
    func `the upgrade to 3.6 requires 3.5.26 on every member`(_ running: [String], _ new: String, _ isAllowed: Bool) {
        let condition = EtcdHealth(
            clusterStatus: survey(running), localAddress: "10.0.0.1", newlyInstalledBinaryVersion: new)
        #expect(condition.pendingTask == (isAllowed ? .restartWithNewBinary : nil))
        #expect((condition.upgradeBlocker == nil) == isAllowed)
    }

    @Test func `a node with etcd 3.6 joins only a cluster that could be upgraded to it`() {
        #expect(EtcdJoinCheck.versionProblem(installed: "3.6.4", survey(["3.5.26", "3.5.16"])) != nil)
        #expect(EtcdJoinCheck.versionProblem(installed: "3.6.4", survey(["3.5.26", "3.6.4"])) == nil)
    }

    @Test func `a reboot does not perform an upgrade that was refused`() async throws {
        let node = try await TestMachine(1)
        func refusal(_ version: String) async -> String {
            await complaint {
                try await EtcdStartCheckCommand.requireSafeToStart(node.layout, installedVersion: version)
            }
        }
        #expect(await refusal("3.6.4").isEmpty, "nothing is recorded before the first start")
        try EtcdUpgradePath(localVersion: "3.5.16", oldestMemberVersion: "3.5.16").save(
            in: node.layout, allMembersReported: true)
        #expect(await refusal("3.6.4").contains("3.5.26"))
        #expect(await refusal("3.5.26").isEmpty)
        let upgraded = EtcdUpgradePath(localVersion: "3.5.26", oldestMemberVersion: "3.5.26")
        try upgraded.save(in: node.layout, allMembersReported: false)
        #expect(await refusal("3.6.4").contains("3.5.26"), "the version of an unreachable member is unknown")
        try upgraded.save(in: node.layout, allMembersReported: true)
        #expect(await refusal("3.6.4").isEmpty)
    }

    @Test func `etcd 3.7 starts only if it does not have to replay the requests of 3.5`() async throws {
        let node = try await TestMachine(1)
        let member = node.layout.etcdDataDirectory.appending("member")
        func write(_ name: String, _ text: String) async throws {
            let file = member.appending(name)
            try await ToolRunner().run(["mkdir", "-p", file.parent.string])
            try AtomicFile.write(file, text)
        }
        func writeSnapshot(_ index: Int, clusterVersion: String) async throws {
            try await write(
                "snap/0000000000000002-000000000000000\(index).snap",
                #""version":{"Path":"/0/version","CreatedIndex":3,"Value":"\#(clusterVersion)","Children":null}"#)
        }
        func refusal(_ version: String = "3.7.1") async -> String {
            await complaint {
                try await EtcdStartCheckCommand.requireSafeToStart(node.layout, installedVersion: version)
            }
        }
        try EtcdUpgradePath(localVersion: "3.6.9", oldestMemberVersion: "3.6.9").save(
            in: node.layout, allMembersReported: true)
        try await write("wal/0.wal", "/service/shop/members/pg1")
        #expect(await refusal().isEmpty, "the cluster was created with 3.6")
        try await write("wal/0.wal", "PUT /0/members/8e9e05c52164694d/attributes")
        #expect(await refusal().contains("Raft log of etcd 3.5"))
        #expect(await refusal("3.6.10").isEmpty)
        try await writeSnapshot(1, clusterVersion: "3.5.0")
        #expect(await refusal().contains("Raft log of etcd 3.5"))
        try await writeSnapshot(2, clusterVersion: "3.6.0")
        #expect(await refusal().isEmpty)
    }

    @Test func `defragmentation waits for free disk space`() {
        var condition = EtcdHealth(clusterStatus: survey(["3.4.23"], size: "200000000"), localAddress: "10.0.0.1")
        #expect(condition.pendingTask == nil)
        condition.freeDiskBytesByMember = ["pg1": 100 << 20]
        #expect(condition.pendingTask == nil)
        #expect(condition.problems.contains { $0.text.contains("of free disk space") })
        condition.freeDiskBytesByMember = ["pg1": 200 << 20]
        #expect(condition.pendingTask == .defragment && condition.problems.isEmpty)
    }

    @Test func `promtool accepts the metrics, and the alerts on them fire when they should`() async throws {
        let node = NodeRecord(
            scope: "shop", name: "pg1", address: "", role: .joinedDatabaseNode, runsEtcd: true, stage: .fullMember)
        let time = WallTime(secondsSince1970: 1_800_000_000)
        let text = MaintenanceMetrics(
            node: node, updatedAt: time, certificateExpiryByNode: ["pg1": time, "pg3": time], etcdVoterCounts: (4, 2)
        ).prometheusText
        try await ToolRunner().run(["promtool", "check", "metrics"], input: text)
        #expect(text.contains("patroni_etcd_has_quorum{scope=\"shop\",name=\"pg1\"} 0\n"))
        #expect(text.contains("_seconds{scope=\"shop\",name=\"pg1\",node=\"pg3\"} 1800000000\n"))

        let example = projectRoot + "/examples/prometheus"
        try await ToolRunner().run(["promtool", "test", "rules", example + "/rules-test.yml"])
        let names = try OwnedFile.read(FilePath(example + "/rules.yml")).matches(
            of: #/patroni_(?:etcd|certificate|maintenance)_\w+/#)
        #expect(!names.isEmpty)
        for name in names { #expect(text.contains("\n\(name.output){")) }
    }
}
