// `LeaseKeeper` without an agent: the leader lock, the fencer's deadline and the lease file.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniLoop

@ComponentActor @Suite(.inVirtualTime) struct LeaseKeeperTests {
    @Test func `an acquired lease reaches the fencer and the health checks, and a release frees the lock`() async throws
    {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let fencer = HeardGuard()
        let loop = node.components(leaseGuard: fencer)
        let keeper = loop.leadership.leaseKeeper
        keeper.record(.clusterHasHadOtherMembers)
        #expect(await keeper.request(.acquire).outcome == .held)
        let expiry = try #require(loop.state.lease.expiry)
        #expect(fencer.limit == expiry)
        #expect(node.ports.status.current.leadershipExpiresAt == expiry)
        #expect(try await rig.leader == "alpha")

        #expect(await keeper.release(lastLSN: nil).isWritten)
        #expect(!loop.state.lease.allowsWrites)
        #expect(try await rig.leader == nil)
        #expect(fencer.limit == expiry, "PostgreSQL has not been seen to stop")
        keeper.observe(.stopped, mayWrite: false, isStopping: false)
        #expect(fencer.limit == nil)
        await node.store.close()
    }

    @Test func `a renewal in flight does not revive an abandoned lease`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let loop = node.components()
        let keeper = loop.leadership.leaseKeeper
        await keeper.request(.acquire)
        node.store.line = .slow(.seconds(2))
        let renewal = Task { await keeper.request(.renew(reportingLSN: false)).claim }
        try await rig.eventually("the renewal is in flight") { loop.state.lease.current.hasPendingLockRequest }
        keeper.endLeaseWithoutReleasingLock()
        #expect(await renewal.value == .none)
        #expect(loop.state.lease.expiry == nil)
        #expect(try await rig.leader == "alpha", "abandoning leaves the lock in the DCS")
        await node.store.close()
    }

    @Test func `no lock is requested while a failsafe promise is valid`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let loop = node.components()
        let keeper = loop.leadership.leaseKeeper
        let until = rig.time.now + .seconds(600)
        keeper.recordPromise(
            FailsafePromise(leader: "beta", connectionURL: nil, apiURL: nil, leaderSlotLSNs: [:], until: until))
        #expect(await keeper.request(.acquire).outcome == .lostTo("beta"))
        #expect(try await rig.leader == nil)
        await node.store.close()
    }

    @Test func `the lease file follows the lease and is removed when ttl is lowered`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha")
        let loop = node.components()
        await node.server.place(.primary, control: .inProduction)
        await loop.services.postgresObserver.refresh()
        await loop.leadership.leaseKeeper.request(.acquire)
        let expiry = try #require(loop.state.lease.expiry)
        try await rig.eventually("the lease is saved") {
            await node.ports.host.loadLease(of: "alpha", in: FilePath(rig.data("alpha")))?.until == expiry
        }
        var previous = loop.state.config.settings
        previous.ttl += .seconds(10)
        await loop.leadership.leaseKeeper.applySettings(replacing: previous)
        #expect(await node.ports.host.loadLease(of: "alpha", in: FilePath(rig.data("alpha"))) == nil)
        await node.store.close()
    }

}
