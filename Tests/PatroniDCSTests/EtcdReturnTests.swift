// The leader and all other members reconnect after an outage of etcd. `AttemptsTests` checks their different delays.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniDCS

@Suite(.fewAtATime) struct EtcdReturnTests {
    @Test func `all members reconnect, and the leader keeps its lock`() async throws {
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
        #expect(await renewal.value)
        for task in waiting { #expect(await task.value == "leader") }
        for store in others + [leader] { await store.close() }
    }

    private static func firstAnswer(_ store: any DCSClient, _ bench: StoreBench) async -> MemberName? {
        while true {
            if let cluster = try? await store.readLatestCluster(by: bench.soon(10)) { return cluster.leaderName }
        }
    }

    private static func firstRenewal(_ store: any DCSClient, _ bench: StoreBench) async -> Bool {
        while true {
            let outcome = await store.renewLeader(by: bench.soon(10)).outcome
            if case .unknown = outcome { continue }
            return outcome == .held
        }
    }
}
