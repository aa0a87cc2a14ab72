// `PostgresLifecycle` without an agent: the upstream with which PostgreSQL starts.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop

@ComponentActor @Suite(.inVirtualTime) struct PostgresLifecycleTests {
    @Test func `a primary that crashes right after it has acquired the lock starts again`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let loop = node.components()
        await node.server.place(.primary, control: .inProduction)
        for _ in 1...3 where !loop.state.lease.isValid { _ = await loop.cycle.haCycle.run() }
        try #require(loop.state.lease.current.raceSnapshot != nil)
        await node.server.crash()
        try await rig.eventually("the end of the start") {
            _ = await loop.cycle.haCycle.run()
            return await node.server.kind != .stopped || loop.state.ruleState.current.startFailure != nil
        }
        #expect(loop.state.ruleState.current.startFailure == nil)
        #expect(await node.server.kind == .primary)
        loop.leadership.leaseKeeper.endLeaseWithoutReleasingLock()
        await node.store.close()
    }

    @Test(arguments: ["alpha", "beta", nil] as [MemberName?])
    func `the first start after a rewind uses its source, unless another member leads`(leader: MemberName?) async throws
    {
        let rig = try await Rig()
        let node = try await rig.node("alpha", dcs: #", "standby_cluster": {"host": "elsewhere"}"#)
        let loop = node.components()
        var cluster = try await rig.cluster()
        cluster.leader = leader.map { Leader(name: $0) }
        loop.state.cluster.recordRead(cluster, at: rig.time.wallTime)
        #expect(try await loop.operations.divergenceResolver.rewind(from: .remote) == .succeeded)
        await node.server.trouble { $0.startFails = true }
        await #expect(throws: JobFailure.self) { try await loop.operations.postgresLifecycle.start(.standby(.nobody)) }
        await node.server.trouble { $0.startFails = false }
        try await loop.operations.postgresLifecycle.start(.standby(.nobody))
        #expect(await node.server.followsRemote == (leader != "beta"))

        await node.server.crash()
        try await loop.operations.postgresLifecycle.start(.standby(.nobody))
        #expect(await !node.server.followsRemote)
        await node.store.close()
    }

    @Test func `a restart after a rewind counts as the first start`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha", dcs: #", "standby_cluster": {"host": "elsewhere"}"#)
        let loop = node.components()
        loop.state.cluster.recordRead(try await rig.cluster(), at: rig.time.wallTime)
        #expect(try await loop.operations.divergenceResolver.rewind(from: .remote) == .succeeded)
        try await loop.operations.postgresLifecycle.restart(timeout: nil)

        await node.server.crash()
        try await loop.operations.postgresLifecycle.start(.standby(.nobody))
        #expect(await !node.server.followsRemote)
        await node.store.close()
    }
}
