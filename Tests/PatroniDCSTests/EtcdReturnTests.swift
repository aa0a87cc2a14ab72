// When etcd comes back after an outage: leaders at once, all others one after the other.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniDCS

@Suite(.fewAtATime) struct EtcdReturnTests {
    @Test func `whoever has no lease to lose takes a little longer`() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let servers = try #require(bench.etcd)
        let leader = try await bench.store("leader")
        #expect(await leader.acquireLeader(by: bench.soon()).outcome == .held)
        var others: [any DCSClient] = []
        for number in 0..<20 {
            let store = try await bench.store(MemberName("m\(number)"))
            #expect(try await store.readCluster(by: bench.soon()).leader?.name == "leader")
            others.append(store)
        }
        servers.end(0, SIGKILL)
        // Everybody asks as the agents do, until there is an answer.
        let waiting = others.map { store in Task { await Self.firstAnswer(store, bench) } }
        let renewal = Task { await Self.firstRenewal(leader, bench) }
        await bench.pause(8)
        try servers.start(0)
        try await servers.waitUntilHealthy(0)
        let began = bench.time.now
        #expect(await renewal.value - began < .seconds(3))
        var times: [Moment] = []
        for task in waiting { times.append(await task.value) }
        let span = try #require(times.max()) - (try #require(times.min()))
        #expect(span > .seconds(1), "all came within \(span)")
        for store in others + [leader] { await store.close() }
    }

    private static func firstAnswer(_ store: any DCSClient, _ bench: StoreBench) async -> Moment {
        while (try? await store.readLatestCluster(by: bench.soon(10))) == nil {}
        return bench.time.now
    }

    private static func firstRenewal(_ store: any DCSClient, _ bench: StoreBench) async -> Moment {
        while await store.renewLeader(by: bench.soon(10)).outcome != .held {}
        return bench.time.now
    }
}
