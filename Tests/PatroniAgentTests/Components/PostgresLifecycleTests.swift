// `PostgresLifecycle` without an agent: the upstream with which PostgreSQL starts.

import PatroniClusterModel
import PatroniHA
import PatroniPorts
import TestSupport
import Testing

@testable import PatroniLoop

@ComponentActor @Suite(.inVirtualTime) struct PostgresLifecycleTests {
    @Test(arguments: [true, false])
    func `only a leader's first start after a rewind streams from the remote primary`(isLeader: Bool) async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha", dcs: #", "standby_cluster": {"host": "elsewhere"}"#)
        let loop = node.components()
        if isLeader { #expect(await loop.leadership.leaseKeeper.request(.acquire).outcome == .held) }
        #expect(try await loop.operations.divergenceResolver.rewind(from: .remote) == .succeeded)
        try await loop.operations.postgresLifecycle.start(.standby(.nobody))
        #expect(await node.server.followsRemote == isLeader)

        await node.server.crash()
        try await loop.operations.postgresLifecycle.start(.standby(.nobody))
        #expect(await !node.server.followsRemote)
        await node.store.close()
    }
}
