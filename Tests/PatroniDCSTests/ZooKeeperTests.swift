// What only ZooKeeper has: sessions that its servers tell each other of, nodes with owners, rights. The contract's tests run on
// it as on every store.
// Facts: CFG-158, CFG-159, CFG-160, CFG-162, CFG-163, DCS-129, DCS-132, DCS-133, DCS-135, DCS-138, DCS-139, DCS-142.

import Glibc
import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniConfiguration
@testable import PatroniDCS
@testable import PatroniDCSCore

@Suite(.fewAtATime, .enabled(if: ZooKeeperServers.java != nil, "ZooKeeper is not installed")) struct ZooKeeperTests {
    /// A client of somebody else's, past most of the code under test.
    private func stranger(_ servers: ZooKeeperServers, ttl: Duration = .seconds(60)) async throws -> ZooKeeperConnection
    {
        let time = SystemClock()
        let line = try await ZooKeeperChannel.open(
            to: servers.endpoints[0], MessageConnector(tls: servers.certificates?.clientSettings),
            by: time.now + .seconds(60),
            time: time)
        return try #require(
            try await ZooKeeperConnection.open(
                line, nil, ttl: ttl, servers.settings, by: time.now + .seconds(60)))
    }

    @Test func `one lock for Patroni and for us`() async throws {
        let bench = try await StoreBench(.zookeeper)
        let theirs = try await stranger(ZooKeeperServers.shared.value)
        let folder = "/service/\(bench.scope)"
        let ours = try await bench.store("ours")
        #expect(await ours.publishMember(["state": "running"], by: bench.soon()).isWritten)

        // As Patroni does it: an ephemeral node that must not be there yet.
        let take = ZooKeeperRequest.transaction([.create("\(folder)/leader", "theirs", isEphemeral: true)])
        #expect(try await theirs.send([take], by: bench.soon())[0].errorCode == 0)
        #expect(await ours.acquireLeader(by: bench.soon()) == .lostTo("theirs"))
        await theirs.closeSession(by: bench.soon())
        try await bench.waitUntil(ours) { $0.leader == nil }

        #expect(await ours.acquireLeader(by: bench.soon()).outcome == .held)
        let others = try await stranger(ZooKeeperServers.shared.value)
        #expect(try await others.send([take], by: bench.soon())[0].errorCode == ZooKeeperError.exists.rawValue)
        let leader = try await others.send([.getValue("\(folder)/leader")], by: bench.soon())[0]
        #expect(leader.value == "ours")
        #expect(leader.nodeMetadata?.ephemeralOwner != 0)
        #expect(leader.nodeMetadata?.version == 0)
        let config = await ours.writeConfiguration(["ttl": 30], ifVersion: nil, by: bench.soon())
        let written = try await others.send([.getValue("\(folder)/config")], by: bench.soon())[0]
        #expect(config == .written(KeyVersion(try #require(written.nodeMetadata).modificationZxid)))
        #expect(written.nodeMetadata?.ephemeralOwner == 0)
        await others.closeSession(by: bench.soon())
        await ours.close()
    }

    /// Whoever follows Patroni's way watches which members there are, not what they say.
    @Test func `a member's important news make its key anew`() async throws {
        let bench = try await StoreBench(.zookeeper)
        let ours = try await bench.store("a")
        let theirs = try await stranger(ZooKeeperServers.shared.value)
        func made(_ value: JSONObject) async throws -> Int64? {
            #expect(await ours.publishMember(value, by: bench.soon()).isWritten)
            let path = "/service/\(bench.scope)/members/a"
            return try await theirs.send([.getMetadata(path)], by: bench.soon())[0].nodeMetadata?.creationZxid
        }
        let first = try await made(["state": "running", "xlog_location": 1])
        #expect(first != nil)
        #expect(try await made(["state": "running", "xlog_location": 2]) == first)
        let second = try await made(["state": "stopped", "xlog_location": 2])
        #expect(second != first)
        #expect(try await made(["state": "stopped", "xlog_location": 2, "tags": ["nosync": true]]) != second)
        await theirs.closeSession(by: bench.soon())
        await ours.close()
    }

    /// Every node begins with the same version: what was made anew since the look must not be taken for what was seen.
    @Test func `the key of another leader is never taken for our own earlier one`() async throws {
        let bench = try await StoreBench(.zookeeper)
        let theirs = try await stranger(ZooKeeperServers.shared.value)
        let folder = "/service/\(bench.scope)"
        let before = try await bench.store("a")
        #expect(await before.acquireLeader(by: bench.soon()).outcome == .held)
        let seen = try await theirs.send([.getMetadata(folder), .getMetadata("\(folder)/leader")], by: bench.soon())
        let creations = try #require(seen[0].nodeMetadata).childCreationCount
        func replace(_ name: String, after creations: Int64) async throws -> Int32 {
            let changes: [ZooKeeperChange] = [
                .createSequential("\(folder)/turn-"),
                .delete("\(folder)/turn-\(Int(creations).zeroPadded(10))", version: -1),
                .checkVersion("\(folder)/leader", version: 0), .delete("\(folder)/leader", version: 0),
                .create("\(folder)/leader", name, isEphemeral: true),
            ]
            return try await theirs.send([.transaction(changes)], by: bench.soon())[0].errorCode
        }
        #expect(try await replace("b", after: creations) == 0)
        // The same version, another node.
        #expect(try await replace("c", after: creations) == ZooKeeperError.noNode.rawValue)
        try await bench.waitUntil(before) { $0.leader?.name == "b" }
        #expect(await before.renewLeader(by: bench.soon()) == .lostTo("b"))
        #expect(await before.releaseLeader(position: nil, by: bench.soon()) == .conflict)
        await theirs.closeSession(by: bench.soon())
        await before.close()
    }

    @Test func `a leader goes on when its server dies, and when all of them are away for a moment`() async throws {
        let bench = try await StoreBench(.zookeeper, ownServers: 3)
        let servers = try #require(bench.zookeeper)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        let version = try await a.readCluster(by: bench.soon()).leader?.version
        for number in servers.endpoints.indices {
            servers.end(number, SIGKILL)
            #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
            #expect(
                await a.writeStatus(ClusterStatus(leaderLSN: LSN(number: Int64(number + 1))), by: bench.soon())
                    .isWritten)
            try await bench.waitUntil(b) { $0.status.leaderLSN == LSN(number: Int64(number + 1)) }
            try servers.start(number)
            try await servers.waitUntilServing(servers.endpoints[number])
        }
        for number in servers.endpoints.indices { servers.end(number, SIGKILL) }
        #expect(await a.renewLeader(by: bench.briefly(1)).isUnknown)
        for number in servers.endpoints.indices { try servers.start(number) }
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        #expect(try await b.readLatestCluster(by: bench.soon()).leader?.version == version)
        await a.close()
        await b.close()
    }

    /// It still answers, and says that all is well; only those that it doesn't hear know better.
    @Test func `a server without the others makes no leader`() async throws {
        let bench = try await StoreBench(.zookeeper, ownServers: 3)
        let servers = try #require(bench.zookeeper)
        var settings = servers.settings
        settings.servers = .listed([servers.endpoints[0]])
        let a = try await bench.store("a", .zookeeper(settings))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        servers.end(1, SIGSTOP)
        servers.end(2, SIGSTOP)
        #expect(await a.renewLeader(by: bench.briefly(1)).isUnknown)
        #expect(await a.acquireLeader(by: bench.briefly(1)).isUnknown)
        servers.end(1, SIGCONT)
        servers.end(2, SIGCONT)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        await a.close()
    }

    @Test func `keys are made below a root, with the rights that were asked for`() async throws {
        let servers = try await ZooKeeperServers.shared.value
        let bench = try await StoreBench(.zookeeper)
        var settings = servers.settings
        settings.chrootPath = "/databases/\(bench.scope)"
        settings.authData = [.init(scheme: "digest", secret: "a:secret")]
        // What the server makes of the login, whatever that is.
        settings.aclEntries = [.init(permissions: 31, scheme: "auth", name: "")]
        let a = try await bench.store("a", .zookeeper(settings))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await a.publishMember(["state": "running"], by: bench.soon()).isWritten)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)

        let stranger = try await stranger(servers)
        let path = "\(settings.chrootPath)/service/\(bench.scope)/leader"
        await #expect(throws: RequestFailure.self) { _ = try await stranger.send([.getValue(path)], by: bench.soon()) }
        settings.authData = []
        settings.aclEntries = [.fullAccessForAnyone]
        let nobody = try await bench.store("b", .zookeeper(settings))
        guard case .unknown(let failure) = await nobody.acquireLeader(by: bench.soon()) else {
            Issue.record("a leader without the right to write")
            return
        }
        #expect(failure.kind == .denied)
        #expect(failure.explanation.contains("auth_data"))
        settings.authData = [.init(scheme: "digest", secret: "a:secret")]
        let b = try await bench.store("b", .zookeeper(settings))
        #expect(await b.acquireLeader(by: bench.soon()) == .lostTo("a"))
        for store in [a, b, nobody] { await store.close() }
    }

    @Test func `TLS in both directions, and rights by certificate`() async throws {
        let servers = try await ZooKeeperServers(usesTLS: true)
        let bench = try await StoreBench(.zookeeper)
        var settings = servers.settings
        settings.aclEntries = [.init(permissions: 31, scheme: "x509", name: "CN=client")]
        let a = try await bench.store("a", .zookeeper(settings))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        settings.tls.identity = nil
        let nameless = try await bench.store("b", .zookeeper(settings))
        await #expect(throws: DCSError.self) { _ = try await nameless.readCluster(by: bench.briefly(1)) }
        settings = servers.settings
        settings.tls.caFile = nil
        let suspicious = try await bench.store("b", .zookeeper(settings))
        await #expect(throws: DCSError.self) { _ = try await suspicious.readCluster(by: bench.briefly(1)) }
        settings.tls.caFile = "/nowhere"
        let wrong = settings
        await #expect(throws: DCSError.self) { _ = try await bench.store("b", .zookeeper(wrong)) }
        for store in [a, nameless, suspicious] { await store.close() }
    }
}
