// An etcd that has exceeded its quota renews leases and deletes keys, but rejects writes.

import PatroniClusterModel
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniSupport

@Suite(.fewAtATime) struct EtcdQuotaTests {
    @Test func `a leader can still invalidate its list of successors`() async throws {
        let bench = try await StoreBench(.etcd3, ownServers: 1)
        let servers = try #require(bench.etcd)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        let list = TakeoverList(of: "a", ["b"], after: .seconds(5))
        #expect(await a.acquireLeader(by: bench.soon()).isHeld)
        #expect(await a.writeSuccessors(list, ifVersion: nil, by: bench.soon()).isWritten)
        let version = try #require(try await a.readLatestCluster(by: bench.soon()).successors.version)

        try await servers.call("maintenance/alarm", ["action": "ACTIVATE", "memberID": "1", "alarm": "NOSPACE"])
        #expect(await a.writeSuccessors(list, ifVersion: version, by: bench.soon()) == .conflict)
        #expect(try await a.readLatestCluster(by: bench.soon()).successors == .noSuccessors)
        #expect(await a.renewLeader(by: bench.soon()).isHeld)

        try await servers.call("maintenance/alarm", ["action": "DEACTIVATE", "memberID": "1", "alarm": "NOSPACE"])
        let own = TakeoverList(of: "b", [], after: .seconds(5))
        #expect(await b.takeOver(from: "a", writing: own, ifVersion: version, by: bench.soon()).outcome == .lostTo(nil))
        await a.close()
        await b.close()
    }
}
