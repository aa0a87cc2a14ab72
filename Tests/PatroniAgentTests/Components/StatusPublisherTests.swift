// `StatusPublisher` without an agent: the member key and the leader's keys.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop

@ComponentActor @Suite(.inVirtualTime) struct StatusPublisherTests {
    @Test func `every member publishes its key, and only the lock holder publishes its position and the failsafe key`()
        async throws
    {
        let rig = try await Rig()
        let node = try await rig.node("alpha", dcs: #", "failsafe_mode": true"#)
        let loop = node.components()
        await node.server.place(.primary, control: .inProduction)
        await loop.services.postgresObserver.refresh()
        loop.state.cluster.recordRead(try await rig.cluster(), at: rig.time.wallTime)
        await loop.status.publisher.publishToDCS()
        var stored = try await rig.cluster()
        let position = try #require(loop.state.postgres.primaryLSN)
        #expect(stored.member("alpha")?.state == .running)
        #expect(stored.member("alpha")?.position == position)
        #expect(stored.status.leaderLSN != position)
        #expect(stored.failsafe?["alpha"] == nil)

        loop.state.cluster.recordRead(stored, at: rig.time.wallTime)
        await loop.leadership.leaseKeeper.request(.acquire)
        await loop.status.publisher.publishToDCS()
        stored = try await rig.cluster()
        #expect(stored.status.leaderLSN == position)
        #expect(stored.failsafe?["alpha"] == loop.state.config.local.restAPI.apiURL)
        await node.store.close()
    }

    @Test func `the member key omits the WAL position while a job restarts PostgreSQL`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let loop = node.components()
        await node.server.place(.primary, control: .inProduction)
        await loop.services.postgresObserver.refresh()
        #expect(loop.status.publisher.memberKeyContent.position != nil)
        loop.services.jobRunner.start(.restart(startTimeout: nil)) { .succeeded }
        #expect(loop.status.publisher.memberKeyContent.state == .restarting)
        #expect(loop.status.publisher.memberKeyContent.position == nil)
        await node.store.close()
    }

}
