// What the store says between a race and the promotion: has anybody led since?

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA

@Suite("What a race was decided by") struct RaceBasisTests {
    static func history(_ timelines: UInt32...) -> TimelineHistory {
        TimelineHistory(rows: timelines.map { .init(timeline: Timeline($0), switchpoint: LSN(1), reason: "") })
    }

    private func cluster(_ position: UInt64?, _ history: TimelineHistory? = nil, leader: MemberName? = nil) -> Cluster {
        var cluster = Cluster.healthy
        cluster.status.leaderLSN = position.map { LSN($0) }
        cluster.history = history
        cluster.leader = leader.map { Leader(name: $0) }
        return cluster
    }

    @Test func `only what a leader writes counts`() {
        #expect(LeaderRaceSnapshot(cluster(100)).evidenceOfInterveningLeader(in: cluster(100)) == nil)
        #expect(
            LeaderRaceSnapshot(cluster(100)).evidenceOfInterveningLeader(in: cluster(101))
                == "the leader LSN changed from 0/64 to 0/65")
        #expect(
            LeaderRaceSnapshot(cluster(nil)).evidenceOfInterveningLeader(in: cluster(1))
                == "the leader LSN changed from unknown to 0/1")
        #expect(
            LeaderRaceSnapshot(cluster(100, Self.history(1))).evidenceOfInterveningLeader(
                in: cluster(100, Self.history(1, 2)))
                == "the timeline changed from 2 to 3")
        var other = cluster(100)
        other.members = []
        #expect(LeaderRaceSnapshot(cluster(100)).evidenceOfInterveningLeader(in: other) == nil)
    }

    @Test func `what is certain needs no second look`() {
        var basis = LeaderRaceSnapshot(cluster(100))
        #expect(basis.needsCheckForInterveningLeader)
        basis.recordNoInterveningLeader()
        #expect(!basis.needsCheckForInterveningLeader)
        #expect(basis.evidenceOfInterveningLeader(in: cluster(101)) == nil)
        #expect(basis.syncAtRace == cluster(100).sync)
        basis.recordOwnSyncWrite()
        #expect(basis.syncAtRace == nil)
    }

    @Test func `a race can end when the store has said since that the key is ours`() {
        var basis = LeaderRaceSnapshot(cluster(100))
        for leader in [nil, "beta"] as [MemberName?] {
            basis.observe(cluster(100, leader: leader), me: "alpha")
            #expect(!basis.canRaceEnd)
        }
        basis.observe(cluster(100, leader: "alpha"), me: "alpha")
        #expect(basis.canRaceEnd)
    }
}
