// A real etcd that is frozen, killed, emptied, or whose answers get lost: what is not known is never called lost.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniSupport

@Suite(.fewAtATime) struct EtcdOddAnswersTests {
    @Test(arguments: [SIGSTOP, SIGKILL]) func `without an answer nothing is lost`(_ signal: Int32) async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let a = try await bench.store("a")
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        _ = try await a.readCluster(by: bench.soon())
        let servers = try #require(bench.etcd)
        servers.end(0, signal)
        #expect(await a.renewLeader(by: bench.soon(1)).isUnknown)
        #expect(await a.releaseLeader(position: nil, by: bench.soon(0.5)).isUnknown)
        #expect(await a.writeFailsafe(["a": "http://a"], by: bench.soon(0.5)).isUnknown)
        #expect(await a.writeSync(.none, ifVersion: KeyVersion(1), by: bench.soon(0.5)).isUnknown)
        if signal == SIGKILL { try servers.start(0) } else { servers.end(0, SIGCONT) }
        try await servers.waitUntilHealthy(0)
        // The release may have landed after all; then the key is free, and ours as soon as we take it. Nobody else had it.
        let renewal = await a.renewLeader(by: bench.soon()).outcome
        if renewal == .lostTo(nil) {
            #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        } else {
            #expect(renewal == .held)
        }
        await a.close()
    }

    @Test func `a store that lost all its data has lost our key to nobody`() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let a = try await bench.store("a")
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        _ = try await a.readCluster(by: bench.soon())
        let servers = try #require(bench.etcd)
        servers.end(0, SIGKILL)
        try await Task.sleep(for: .milliseconds(300))
        try FileTree.remove(FilePath("\(servers.servers[0].directory)/data"))
        try servers.start(0)
        try await servers.waitUntilHealthy(0)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .lostTo(nil))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(try await a.readCluster(by: bench.soon()).leader?.name == "a")
        await a.close()
    }

    @Test func `a lease that was revoked by hand is replaced, unless somebody was faster`() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        let servers = try #require(bench.etcd)
        func revokeLease() async throws {
            let session = try #require(try await b.readLatestCluster(by: bench.soon()).leader?.session)
            try await servers.call("lease/revoke", ["ID": .string(session)])
        }
        try await revokeLease()
        #expect(await a.renewLeader(by: bench.soon()).outcome == .lostTo(nil))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        try await revokeLease()
        #expect(await b.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .lostTo("b"))
        await a.close()
        await b.close()
    }

    @Test func `a write whose answer was lost is recognized as our own`() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let proxy = try await LosingProxy(to: try #require(bench.etcd?.servers.first?.endpoint.port))
        var settings = Etcd3Settings(endpoints: [Endpoint(host: "127.0.0.1", port: proxy.port)])
        settings.usesOnlyConfiguredEndpoints = true
        let a = try await bench.store("a", .etcd3(settings))
        _ = try await a.readCluster(by: bench.soon())
        proxy.lose(next: "/v3/kv/txn")
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        proxy.lose(next: "/v3/kv/txn")
        #expect(await a.claimInitialize(by: bench.soon()).isWritten)
        let version = try #require(await a.writeConfiguration(["a": 1], ifVersion: nil, by: bench.soon()).version)
        proxy.lose(next: "/v3/kv/txn")
        #expect(await a.writeConfiguration(["a": 2], ifVersion: version, by: bench.soon()).isWritten)
        proxy.lose(next: "/v3/lease/keepalive")
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        proxy.lose(next: "/v3/kv/txn")
        #expect(await a.releaseLeader(position: nil, by: bench.soon()).isWritten)
        #expect(proxy.lost == 5)
        await a.close()
        await proxy.stop()
    }

    // Its turn may come late: few tests with servers run together.
    @Test(.timeLimit(.minutes(15)))
    func `a release that lands late leaves a key alone that was won since`() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let proxy = try await LosingProxy(to: try #require(bench.etcd?.servers.first?.endpoint.port))
        var settings = Etcd3Settings(endpoints: [Endpoint(host: "127.0.0.1", port: proxy.port)])
        settings.usesOnlyConfiguredEndpoints = true
        let a = try await bench.store("a", .etcd3(settings), ttl: .seconds(30))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        // The job that gives the key away is called off while its request is on the way.
        proxy.lose(next: "/v3/kv/txn", arriving: .seconds(1))
        let release = Task { await a.releaseLeader(position: nil, by: bench.soon(30)) }
        try await eventually("the proxy holds the request", within: .seconds(60), every: .milliseconds(20)) {
            !proxy.isWaiting
        }
        release.cancel()
        #expect(await release.value.isUnknown)
        // The key becomes free by another hand, and is won again.
        let b = try await bench.store("a", ttl: .seconds(30))
        #expect(await b.releaseLeader(position: nil, by: bench.soon()).isWritten)
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        try await eventually("the delayed request has arrived", within: .seconds(60), every: .milliseconds(20)) {
            proxy.lost > 0
        }
        #expect(try await a.readCluster(by: bench.soon()).leader?.name == "a")
        await a.close()
        await b.close()
        await proxy.stop()
    }
}

extension WriteOutcome {
    fileprivate var version: KeyVersion? { if case .written(let version) = self { version } else { nil } }
}
