// The contract of every store, part four: `/sync` changes hands, and the leader key with it, before the lease has ended.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniDCS
@testable import PatroniHA

@Suite(.fewAtATime) struct StoreContractTakeoverTests {
    private static let before = SyncState(leader: "a", quorum: 1, standbys: ["b", "c"])
    private static let after = SyncState(leader: "b", quorum: 0, standbys: [])

    private func version(_ store: any DCSClient, _ bench: StoreBench) async throws -> KeyVersion {
        try #require(try await store.readLatestCluster(by: bench.soon()).sync.version)
    }

    @Test(arguments: StoreKind.allCases) func theKeyOfALivingLeaderGoesWithSync(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).isHeld)
        #expect(await a.writeSync(Self.before, ifVersion: nil, by: bench.soon()).isWritten)
        let version = try await version(b, bench)
        #expect(await b.takeOver(Self.after, ifVersion: version, by: bench.soon()).isHeld)
        let cluster = try await a.readLatestCluster(by: bench.soon())
        #expect(cluster.leader?.name == "b")
        #expect(cluster.sync.unversioned == Self.after)
        // The one who was replaced learns of it, and can't take it back.
        #expect(await a.renewLeader(by: bench.soon()).outcome == .lostTo("b"))
        #expect(await b.renewLeader(by: bench.soon()).isHeld)
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func aNewerSyncKeepsTheLeader(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        #expect(await a.acquireLeader(by: bench.soon()).isHeld)
        #expect(await a.writeSync(Self.before, ifVersion: nil, by: bench.soon()).isWritten)
        let version = try await version(b, bench)
        // The same content: what counts is that somebody lives who has written it.
        #expect(await a.writeSync(Self.before, ifVersion: version, by: bench.soon()).isWritten)
        #expect(await b.takeOver(Self.after, ifVersion: version, by: bench.soon()).outcome == .lostTo(nil))
        let cluster = try await b.readLatestCluster(by: bench.soon())
        #expect(cluster.leader?.name == "a")
        #expect(cluster.sync.unversioned == Self.before)
        #expect(cluster.sync.version != version)
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func aSuccessorTakesTheKeyByTheNewestListOnly(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let (a, b) = (try await bench.store("a"), try await bench.store("b"))
        let (list, own) = (
            TakeoverList(of: "a", ["b"], after: .seconds(5)), TakeoverList(of: "b", [], after: .seconds(5))
        )
        #expect(await a.acquireLeader(by: bench.soon()).isHeld)
        #expect(await a.writeSuccessors(list, ifVersion: nil, by: bench.soon()).isWritten)
        let seen = try await b.readLatestCluster(by: bench.soon())
        #expect(seen.successors.withVersion(nil) == list && seen.sync.isEmpty)
        let old = try #require(seen.successors.version)
        #expect(await a.writeSuccessors(list, ifVersion: old, by: bench.soon()).isWritten)
        #expect(await b.takeOver(from: "a", writing: own, ifVersion: old, by: bench.soon()).outcome == .lostTo(nil))
        let newest = try #require(try await b.readLatestCluster(by: bench.soon()).successors.version)
        #expect(await b.takeOver(from: "a", writing: own, ifVersion: newest, by: bench.soon()).isHeld)
        let cluster = try await a.readLatestCluster(by: bench.soon())
        #expect(cluster.leader?.name == "b" && cluster.successors.withVersion(nil) == own && cluster.sync.isEmpty)
        #expect(await a.renewLeader(by: bench.soon()).outcome == .lostTo("b"))
        #expect(await a.writeSuccessors(list, ifVersion: newest, by: bench.soon()) == .conflict)
        // Where the two writes are not one, the key stays with a member that was elected between them.
        if !a.capabilities.contains(.transactions), let version = cluster.successors.version {
            #expect(await !a.takeOver(from: "c", writing: list, ifVersion: version, by: bench.soon()).isHeld)
            #expect(await b.renewLeader(by: bench.soon()).isHeld)
        }
        await a.close()
        await b.close()
    }

    @Test(arguments: StoreKind.allCases) func ofSeveralOneTakesOver(kind: StoreKind) async throws {
        let bench = try await StoreBench(kind)
        let a = try await bench.store("a")
        #expect(await a.acquireLeader(by: bench.soon()).isHeld)
        #expect(await a.writeSync(Self.before, ifVersion: nil, by: bench.soon()).isWritten)
        let version = try await version(a, bench)
        let answers = try await withThrowingTaskGroup(of: LeaderLockResponse.self) { group in
            for name in ["b", "c", "d", "e"] as [MemberName] {
                let store = try await bench.store(name)
                group.addTask {
                    let state = SyncState(leader: name, standbys: [])
                    let answer = await store.takeOver(state, ifVersion: version, by: bench.soon())
                    await store.close()
                    return answer
                }
            }
            return try await group.reduce(into: [LeaderLockResponse]()) { $0.append($1) }
        }
        #expect(answers.count { $0.isHeld } == 1, "\(answers)")
        let cluster = try await a.readLatestCluster(by: bench.soon())
        #expect(cluster.leader?.name == cluster.sync.leader)
        await a.close()
    }
}
