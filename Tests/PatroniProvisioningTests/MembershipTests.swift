// Joining, removal and loss of quorum on the installed etcd.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import Synchronization
import SystemPackage
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniProvisioning

@Suite("Membership of a node", .fewAtATime) struct MembershipTests {
    private func first() async throws -> (TestMachine, EtcdAdmin) {
        let node = try await TestMachine(1)
        try node.startEtcd()
        let admin = try EtcdAdmin(node.host, node.record)
        _ = try await admin.promoteLearner(at: node.record.address)
        return (node, admin)
    }

    private func join(_ number: Int, to first: TestMachine) async throws -> TestMachine {
        let node = try await TestMachine(number, beside: first)
        let admin = try EtcdAdmin(node.host, seedURLs: [node.url, first.url])
        let added = try await admin.addLearner(node.record.name, at: node.record.address, hasData: false)
        try node.startEtcd(joining: added.voters)
        try EtcdEndpointsFile(layout: node.layout).update(try await admin.promoteLearner(at: node.record.address))
        #expect(try await membership(node).saveEtcdMemberIdentity(using: admin))
        return node
    }

    private func membership(_ node: TestMachine) -> NodeMembership {
        NodeMembership(host: node.host, node: node.record)
    }

    private func settings(_ node: TestMachine, etcd: TestMachine) -> JSONObject {
        var tree = MemberConfigurationBuilder(layout: node.layout, name: node.record.name, address: etcd.record.address)
            .firstMemberConfiguration(
                scope: "shop", .init(dataDirectory: "/srv/shop", binDirectory: "", port: 5432),
                .init(superuser: "a", replication: "b", restAPI: "c"), dcs: nil, locale: "C")
        tree["bootstrap"] = .none
        return tree
    }

    /// The agent's client on `node`, which connects to the etcd of another node.
    private func agent(on node: TestMachine, etcd: TestMachine) throws -> EtcdGateway {
        guard case .etcd3(let settings) = try PatronictlConfiguration(local: settings(node, etcd: etcd)).dcs else {
            throw NodeError("the DCS is not etcd")
        }
        return try EtcdGateway(
            settings: settings, seed: 0, time: SystemClock(), logger: Logger(label: "test"),
            membershipFile: membership(node).membershipFile)
    }

    private func failure(_ agent: EtcdGateway, _ path: String, _ body: JSONObject) async -> String {
        await complaint { _ = try await agent.call(path, body, by: SystemClock().now + .seconds(60)) }
    }

    @Test func `a removed node stays out, even if a replacement has its name and address`() async throws {
        let (pg1, admin) = try await first()
        let old = try await join(2, to: pg1)
        let running = try agent(on: old, etcd: pg1)
        #expect(await failure(running, "lease/grant", ["TTL": 5]) == "")
        #expect(await !membership(old).isRemoved())

        try await admin.removeMember(at: old.record.address)
        old.stopEtcd()
        let replacement = try await join(2, to: pg1)
        #expect(await failure(running, "lease/grant", ["TTL": 5]).contains("was removed"))
        let restarted = try agent(on: old, etcd: pg1)
        #expect(await failure(restarted, "kv/put", ["key": "YQ=="]).contains("was removed"))
        #expect(try await admin.post(to: pg1.url, path: "kv/range", body: ["key": "YQ=="])["kvs"] == .none)
        #expect(await complaint { try await membership(old).requireNotRemoved() }.contains("patroni leave"))

        let new = try agent(on: replacement, etcd: pg1)
        #expect(await failure(new, "kv/put", ["key": "YQ=="]) == "")
        #expect(await !membership(replacement).isRemoved())
        for agent in [running, restarted, new] { await agent.close() }
        withExtendedLifetime((pg1, replacement)) {}
    }

    @Test func `the operator is warned of a node that cannot detect its removal`() async throws {
        let (pg1, admin) = try await first()
        try await MaintenanceKeys(admin: admin, etcdURL: pg1.url).put(.status, forNode: "pg2", value: "{}")
        let output = Mutex("")
        var host = pg1.host
        host.printLine = { line in output.withLock { $0 += line } }
        await RemoveProcedure(host: host, localNode: pg1.record, admin: admin, nodesToRemove: [])
            .warnOfEarlierReleases(["pg2", "pg3"], etcd: pg1.url)
        #expect(output.withLock { $0.contains("pg3 might be running an earlier release") && !$0.contains("pg2") })
        withExtendedLifetime(pg1) {}
    }

    @Test func `after a snapshot restore the peer URL identifies a member`() {
        let own = EtcdMembership(clusterID: "1", memberID: "7", peerURL: "https://a:2380")
        func list(_ cluster: JSON, _ url: JSON) -> JSON {
            ["header": ["cluster_id": cluster], "members": [["ID": "8", "peerURLs": [url]]]]
        }
        #expect(own.isAbsent(from: list("1", "https://a:2380")))
        #expect(!own.isAbsent(from: list("2", "https://a:2380")))
        #expect(own.isAbsent(from: list("2", "https://b:2380")))
        #expect(!own.isAbsent(from: [:]))
    }

    @Test func `a survivor is assessed from its own copy, and is promoted on request`() async throws {
        let (pg1, admin) = try await first()
        let pg2 = try await join(2, to: pg1)
        try OwnedFile.write(
            pg2.layout.configurationFile, LocalConfigurationFile.text(settings(pg2, etcd: pg2)), for: .all)
        let own = try EtcdAdmin(pg2.host, pg2.record)
        let keys = [
            "config": #"{"synchronous_mode": true}"#, "leader": "pg1", "failsafe": #"{"pg1": "https://a"}"#,
            "sync": #"{"leader": "pg1", "sync_standby": "pg2"}"#,
        ]
        for (key, value) in keys {
            let put: JSONObject = [
                "key": .string(Base64.encode("/service/shop/" + key)), "value": .string(Base64.encode(value)),
            ]
            try await own.post(to: pg2.url, path: "kv/put", body: put)
        }
        let recovery = QuorumRecovery(host: pg2.host, node: pg2.record, admin: own)
        try await recovery.requestPromotion(try await recovery.readLocalState(etcdVoterCount: 2))
        _ = try await admin.clusterStatus()

        pg1.stopEtcd()
        let state = try await recovery.readLocalState(etcdVoterCount: 2)
        #expect(state.dataLossRisk == .wasSynchronousStandby)
        #expect(state.cluster?.failover?.candidate == MemberName("pg2") && state.cluster?.failsafe == nil)
        #expect(await !membership(pg2).isRemoved(), "an unreachable cluster proves nothing")

        pg2.stopEtcd()
        try pg2.startEtcd()
        #expect(try await recovery.readLocalState(etcdVoterCount: 2).dataLossRisk == .hadNoQuorumSinceEtcdStart)
    }

    static let risks: [(String?, String, Int, SurvivorDataLossRisk)] = [
        ("pg2", "", 0, .wasLeader), ("pg1", "pg2", 0, .wasSynchronousStandby), (nil, "pg2", 0, .wasSynchronousStandby),
        ("pg1", "pg3", 0, .wasAsynchronousReplica), ("pg1", "pg2,pg3", 1, .wasAsynchronousReplica),
    ]

    @Test(arguments: risks)
    func `only a survivor that had every commit needs no consent`(
        _ leader: String?, _ standbys: String, _ quorum: Int, _ risk: SurvivorDataLossRisk
    ) {
        var (cluster, settings) = (Cluster(), ClusterSettings())
        cluster.leader = leader.map { Leader(name: MemberName($0)) }
        cluster.sync = SyncState(
            leader: MemberName(leader ?? "pg1"), quorum: quorum,
            standbys: standbys.split(separator: ",").map { MemberName(String($0)) })
        func assess(voters: Int = 2) -> SurvivorDataLossRisk {
            SurvivorDataLossRisk(name: MemberName("pg2"), cluster: cluster, settings: settings, voters: voters)
        }
        #expect(
            assess().requiresAcceptDataLossFlag == (risk != .wasLeader),
            "without synchronous_mode, /sync guarantees nothing")
        settings.synchronousMode = .on
        #expect(assess() == risk)
        #expect(
            assess(voters: 3).requiresAcceptDataLossFlag == (risk != .wasLeader), "two other voters can drop a standby")
    }

    @Test func `a join that cannot succeed names the cause and is not retried`() async throws {
        let (pg1, admin) = try await first()
        let pg2 = try await TestMachine(2, beside: pg1)
        let joining = try EtcdAdmin(pg2.host, seedURLs: [pg2.url, pg1.url])
        let duplicate = await #expect(throws: NodeError.self) {
            try await joining.addLearner("pg1", at: "127.0.0.2", hasData: false)
        }
        #expect(duplicate?.isPermanent == true && duplicate?.description.contains("already used") == true)

        var survey = try await admin.clusterStatus()
        let check = EtcdJoinCheck(host: pg2.host)
        try await check.run(survey, address: "127.0.0.2")
        pg1.stopEtcd()
        let port = pg1.layout.ports.etcdClients
        let blocked = await complaint { try await check.run(survey, address: "127.0.0.2") }
        #expect(blocked.contains("port \(port) on pg1 (127.0.0.1)") && !blocked.contains("this node"))
        #expect(await complaint { _ = try await joining.clusterStatus() }.contains("127.0.0.1:\(port)"))

        survey.members[0].status = EtcdClusterStatus.Status(["version": "9.5.16", "leader": "1"])
        let mismatch = await complaint { try await check.run(survey, address: "127.0.0.2") }
        #expect(mismatch.contains("a cluster that runs etcd 9.5.16") && !mismatch.contains("port"))
        for (version, isAccepted) in [("9.4.30", false), ("9.5.1", true), ("9.6.0", true), ("9.7.0", false)] {
            #expect((EtcdJoinCheck.versionProblem(installed: version, survey) == nil) == isAccepted)
        }
    }

    @Test func `init prints a connection string for the new cluster`() {
        let layout = NodeLayout()
        let settings = MemberConfigurationBuilder(layout: layout, name: "pg1", address: "fd00::1")
            .firstMemberConfiguration(
                scope: "shop", .init(dataDirectory: "/srv/shop", binDirectory: "", port: 5433),
                .init(superuser: "secret-1", replication: "b", restAPI: "c"), dcs: nil, locale: "C")
        let text = InitCommand.connectionHelp(settings, layout)
        #expect(text.contains("host=fd00::1 port=5433 user=postgres") && text.contains(layout.caCertificate.string))
        #expect(!text.contains("secret-1"))
    }
}
