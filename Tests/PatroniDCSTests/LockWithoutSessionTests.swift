// A leader lock that was copied to a new DCS without its lease or session.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@Suite(.fewAtATime) struct LockWithoutSessionTests {
    @Test func `the lock is deleted after ttl, so that an election can follow`() async throws {
        let bench = try await StoreBench(.etcd3)
        let store = try await bench.store("beta", ttl: .seconds(3))
        #expect(await store.raw("leader", "alpha", by: bench.soon()).isWritten)
        let start = bench.time.now
        #expect(try await store.readCluster(by: bench.soon()).leaderName == "alpha")
        try await eventually("the leader key expires", within: .seconds(100)) { () -> Bool in
            // Every HA cycle publishes the member.
            _ = await store.publishMember(["state": "running"], by: bench.soon())
            return try await store.readCluster(by: bench.soon()).leader == nil
        }
        #expect(bench.time.now - start >= .seconds(3))
        await store.close()
    }
}
