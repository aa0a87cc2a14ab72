// A failover during the migration to a Lease, from a leader that uses both lock objects to one that uses only one.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@Suite(.fewAtATime) struct KubernetesLockMigrationTests {
    /// Returns the new leader, "b". The object that it does not use keeps an unexpired record of "a".
    private func failOver(on bench: StoreBench, toLease: Bool) async throws -> any DCSClient {
        let former = try await bench.store("a")
        #expect(await former.acquireLeader(by: bench.soon()).isHeld)
        let list = TakeoverList(of: "a", ["b"], after: .seconds(5))
        #expect(await former.writeSuccessors(list, ifVersion: nil, by: bench.soon()).isWritten)
        await former.close()

        let settings = try #require(bench.kubernetes).settings {
            $0.usesEndpoints = true
            $0.leaderLockObjectType = toLease ? .lease : .configMapOrEndpoints
        }
        let successor = try await bench.store("b", .kubernetes(settings))
        let version = try #require(try await successor.readLatestCluster(by: bench.soon()).successors.version)
        let own = TakeoverList(of: "b", [], after: .seconds(5))
        #expect(await successor.takeOver(from: "a", writing: own, ifVersion: version, by: bench.soon()).isHeld)
        return successor
    }

    @Test(arguments: [false, true]) func `members with both locks follow the successor`(toLease: Bool) async throws {
        let bench = try await StoreBench(.leaseAndEndpoints)
        let successor = try await failOver(on: bench, toLease: toLease)
        for name: MemberName in ["c", "a"] {
            let member = try await bench.store(name)
            #expect(try await member.readLatestCluster(by: bench.soon()).leaderName == "b")
            #expect(await member.renewLeader(by: bench.soon()).outcome == .lostTo("b"))
            #expect(await member.acquireLeader(by: bench.soon()).outcome == .lostTo("b"))
            await member.close()
        }
        #expect(await successor.renewLeader(by: bench.soon()).isHeld)
        await successor.close()
    }

    @Test(arguments: [false, true]) func `a former leader must win a new leader race`(toLease: Bool) async throws {
        let bench = try await StoreBench(.leaseAndEndpoints)
        let successor = try await failOver(on: bench, toLease: toLease)
        #expect(await successor.releaseLeader(position: nil, by: bench.soon()).isWritten)
        await successor.close()

        let former = try await bench.store("a")
        #expect(try await former.readLatestCluster(by: bench.soon()).leaderName == nil)
        #expect(await former.renewLeader(by: bench.soon()).outcome == .lostTo(nil))
        #expect(await former.acquireLeader(by: bench.soon()).isHeld)
        #expect(try await former.readLatestCluster(by: bench.soon()).leaderName == "a")
        await former.close()
    }

    @Test(arguments: [false, true])
    func `the holder of one lock object creates the other with a renewal`(holdsLease: Bool) async throws {
        let bench = try await StoreBench(.leaseAndEndpoints)
        let settings = try #require(bench.kubernetes).settings {
            $0.usesEndpoints = true
            $0.leaderLockObjectType = holdsLease ? .lease : .configMapOrEndpoints
        }
        let before = try await bench.store("a", .kubernetes(settings))
        #expect(await before.acquireLeader(by: bench.soon()).isHeld)
        await before.close()

        let other = try await bench.store("b")
        #expect(try await other.readLatestCluster(by: bench.soon()).leaderName == "a")
        #expect(await other.renewLeader(by: bench.soon()).outcome == .lostTo("a"))
        await other.close()

        let restarted = try await bench.store("a")
        #expect(try await restarted.readLatestCluster(by: bench.soon()).leaderName == "a")
        #expect(await restarted.renewLeader(by: bench.soon()).isHeld)
        await restarted.close()
    }
}
