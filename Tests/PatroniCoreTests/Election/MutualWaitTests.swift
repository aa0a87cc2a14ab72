// Which members an election waits for, and for how long.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Mutual waits") struct MutualWaitTests {
    private static let replica = Observation.standby.server(.standby(streaming: false)).unlocked
    private static let quorum = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"])
    private static let restarted = replica.failsafeOn.asked(.switchover(to: "beta")).with {
        ($0.failsafe.startedAt, $0.failsafe.steppedDownMembers) = (.start - .seconds(1), ["alpha"])
    }
    private static let recovering = Observation.crashedPrimary.server(.starting)
        .settings { $0.synchronousMode = .quorum }.cluster { $0.sync = quorum }
    private static let twoStandbys = replica.settings { $0.synchronousMode = .on }
        .cluster { $0.sync = SyncState(leader: "alpha", standbys: ["beta", "gamma"]) }
    private static let outranked = replica.cluster { $0.change("gamma") { $0 = $0.tagged("failover_priority", 5) } }

    private static func startedLongAgo(_ state: inout RuleState) {
        state.wasPrimary()
        state.startingSince = .start - .seconds(301)
    }

    static let rows: [Row] = [
        Row(
            "a voter without its watchdog still votes",
            replica.settings { $0.synchronousMode = .quorum }.cluster { $0.sync = quorum },
            world: { $0.peers = [.standby("gamma").with { $0.hasWatchdogFailed = true }] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a member that is being cloned cannot be a primary in failsafe mode", restarted,
            world: { $0.peers = [.withoutServer("gamma", .creatingReplica)] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock, .clearFailoverRequest], then: .begins(.promote)),
        Row(
            "without a request, a restarted agent waits for a member that is starting",
            restarted.cluster { $0.failover = nil }, world: { $0.peers = [.withoutServer("gamma", .starting)] },
            fires: "leader-race/primary-alive", then: .settles(.mayHaveFailsafePromise(["gamma"]))),
        Row(
            "an agent that has not observed its server yet proves nothing", restarted,
            world: { $0.peers = [.withoutServer("gamma", .stopped).with { $0.hasNeverReachedDCS = true }] },
            fires: "leader-race/primary-alive", then: .settles(.mayHaveFailsafePromise(["gamma"]))),
        Row(
            "a crash recovery continues if the only standby lacks the votes", recovering, memory: startedLongAgo,
            world: { $0.peers = [.standby("beta"), .silent("gamma")] }, fires: "starting-up/nobody-else",
            then: .settles(.startTimedOutWithoutFailoverCandidate)),
        Row(
            "it is given up if that standby has them", recovering, memory: startedLongAgo,
            fires: "starting-up/give-way", then: .begins(.demote(.immediate))),
        Row(
            "the wait for a higher priority begins when this member could first have won", outranked,
            memory: { $0.leaderLockFreeSince = .start - .seconds(600) }, fires: "leader-race/peer-is-preferred",
            then: .settles(.peerHasPriority("gamma", theirs: 5, ours: 1))),
        Row(
            "it ends after loop_wait", outranked, memory: { $0.yieldingSince = .start - .seconds(10) },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a synchronous standby waits for another one's additional WAL", twoStandbys,
            memory: { $0.yieldingSince = .start - .seconds(29) }, world: { $0.peers = [.standby("gamma", at: 101)] },
            fires: "leader-race/peer-is-ahead", then: .settles(.peerIsAhead("gamma"))),
        Row(
            "that wait ends after ttl", twoStandbys, memory: { $0.yieldingSince = .start - .seconds(30) },
            world: { $0.peers = [.standby("gamma", at: 101)] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a leader that has returned wins a tie", replica.tagged("failover_priority", 5),
            world: { $0.peers = [.standby("alpha").with { $0.isRecoveringAsLeader = true }] },
            fires: "leader-race/peer-is-preferred", then: .settles(.formerLeaderHasReturned("alpha"))),
        Row(
            "after a DCS restore, a replica waits for the former primary that is starting",
            replica.with { $0.dcsRollback = DCSRollback(syncBeforeRollback: .none) }
                .cluster { $0.change("gamma") { $0.role = .demoted } },
            world: { $0.peers = [.withoutServer("gamma", .starting)] },
            fires: "leader-race/former-leader-is-recovering", then: .settles(.formerLeaderIsRecovering("gamma"))),
        Row(
            "a leader that has lost WAL yields to a replica that exceeds the lag limit too",
            twoStandbys.cluster {
                ($0.sync.leader, $0.sync.standbys, $0.status.leaderLSN) = ("beta", ["gamma"], LSN(1 << 30))
            },
            world: { $0.peers = [.standby("gamma", at: 1 << 29)] }, fires: "leader-race/too-far-behind",
            then: .settles(.peerIsAhead("gamma"))),
        Row(
            "check_timeline: false does not let a switchover promote an outdated timeline",
            replica.history(2).settings { $0.allowsOlderTimeline = true }.asked(.switchover(to: "beta")),
            memory: { $0.leaderLockFreeSince = .start - .seconds(30) },
            world: { $0.peers = [.standby("gamma", timeline: 2)] }, fires: "leader-race/peer-is-ahead",
            then: .settles(.peerIsAhead("gamma"))),
        Row(
            "a restored member does not need the WAL of an abandoned timeline",
            replica.history(2).server(.standby(timeline: 3, streaming: false)).with {
                ($0.wasRestoredWithoutLeader, $0.dcsRollback) = (true, DCSRollback(syncBeforeRollback: .none))
            }, world: { $0.peers = [.standby("gamma", at: 200, timeline: 2)] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock, .rewriteKeysAfterDCSRestore], then: .settles(.rewritingKeysAfterDCSRestore)),
        Row(
            "the candidate of a switchover is not promoted next to an unfenced primary",
            replica.asked(.switchover(to: "beta")).with { $0.savedUnfencedLeader = .primary("alpha") },
            world: { $0.peers = [.primary("alpha")] }, fires: "leader-race/primary-alive",
            then: .settles(.primaryStillAlive("alpha"))),
    ]

    @Test(arguments: rows) func `decides as the table states`(_ row: Row) { row.check() }

    @Test func `a member stops yielding without any change of the facts`() {
        let first = Transcript.of(Self.outranked)
        #expect(first.deeds.isEmpty)
        let later = Transcript.of(Self.outranked.with { $0.now = .start + .seconds(10) }, first.turn.ruleState)
        #expect(later.deeds == [.acquireLeaderLock])
        // The next election has its own wait.
        var state = first.turn.ruleState
        state.update(with: .standby)
        #expect(Transcript.of(Self.outranked.with { $0.now = .start + .seconds(60) }, state).deeds.isEmpty)
    }

    @Test func `a standby leader keeps the history of a promotion that it has missed`() {
        func resetsHistory(on timeline: UInt32) -> Bool {
            let rows = [(1, "alpha"), (12, "beta"), (13, "alpha")].map { (parent: UInt32, leader: MemberName) in
                TimelineHistory.Row(timeline: Timeline(parent), switchpoint: LSN(50), reason: "", newLeader: leader)
            }
            let observation = Observation.standby.server(.standby(timeline: timeline, streaming: false))
                .cluster { $0.history = TimelineHistory(rows: rows) }
            return FormerRoleKeys(Situation(observation, RuleState()))?.history == true
        }
        #expect(!resetsHistory(on: 13))
        // After a drill, the data is rewound to a timeline of the source.
        #expect(resetsHistory(on: 1))
        #expect(resetsHistory(on: 2))
    }
}
