// What a member remembers if the DCS loses changes again before it has seen a repair.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Repeated DCS restore") struct RepeatedDCSRestoreTests {
    private static func cluster(leader: MemberName, syncVersion: String, timeline: UInt32) -> Cluster {
        var cluster = Cluster()
        cluster.initialize = InitializeKey(stored: "7000000000000000001")
        cluster.leader = Leader(name: leader)
        cluster.sync = SyncState(leader: leader, standbys: ["gamma"])
        cluster.sync.version = KeyVersion(syncVersion)
        cluster.newestReservedTimeline = Timeline(timeline)
        return cluster
    }

    /// alpha has been the leader on timeline 2. It then reads `restored` and `later`, and finally an empty DCS.
    private func rollback(after restored: Cluster, then later: Cluster? = nil) throws -> DCSRollback {
        let (now, settings) = (Moment(nanoseconds: 0), ClusterSettings())
        var detector = DCSRollbackDetector()
        detector.observe(Self.cluster(leader: "alpha", syncVersion: "64", timeline: 2), me: "alpha", at: now, settings)
        detector.recordRollback(to: restored, at: now, ttl: settings.ttl, reclaimDeadline: nil)
        for cluster in [restored, later ?? restored] { detector.observe(cluster, me: "alpha", at: now, settings) }
        detector.recordRollback(to: Cluster(), at: now, ttl: settings.ttl, reclaimDeadline: nil)
        return try #require(detector.rollback)
    }

    @Test func `a promotion that the member has missed supersedes its own leadership`() throws {
        let rollback = try rollback(after: Self.cluster(leader: "beta", syncVersion: "49", timeline: 3))
        #expect(rollback.leaderBeforeRollback == "beta")
        #expect(rollback.formerLeaderLeaseEnd != nil)
        #expect(rollback.syncBeforeRollback.leader == "beta")
    }

    @Test func `a lock that was acquired between the restores is the one to wait for`() throws {
        let restored = Self.cluster(leader: "beta", syncVersion: "49", timeline: 1)
        var later = restored
        later.leader = Leader(name: "gamma")
        let rollback = try rollback(after: restored, then: later)
        #expect(rollback.leaderBeforeRollback == "gamma")
        #expect(rollback.syncBeforeRollback.leader == "alpha")
    }

    @Test(arguments: [1, 2] as [UInt32]) func `the keys of an older backup supersede nothing`(timeline: UInt32) throws {
        let rollback = try rollback(after: Self.cluster(leader: "beta", syncVersion: "49", timeline: timeline))
        #expect(rollback.leaderBeforeRollback == "alpha")
        #expect(rollback.syncBeforeRollback.leader == "alpha")
    }
}
