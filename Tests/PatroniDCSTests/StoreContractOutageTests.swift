// The contract of every store, part three: what happens when it does not answer, and afterwards.
// Facts: DCS-051.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniSupport

@Suite(.fewAtATime) struct StoreContractOutageTests {
    @Test(arguments: StoreKind.allCases) func aSilentStoreIsSaidByTheDeadlineAndComesBack(
        kind: StoreKind
    ) async throws {
        let bench = try await StoreBench(kind, ownServers: 1)
        let a = try await bench.store("a", ttl: .seconds(300))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await a.publishMember(["state": "running"], by: bench.soon()).isWritten)
        _ = try await a.readCluster(by: bench.soon())
        let resume = try bench.silence()
        let renewal = await a.renewLeader(by: bench.soon(1))
        if case .unknown(let failure) = renewal {
            #expect(failure.kind == .unreachable || failure.kind == .unavailable)
        } else {
            Issue.record("\(renewal)")
        }
        let write = await a.writeStatus(ClusterStatus(leaderLSN: LSN(number: 1)), by: bench.soon(0.5))
        #expect(write.isUnknown)
        #expect(await a.writeConfiguration(["a": 1], ifVersion: nil, by: bench.soon(0.5)).isUnknown)
        #expect(await a.acquireLeader(by: bench.soon(0.5)).isUnknown)
        #expect(await a.claimInitialize(by: bench.soon(0.5)).isUnknown)
        await resume()
        #expect(try await a.readCluster(by: bench.soon()).leader?.name == "a")
        #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        #expect(await a.publishMember(["state": "running"], by: bench.soon()).isWritten)
        let cluster = try await a.readCluster(by: bench.soon())
        #expect(cluster.leader?.name == "a")
        #expect(cluster.members.count == 1)
        await a.close()
    }

    @Test(arguments: StoreKind.allCases) func newsComeAgainAfterAnOutage(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind, ownServers: 1)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        _ = try await b.readCluster(by: bench.soon())
        let news = NewsReader(b)
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        try await news.wait(for: .leader("a"))
        let resume = try bench.silence()
        _ = await b.publishMember(["state": "running"], by: bench.soon(1))
        await resume()
        await bench.pause(0.2)
        #expect(await a.releaseLeader(position: nil, by: bench.soon()).isWritten)
        try await news.wait(for: .leader(nil))
        #expect(try await b.readCluster(by: bench.soon()).leader == nil)
        await a.close()
        await b.close()
    }
}

extension LeaderLockResponse {
    var isUnknown: Bool { if case .unknown = self { true } else { false } }
}
