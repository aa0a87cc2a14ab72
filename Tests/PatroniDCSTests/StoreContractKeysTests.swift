// The contract of every store, part two: the other keys, compare-and-swap, what is not written again.
// Facts: DCS-011, DCS-035, DCS-050, DCS-052, DCS-191, DCS-207.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniDCSCore

@Suite(.fewAtATime) struct StoreContractKeysTests {
    @Test(arguments: StoreKind.allCases) func anEmptyClusterReadsAsEmpty(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let a = try await bench.store("a")
        let cluster = try await a.readCluster(by: bench.soon())
        #expect(cluster == Cluster())
        #expect(cluster.isEmpty)
        await a.close()
    }

    @Test(arguments: StoreKind.allCases) func anOldVersionIsAConflictAndChangesNothing(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b", isControl: true))
        #expect(await a.writeConfiguration(["ttl": 30], ifVersion: nil, by: bench.soon()).isWritten)
        let first = try #require(try await a.readCluster(by: bench.soon()).configuration)
        #expect(await b.writeConfiguration(["ttl": 31], ifVersion: first.version, by: bench.soon()).isWritten)
        #expect(await a.writeConfiguration(["ttl": 32], ifVersion: first.version, by: bench.soon()) == .conflict)
        #expect(try await b.readCluster(by: bench.soon()).configuration?.values == ["ttl": 31])
        #expect(await a.writeConfiguration(["ttl": 33], ifVersion: nil, by: bench.soon()).isWritten)
        #expect(try await b.readCluster(by: bench.soon()).configuration?.values == ["ttl": 33])
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func aTimelineIsGivenOutOnce(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        #expect(try await b.readLatestCluster(by: bench.soon()).newestReservedTimeline == nil)
        #expect(await a.claimTimeline(Timeline(2), after: nil, by: bench.soon()).isWritten)
        #expect(await b.claimTimeline(Timeline(2), after: nil, by: bench.soon()) == .conflict)
        #expect(try await b.readLatestCluster(by: bench.soon()).newestReservedTimeline == Timeline(2))
        #expect(await b.claimTimeline(Timeline(3), after: Timeline(2), by: bench.soon()).isWritten)
        // What a has read is older.
        #expect(await a.claimTimeline(Timeline(3), after: Timeline(2), by: bench.soon()) == .conflict)
        #expect(await a.claimTimeline(Timeline(1), after: Timeline(2), by: bench.soon()) == .conflict)
        #expect(try await a.readLatestCluster(by: bench.soon()).newestReservedTimeline == Timeline(3))
        #expect(await a.claimTimeline(Timeline(4), after: Timeline(3), by: bench.soon()).isWritten)
        // A number from elsewhere, which TimelineIDReservation passes over, must not end all promotions.
        #expect(await a.claimTimeline(Timeline(4_000_000_000), after: Timeline(4), by: bench.soon()).isWritten)
        #expect(await a.claimTimeline(Timeline(5), after: Timeline(4_000_000_000), by: bench.soon()).isWritten)
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func anOlderHistoryIsNotWrittenBack(kind: StoreKind) async throws {
        func history(_ timelines: Int) -> TimelineHistory {
            TimelineHistory(
                rows: (1...timelines).map {
                    .init(timeline: Timeline(UInt32($0)), switchpoint: LSN(UInt64($0) * 100), reason: "promotion")
                })
        }
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        #expect(try await a.readLatestCluster(by: bench.soon()).history == nil)
        #expect(await a.writeHistory(history(1), over: nil, by: bench.soon()).isWritten)
        #expect(try await b.readLatestCluster(by: bench.soon()).history == history(1))
        #expect(await b.writeHistory(history(2), over: history(1), by: bench.soon()).isWritten)
        // Its machine has slept since it read.
        #expect(await a.writeHistory(history(1), over: history(1), by: bench.soon()) == .conflict)
        #expect(try await a.readLatestCluster(by: bench.soon()).history == history(2))
        #expect(await a.writeHistory(history(1), over: history(1), by: bench.soon()) == .conflict)
        #expect(await a.writeHistory(history(3), over: history(2), by: bench.soon()).isWritten)
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func onlyAMissingConfigurationIsRestored(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b", isControl: true))
        #expect(try await a.readCluster(by: bench.soon()).configuration == nil)
        // The operator was faster.
        #expect(await b.writeConfiguration(["ttl": 31], ifVersion: nil, by: bench.soon()).isWritten)
        #expect(await a.restoreConfiguration(["ttl": 30], by: bench.soon()) == .conflict)
        try await bench.waitUntil(a) { $0.configuration?.values == ["ttl": 31] }
        #expect(await a.restoreConfiguration(["ttl": 30], by: bench.soon()) == .conflict)
        #expect(await b.deleteCluster(by: bench.soon()).isWritten)
        let identifier = try #require(SystemIdentifier("7364512398761234567"))
        #expect(await a.writeInitialize(identifier, by: bench.soon()).isWritten)
        try await bench.waitUntil(a) { $0.configuration == nil }
        let restored = await a.restoreConfiguration(["ttl": 30], by: bench.soon())
        try await bench.waitUntil(b) {
            $0.configuration?.values == ["ttl": 30] && $0.initialize.systemIdentifier != nil
        }
        let read = try await b.readCluster(by: bench.soon())
        #expect(restored == .written(read.configuration?.version))
        #expect(read.initialize.systemIdentifier == identifier)
        #expect(await b.raw(ClusterKey.configuration, "settings?", by: bench.soon()).isWritten)
        try await bench.waitUntil(a) { $0.configuration == nil }
        #expect(await a.restoreConfiguration(["ttl": 30], by: bench.soon()).isWritten)
        #expect(try await a.readCluster(by: bench.soon()).configuration?.values == ["ttl": 30])
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func theVersionOfAWriteIsGoodForTheNext(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let a = try await bench.store("a")
        var state = SyncState(leader: "a", standbys: ["b"])
        let first = await a.writeSync(state, ifVersion: nil, by: bench.soon())
        guard case .written(let version?) = first else {
            Issue.record("\(first)")
            return
        }
        state.standbys = ["b", "c"]
        let second = await a.writeSync(state, ifVersion: version, by: bench.soon())
        #expect(second.isWritten)
        // Without a version: only if nobody made the key.
        state.standbys = ["x"]
        #expect(await a.writeSync(state, ifVersion: nil, by: bench.soon()) == .conflict)
        #expect(await a.writeSync(state, ifVersion: version, by: bench.soon()) == .conflict)
        let read = try await a.readCluster(by: bench.soon()).sync
        #expect(read.standbys == ["b", "c"])
        #expect(second == .written(read.version))
        await a.close()
    }

    @Test(arguments: StoreKind.allCases) func aFailoverRequestIsWrittenAndCleared(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let a = try await bench.store("a", isControl: true)
        let request = FailoverRequest(leader: "a", candidate: "b")
        #expect(await a.writeFailover(request, ifVersion: nil, by: bench.soon()).isWritten)
        let read = try #require(try await a.readCluster(by: bench.soon()).failover)
        #expect(read.leader == "a")
        #expect(read.candidate == "b")
        #expect(await a.writeFailover(nil, ifVersion: KeyVersion(1), by: bench.soon()) == .conflict)
        #expect(await a.writeFailover(nil, ifVersion: read.version, by: bench.soon()).isWritten)
        #expect(try await a.readCluster(by: bench.soon()).failover == nil)
        await a.close()
    }

    @Test(arguments: StoreKind.allCases) func ofManyExactlyOneMayBootstrap(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let outcomes = try await withThrowingTaskGroup(of: WriteOutcome.self) { group in
            for number in 0..<12 {
                let store = try await bench.store(MemberName("m\(number)"), ttl: .seconds(2))
                group.addTask {
                    let outcome = await store.claimInitialize(by: bench.soon())
                    await store.close()
                    return outcome
                }
            }
            return try await group.reduce(into: [WriteOutcome]()) { $0.append($1) }
        }
        #expect(outcomes.count { $0.isWritten } == 1, "\(outcomes)")
        #expect(outcomes.count { $0 == .conflict } == 11, "\(outcomes)")
        // The claim stays when the claimant's session is gone: only the claimant or an operator withdraws it.
        await bench.pause(4)
        let a = try await bench.store("a")
        #expect(try await a.readCluster(by: bench.soon()).initialize == .inProgress)
        #expect(await a.cancelInitialize(by: bench.soon()).isWritten)
        #expect(try await a.readCluster(by: bench.soon()).initialize == .absent)
        #expect(await a.claimInitialize(by: bench.soon()).isWritten)
        let identifier = try #require(SystemIdentifier("7301234567890123456"))
        #expect(await a.writeInitialize(identifier, by: bench.soon()).isWritten)
        #expect(try await a.readCluster(by: bench.soon()).initialize == .done(identifier))
        #expect(await a.claimInitialize(by: bench.soon()) == .conflict)
        await a.close()
    }

    @Test(arguments: StoreKind.allCases) func aMemberIsWrittenOnlyWhenItChanged(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let ttl = bench.lasting(4)
        let (a, b) = (try await bench.store("a", ttl: ttl), try await bench.store("b", isControl: true))
        func version() async throws -> WriteOutcome { await a.publishMember(["state": "running"], by: bench.soon()) }
        let first = try await version()
        #expect(first.isWritten)
        let end = bench.time.now + ttl + .seconds(1.5)
        while bench.time.now < end {
            await bench.pause(0.5)
            _ = try await a.readCluster(by: bench.soon())
            #expect(try await version() == first)
        }
        #expect(try await b.readCluster(by: bench.soon()).members.map(\.name) == ["a"])
        let second = await a.publishMember(["state": "stopped"], by: bench.soon())
        #expect(second != first)
        #expect(try await b.readCluster(by: bench.soon()).member("a")?.state == .stopped)
        // Somebody deleted it: it comes back.
        #expect(await b.deleteCluster(by: bench.soon()).isWritten)
        if kind.hasSessions { try await bench.waitUntil(a) { $0.members.isEmpty } }
        #expect(await a.publishMember(["state": "stopped"], by: bench.soon()).isWritten)
        #expect(try await b.readCluster(by: bench.soon()).members.count == 1)
        #expect(await a.removeMember(by: bench.soon()).isWritten)
        #expect(try await b.readCluster(by: bench.soon()).members.isEmpty)
        #expect(await a.removeMember(by: bench.soon()).isWritten)
        #expect(await a.publishMember(["state": "stopped"], by: bench.soon()).isWritten)
        #expect(try await b.readCluster(by: bench.soon()).members.count == 1)
        await a.close()
        if kind.hasSessions { try await bench.waitUntil(b) { $0.members.isEmpty } }
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func partsOfTheStatusThatAreNotGivenStay(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let a = try await bench.store("a")
        let slots = ["s": LSN(number: 3)].compactMapValues { $0 }
        let first = await a.writeStatus(
            ClusterStatus(leaderLSN: LSN(number: 5), slots: slots, retainedSlots: ["b"]), by: bench.soon())
        #expect(await a.writeStatus(ClusterStatus(leaderLSN: LSN(number: 5)), by: bench.soon()) == first)
        #expect(await a.writeStatus(ClusterStatus(leaderLSN: LSN(number: 6)), by: bench.soon()) != first)
        let read = try await a.readCluster(by: bench.soon()).status
        #expect(read == ClusterStatus(leaderLSN: LSN(number: 6), slots: slots, retainedSlots: ["b"]))
        await a.close()
    }

    @Test(arguments: StoreKind.allCases) func aReportThatGoesWithTheRenewalArrives(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b", isControl: true))
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        let slots = ["s": LSN(number: 3)].compactMapValues { $0 }
        for number in 5..<8 {
            let status = ClusterStatus(leaderLSN: LSN(number: Int64(number)), slots: slots, retainedSlots: ["b"])
            _ = try await a.readCluster(by: bench.soon())
            #expect(await a.renewLeader(reporting: status, by: bench.soon()).outcome == .held)
            #expect(await a.writeStatus(status, by: bench.soon()).isWritten)
            let read = try await b.readCluster(by: bench.soon())
            #expect(read.status == status)
            #expect(read.leader?.name == "a")
        }
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func whatWasWrittenIsReadNext(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        for number in 0..<100 {
            let values: JSONObject = ["n": .int(Int64(number))]
            let writer = number % 3 == 0 ? b : a
            #expect(await writer.writeConfiguration(values, ifVersion: nil, by: bench.soon()).isWritten)
            #expect(try await writer.readCluster(by: bench.soon()).configuration?.values == values)
            if number % 10 == 0 { await bench.pause(0.02) }
        }
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func othersHearOfChangesInTheirOrder(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        _ = await a.writeConfiguration(["x": 1], ifVersion: nil, by: bench.soon())
        _ = try await b.readCluster(by: bench.soon())
        let news = try await bench.listen(to: b, and: a)
        _ = await a.writeConfiguration(["x": 2], ifVersion: nil, by: bench.soon())
        try await news.wait(for: .configurationKey)
        _ = await a.writeFailover(FailoverRequest(leader: "a", candidate: nil), ifVersion: nil, by: bench.soon())
        try await news.wait(for: .failoverKey)
        _ = await a.writeSync(SyncState(leader: "a", standbys: []), ifVersion: nil, by: bench.soon())
        try await news.wait(for: .syncOrSuccessorsKey)
        _ = await a.writeStatus(ClusterStatus(leaderLSN: LSN(number: 1)), by: bench.soon())
        try await news.wait(for: .statusKey)
        _ = await a.publishMember(["state": "running"], by: bench.soon())
        try await news.wait(for: .member("a"))
        _ = await a.claimInitialize(by: bench.soon())
        try await news.wait(for: .initializeKey)
        var seen: [DCSChange] = []
        for change in news.news where seen.last != change { seen.append(change) }
        #expect(
            seen == [.configurationKey, .failoverKey, .syncOrSuccessorsKey, .statusKey, .member("a"), .initializeKey])
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func garbageInTheStoreStopsNobody(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let a = try await bench.store("a")
        for key in [
            "config", "status", "sync", "history", "failsafe", "failover", "initialize", "members/x", "odd/one",
        ] {
            #expect(await a.raw(key, "{\"\u{0}garbage: [", by: bench.soon()).isWritten)
        }
        let cluster = try await a.readCluster(by: bench.soon())
        #expect(cluster.configuration == nil)
        #expect(!cluster.warnings.isEmpty)
        #expect(await a.acquireLeader(by: bench.soon()).outcome == .held)
        #expect(await a.writeStatus(ClusterStatus(leaderLSN: LSN(number: 1)), by: bench.soon()).isWritten)
        #expect(try await a.readCluster(by: bench.soon()).status.leaderLSN == LSN(number: 1))
        await a.close()
    }

    @Test(arguments: StoreKind.allCases) func anotherClusterWithALongerNameIsNotTouched(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let a = try await bench.store("a")
        #expect(await a.raw("x", "1", by: bench.soon()).isWritten)
        #expect(ClusterPath(ClusterID(namespace: "/service/", scope: "ab")).relative("/service/abc/leader") == nil)
        #expect(ClusterPath(ClusterID(namespace: "service", scope: "ab")).relative("/service/ab/leader") == "leader")
        #expect(ClusterPath(ClusterID(namespace: "", scope: "ab")).prefix == "/ab/")
        // Every Citus group has keys of its own.
        #expect(
            ClusterPath(ClusterID(namespace: "service", scope: "ab", citusGroup: 0)).absolute("leader")
                == "/service/ab/0/leader"
        )
        await a.close()
    }
}
