// ZooKeeper's nodes above the cluster's own folder belong to others, who may close them.

import PatroniClusterModel
import PatroniHTTP
import PatroniPlatform
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniSupport

@Suite(.fewAtATime, .enabled(if: ZooKeeperServers.java != nil, "ZooKeeper is not installed"))
struct ZooKeeperRightsTests {
    private static let (read, create, all): (Int32, Int32, Int32) = (1, 4, 31)

    /// An administrator nobody can be, and what everybody may do.
    private static func close(_ path: String, leaving rights: Int32, _ line: ZooKeeperChannel) async throws {
        var message = ZooKeeperWireWriter()
        message.writeInt32(1)
        // setACL
        message.writeInt32(7)
        message.writeString(path)
        let grants: [(Int32, String, String)] =
            [(all, "digest", "admin:unknown")] + (rights == 0 ? [] : [(rights, "world", "anyone")])
        message.writeInt32(Int32(grants.count))
        for (rights, scheme, name) in grants {
            message.writeInt32(rights)
            message.writeString(scheme)
            message.writeString(name)
        }
        message.writeInt32(-1)
        let answer = try await line.exchange([message.bytes], by: SystemClock().now + .seconds(60))[0]
        var reader = ZooKeeperWireReader(answer)
        _ = (try reader.readInt32(), try reader.readInt64())
        #expect(try reader.readInt32() == 0)
    }

    @Test func `a member leads below a root and a namespace that it may not read`() async throws {
        let bench = try await StoreBench(.zookeeper, ownServers: 1)
        let servers = try #require(bench.zookeeper)
        let time = SystemClock()
        let line = try await ZooKeeperChannel.open(
            to: servers.endpoints[0], MessageConnector(tls: nil), by: time.now + .seconds(60), time: time)
        let admin = try #require(
            try await ZooKeeperConnection.open(line, nil, ttl: .seconds(60), servers.settings, by: bench.soon()))
        let made = try await admin.send([.transaction([.create("/service", "", isEphemeral: false)])], by: bench.soon())
        #expect(made[0].errorCode == 0)
        try await Self.close("/service", leaving: Self.create, line)
        try await Self.close("/", leaving: 0, line)

        let store = try await bench.store("a")
        #expect(try await store.readLatestCluster(by: bench.soon()).leader == nil)
        #expect(await store.publishMember(["state": "running"], by: bench.soon()).isWritten)
        #expect(await store.acquireLeader(by: bench.soon()).isHeld)
        #expect(await store.renewLeader(by: bench.soon()).isHeld)
        #expect(try await store.readLatestCluster(by: bench.soon()).leader?.name == "a")
        #expect(await store.releaseLeader(position: LSN(7), by: bench.soon()).isWritten)
        await store.close()
        await admin.closeSession(by: bench.soon())
    }
}
