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
        while try await store.readCluster(by: bench.soon()).leader != nil {
            try #require(bench.time.now - start < .seconds(100))
            // Every HA cycle publishes the member.
            _ = await store.publishMember(["state": "running"], by: bench.soon())
            await bench.pause(0.2)
        }
        #expect(bench.time.now - start >= .seconds(3))
        await store.close()
    }
}
