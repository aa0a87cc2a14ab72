// The keys of cluster operations on every DCS.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniDCSCore

@Suite(.fewAtATime) struct OperationClaimTests {
    private func operation(_ kind: ClusterOperation.Kind) -> ClusterOperation {
        ClusterOperation(kind, command: "test")
    }

    @Test(arguments: StoreKind.allCases) func `a plan is written only over the value that was read`(kind: StoreKind)
        async throws
    {
        let bench = try await StoreBench(kind)
        let (agent, command) = (try await bench.store("a"), try await bench.store("b", isControl: true))
        #expect(await agent.writeConfiguration(["ttl": 30], ifVersion: nil, by: bench.soon()).isWritten)
        _ = try await command.readLatestCluster(by: bench.soon())
        let plan = MajorUpgrade(UpgradeRequest(version: 17))
        #expect(await command.write(plan, over: nil, by: bench.soon()).isWritten)
        #expect(await agent.write(plan.startingAttempt(by: "a"), over: nil, by: bench.soon()) == .conflict)
        let first = try await agent.readLatestCluster(by: bench.soon())
        let outcome = await agent.write(plan.startingAttempt(by: "a"), over: plan, by: bench.soon())
        #expect(await command.write(plan.advanced(to: .cancelled), over: plan, by: bench.soon()) == .conflict)
        let second = try await command.readLatestCluster(by: bench.soon())
        #expect(first.upgrade == plan && second.upgrade == plan.startingAttempt(by: "a"))
        // Members detect a restored DCS by these versions.
        let (older, newer) = (first.planVersions?.upgrade, second.planVersions?.upgrade)
        #expect(older.precedes(newer))
        #expect(outcome == .written(second.planVersions?.upgrade) || outcome == .written(nil))
        await agent.close()
        await command.close()
    }

    @Test(arguments: StoreKind.allCases) func `one of two concurrent commands gets the claim`(kind: StoreKind)
        async throws
    {
        let bench = try await StoreBench(kind)
        let clients = [try await bench.store("a", isControl: true), try await bench.store("b", isControl: true)]
        #expect(await clients[0].writeConfiguration(["ttl": 30], ifVersion: nil, by: bench.soon()).isWritten)
        let (one, other) = (
            OperationDCS(clients[0], time: SystemClock()), OperationDCS(clients[1], time: SystemClock())
        )
        async let first = try? OperationClaim.acquire(operation(.rotation), in: one) { _ in }
        async let second = try? OperationClaim.acquire(operation(.rollingRestart), in: other) { _ in }
        let claims = await [first, second].compactMap(\.self)
        try #require(claims.count == 1)
        try await claims[0].confirm("step 1")
        #expect(try await clients[1].readLatestCluster(by: bench.soon()).operationStatus?.hasSuffix("step 1") == true)
        await claims[0].end { $0.phase = .finished }
        let next = try await OperationClaim.acquire(operation(.membership), in: other) { _ in }
        await #expect(throws: Finding.self) { try await claims[0].confirm() }
        await next.end { $0.phase = .finished }
        for client in clients { await client.close() }
    }
}
