// `SyncReplicationManager` without an agent: `/sync` and `synchronous_standby_names`.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniLoop

@ComponentActor @Suite(.inVirtualTime) struct SyncReplicationManagerTests {
    @Test func `a write to the sync key updates the cached state, and a stale write changes nothing`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha", dcs: #", "synchronous_mode": true"#)
        let loop = node.components()
        let manager = loop.leadership.syncReplication
        loop.state.cluster.recordRead(try await rig.cluster(), at: rig.time.wallTime)
        #expect(await manager.writeSyncKey(SyncState(leader: "alpha", standbys: []), ifVersion: nil).isWritten)
        let stale = try #require(loop.state.cluster.current?.sync.version)
        #expect(await manager.writeSyncKey(SyncState(leader: "alpha", standbys: ["beta"]), ifVersion: stale).isWritten)
        #expect(
            await manager.writeSyncKey(SyncState(leader: "alpha", standbys: ["gamma"]), ifVersion: stale) == .conflict)
        let stored = try await rig.cluster().sync
        #expect(stored.standbys == ["beta"])
        #expect(loop.state.cluster.current?.sync == stored)
        await node.store.close()
    }

    @Test func `a primary starts with the listed standbys, and the configured value can be restored`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("alpha", dcs: #", "synchronous_mode": true"#)
        let loop = node.components()
        let manager = loop.leadership.syncReplication
        loop.state.cluster.recordRead(try await rig.cluster(), at: rig.time.wallTime)
        #expect(await manager.writeSyncKey(SyncState(leader: "alpha", standbys: ["beta"]), ifVersion: nil).isWritten)
        await manager.prepareForPrimaryStart()
        #expect(await node.server.synchronousNames == .managedByAgent("beta"))
        #expect(await manager.restoreConfiguredStandbyNames())
        #expect(await node.server.synchronousNames == .configuredByOperator)
        await node.store.close()
    }

    @Test func `a quorum standby sets the names for its promotion in advance`() async throws {
        let rig = try await Rig()
        let node = try await rig.node("beta", dcs: #", "synchronous_mode": "quorum""#)
        let loop = node.components()
        await node.server.place(.standby, control: .inArchiveRecovery)
        await loop.services.postgresObserver.refresh()
        var cluster = try await rig.cluster()
        cluster.leader = Leader(name: "alpha")
        cluster.sync = SyncState(leader: "alpha", standbys: ["beta", "gamma"])
        loop.state.cluster.recordRead(cluster, at: rig.time.wallTime)
        #expect(await loop.leadership.syncReplication.reconcile(until: rig.time.now + .seconds(2)) == nil)
        #expect(
            await node.server.synchronousNames == .managedByAgent(SynchronousNames.any(1, of: ["gamma"]).settingValue))
        #expect(loop.state.syncPlanner.isFirstCommitSynchronous)
        await node.store.close()
    }

}
