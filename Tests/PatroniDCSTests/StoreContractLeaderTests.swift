// The contract of every store, part one: the leader key and the session it hangs on.
// Facts: DCS-003, DCS-048, DCS-049, DCS-054, DCS-096, DCS-097, DCS-098, DCS-099.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniSupport

@Suite(.fewAtATime) struct StoreContractLeaderTests {
    @Test(arguments: StoreKind.allCases) func theFirstToAskLeadsAndOthersHearWho(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await b.acquireLeader(by: bench.soon()).outcome == .lostTo("a"))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(try await b.readCluster(by: bench.soon()).leader?.name == "a")
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func aRenewedKeyOutlivesItsTTLAndAnAbandonedOneDoesNot(
        kind: StoreKind
    ) async throws {
        let bench = try await StoreBench(kind)
        let ttl = bench.lasting(4)
        let (a, b) = (try await bench.store("a", ttl: ttl), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        let version = try await a.readCluster(by: bench.soon()).leader?.version
        let end = bench.time.now + ttl + .seconds(1.5)
        while bench.time.now < end {
            await bench.pause(0.5)
            _ = try await a.readCluster(by: bench.soon())
            #expect(await a.renewLeader(by: bench.soon()).outcome == .held)
        }
        let cluster = try await b.readCluster(by: bench.soon())
        #expect(cluster.leader?.name == "a")
        // Renewing writes nothing: others would wake up on it.
        #expect(cluster.leader?.version == version)
        await a.close()
        try await bench.waitUntil(b) { $0.leader == nil }
        #expect(await b.acquireLeader(by: bench.soon()).outcome == .held)
        let again = try await bench.store("a")
        #expect(await again.renewLeader(by: bench.soon()).outcome == .lostTo("b"))
        await b.close()
        await again.close()
    }

    /// Somebody else may have led and gone meanwhile: only taking it, which comes after a look at the others, makes it ours.
    @Test(arguments: StoreKind.allCases) func anExpiredKeyIsNotTakenBackByRenewing(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a", ttl: bench.lasting(3)), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        _ = try await a.readCluster(by: bench.soon())
        try await bench.waitUntil(b) { $0.leader == nil }
        // On Kubernetes the record tells that nobody else has led since.
        let isRecord = kind.isInKubernetes
        #expect(await a.renewLeader(by: bench.soon()).outcome == (isRecord ? .held : .lostTo(nil)))
        if !isRecord { #expect(await a.acquireLeader(by: bench.soon()).outcome == .held) }
        #expect(try await a.readCluster(by: bench.soon()).leader?.name == "a")
        // Somebody else has led since, and let go.
        try await bench.waitUntil(b) { $0.leader?.name == "a" }
        try await bench.waitUntil(b) { $0.leader == nil }
        #expect(await b.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await b.releaseLeader(position: nil, by: bench.soon()).isWritten)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .lostTo(nil))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func aKeyOfOurEarlierLifeIsTakenOver(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let ttl = bench.lasting(4)
        let before = try await bench.store("a", ttl: ttl)
        #expect(await before.acquireLeader(by: bench.soon()).outcome == .held)
        await before.close()
        let after = try await bench.store("a")
        #expect(try await after.readCluster(by: bench.soon()).leader?.name == "a")
        #expect(await after.renewLeader(by: bench.soon()).outcome == .held)
        // The session of the earlier life ends meanwhile, and takes nothing with it.
        let end = bench.time.now + ttl + .seconds(1.5)
        while bench.time.now < end {
            await bench.pause(0.5)
            _ = try await after.readCluster(by: bench.soon())
            #expect(await after.renewLeader(by: bench.soon()).outcome == .held)
        }
        #expect(try await after.readCluster(by: bench.soon()).leader?.name == "a")
        await after.close()
        let third = try await bench.store("a")
        #expect(await third.acquireLeader(by: bench.soon()).outcome == .held)
        await third.close()
    }

    @Test(arguments: StoreKind.allCases) func releasingFreesTheKeyAtOnceWithTheStatusInIt(
        kind: StoreKind
    ) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        let status = ClusterStatus(leaderLSN: LSN(number: 5), slots: ["s": LSN(number: 3)].compactMapValues { $0 })
        #expect(await a.writeStatus(status, by: bench.soon()).isWritten)
        #expect(await b.releaseLeader(position: LSN(number: 99), by: bench.soon()) == .conflict)
        #expect(await a.releaseLeader(position: LSN(number: 7), by: bench.soon()).isWritten)
        let cluster = try await b.readCluster(by: bench.soon())
        #expect(cluster.leader == nil)
        #expect(cluster.status.leaderLSN == LSN(number: 7))
        #expect(cluster.status.slots == status.slots)
        #expect(await b.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await a.releaseLeader(position: nil, by: bench.soon()) == .conflict)
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func ofManyExactlyOneLeads(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let held = try await withThrowingTaskGroup(of: LeaderLockResponse.self) { group in
            for number in 0..<12 {
                let store = try await bench.store(MemberName("m\(number)"))
                group.addTask {
                    let outcome = await store.acquireLeader(by: bench.soon())
                    await store.close()
                    return outcome
                }
            }
            return try await group.reduce(into: [LeaderLockResponse]()) { $0.append($1) }
        }
        #expect(held.count { $0.isHeld } == 1, "\(held)")
        #expect(held.allSatisfy { if case .unknown = $0 { false } else { true } }, "\(held)")
    }

    @Test(arguments: StoreKind.allCases) func aNewTTLIsInForceAfterTheNextRenewal(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a", ttl: .seconds(600)), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        _ = await a.publishMember(["state": "running"], by: bench.soon())
        _ = try await a.readCluster(by: bench.soon())
        await a.apply(DCSTimings(ttl: bench.lasting(4), loopWait: .seconds(1), retryTimeout: .seconds(5)))
        let granted = bench.lasting(4)
        #expect(await a.renewLeader(by: bench.soon()) == .held(for: granted))
        #expect(await a.publishMember(["state": "running"], by: bench.soon()).isWritten)
        #expect(try await b.readCluster(by: bench.soon()).leader?.name == "a")
        await a.close()
        try await bench.waitUntil(b) { $0.leader == nil && $0.members.isEmpty == kind.hasSessions }
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func othersHearOfTheEndOfALeader(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a", ttl: bench.lasting(5)), try await bench.store("b"))
        _ = try await b.readCluster(by: bench.soon())
        let news = try await bench.listen(to: b, and: a)
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        try await news.wait(for: .leader("a"))
        #expect(await a.releaseLeader(position: nil, by: bench.soon()).isWritten)
        try await news.wait(for: .leader(nil))
        news.clear()
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        try await news.wait(for: .leader("a"))
        // Nobody renews: it expires.
        try await news.wait(for: .leader(nil))
        await a.close()
        await b.close()
    }
}
