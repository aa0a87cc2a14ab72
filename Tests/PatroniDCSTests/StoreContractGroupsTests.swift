// The groups of a Citus cluster: each with keys of its own, all of them in one view.
// Facts: DCS-001, DCS-060, DCS-202.

import PatroniClusterModel
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniSupport

@Suite("Store contract: groups", .fewAtATime) struct StoreContractGroupsTests {
    @Test(arguments: StoreKind.allCases) func everyGroupHasALeaderOfItsOwn(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let coordinator = try await bench.store("a", group: 0)
        let worker = try await bench.store("b", group: 12)
        for (store, ttl) in [(coordinator, 30), (worker, 42)] {
            _ = try await store.readCluster(by: bench.soon())
            #expect(
                await store.writeConfiguration(["ttl": .int(Int64(ttl))], ifVersion: nil, by: bench.soon()).isWritten)
            #expect(await store.acquireLeader(by: bench.soon()).outcome == .held)
            #expect(await store.publishMember(["state": "running", "role": "primary"], by: bench.soon()).isWritten)
        }
        let groups = try bench.groups()
        let found = try await groups.readGroups(by: bench.soon())
        #expect(found.keys.sorted() == [0, 12])
        #expect(found[0]?.leaderMember?.name == "a" && found[12]?.leaderMember?.name == "b")
        #expect(found[0]?.members.count == 1 && found[12]?.members.count == 1)
        #expect(found[12]?.configuration?.values["ttl"] == 42)
        // A group sees nobody but its own members.
        #expect(try await worker.readLatestCluster(by: bench.soon()).members.map(\.name) == ["b"])
        #expect(await worker.deleteCluster(by: bench.soon()).isWritten)
        let left = try await groups.readGroups(by: bench.soon())
        #expect(left[0]?.leader?.name == "a" && left[12]?.leader == nil && left[12]?.configuration == nil)
        for store in [coordinator, worker] { await store.close() }
        await groups.close()
    }

    @Test func onlyNumbersAreGroups() {
        #expect(["0", "7", "10"].map(CitusGroup.parseGroupNumber) == [0, 7, 10])
        #expect(["", "01", "-1", "+1", "members", "1a"].allSatisfy { CitusGroup.parseGroupNumber($0) == nil })
    }
}
