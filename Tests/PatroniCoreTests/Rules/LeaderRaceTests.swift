// Nobody holds the leader key: who may take it?
// Facts: HA-085, HA-087, HA-088, HA-089, HA-093, HA-095, HA-096, HA-097, HA-098, HA-099, HA-100, HA-101,
// HA-103, HA-104, HA-105, HA-115, HA-116, HA-117, HA-118, HA-119, HA-121, HA-384, HA-392, HA-399, HA-405, CFG-207,
// CFG-210.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Leader race") struct LeaderRaceTests {
    static let beta = Observation.standby.unlocked
    static let alpha = Observation.primary.unlocked

    static let rows: [Row] = [
        Row(
            "as far as anybody else: take the key and become primary", beta, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "nobody answers: whoever is left takes it", beta,
            world: { $0.peers = [.silent("alpha"), .silent("gamma")] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "alone in the cluster: nobody is asked",
            beta.cluster { ($0.members, $0.status.leaderLSN) = ([.replica("beta")], nil) }.with {
                $0.lastClusterWithLeader = nil
            },
            world: { $0.peers = [.primary("alpha")] }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock],
            then: .begins(.promote)),
        Row(
            "members whose keys have expired are asked too", beta.cluster { $0.members = [.replica("beta")] },
            world: { $0.peers = [.standby("gamma", at: 101)] }, fires: "leader-race/ask-the-others",
            then: .settles(.peerIsAhead("gamma"))),
        Row(
            "somebody was faster: follow", beta, world: { $0.acquisition = .lostTo("gamma") },
            fires: "leader-race/lost",
            doing: [.acquireLeaderLock], then: .settles(.lostRace)),
        Row(
            "the store did not say: look again, promote nothing", beta, world: { $0.acquisition = .unknown(.noAnswer) },
            fires: "leader-race/undecided", doing: [.acquireLeaderLock],
            then: .settles(.lockAcquisitionOutcomeUnknown(.noAnswer))),

        // Positions
        Row(
            "a byte behind somebody we can reach: wait for it", beta,
            world: { $0.peers = [.standby("gamma", at: 101)] },
            fires: "leader-race/peer-is-ahead", then: .settles(.peerIsAhead("gamma"))),
        Row(
            "a member whose promotion has failed has more WAL", beta,
            world: { $0.peers = [.standby("gamma", at: 101).with { $0.hasFailedPromotion = true }] },
            fires: "leader-race/former-leader-is-recovering", then: .begins(.follow(.member("gamma"), restart: false))),
        Row(
            "its WAL is on the way", beta, memory: { $0.configuredUpstream = .member("gamma") },
            world: { $0.peers = [.standby("gamma", at: 101).with { $0.hasFailedPromotion = true }] },
            fires: "leader-race/former-leader-is-recovering", then: .settles(.peerIsAhead("gamma"))),
        Row(
            "its WAL has not arrived in time", beta, memory: { $0.yieldingSince = .start - .seconds(11) },
            world: { $0.peers = [.standby("gamma", at: 101).with { $0.hasFailedPromotion = true }] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a primary whose agent is dead goes on writing: that keeps nobody from leading for longer than a loop",
            beta,
            memory: { $0.yieldingSince = .start - .seconds(11) },
            world: { $0.peers = [.standby("gamma", at: 101).with { $0.isReceivingWAL = true }] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "who is ahead and receives nothing more stays ahead", beta,
            memory: { $0.yieldingSince = .start - .seconds(11) },
            world: { $0.peers = [.standby("gamma", at: 101)] },
            fires: "leader-race/peer-is-ahead", then: .settles(.peerIsAhead("gamma"))),
        Row(
            "a member tagged nofailover may be ahead",
            beta.cluster { cluster in cluster.change("gamma") { $0 = $0.tagged("nofailover") } },
            world: { $0.peers = [.standby("gamma", at: 101)] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "so may one without a working watchdog", beta,
            world: { $0.peers = [.standby("gamma", at: 101).with { $0.hasWatchdogFailed = true }] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "exactly maximum_lag_on_failover behind the last leader: still good",
            beta.cluster { $0.status.leaderLSN = LSN(100 + 1_048_576) }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a byte more: that much loss is the operator's choice",
            beta.cluster { $0.status.leaderLSN = LSN(101 + 1_048_576) }, fires: "leader-race/too-far-behind",
            then: .settles(.tooFarBehind(ByteCount(1_048_577)))),

        // Timelines
        Row(
            "an older timeline, when timelines count", beta.history(2).settings { $0.checkTimeline = true },
            fires: "leader-race/too-far-behind",
            then: .settles(.olderTimeline(own: Timeline(1), recorded: Timeline(2)))),
        Row(
            "an older timeline in any case: a second timeline 2 could never be told from the first", beta.history(2),
            fires: "leader-race/too-far-behind",
            then: .settles(.olderTimeline(own: Timeline(1), recorded: Timeline(2)))),
        Row(
            "the recorded number, but another timeline: ours was begun without knowing of it",
            beta.history(2, by: "gamma").server(.standby(timeline: 2)),
            memory: { $0.ownTimeline = .createdByOwnPromotion(Timeline(2)) }, fires: "leader-race/too-far-behind",
            then: .settles(.olderTimeline(own: Timeline(2), recorded: Timeline(2)))),
        Row(
            "the recorded one is the one that we have begun", beta.history(2, by: "beta").server(.standby(timeline: 2)),
            memory: { $0.ownTimeline = .createdByOwnPromotion(Timeline(2)) }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a timeline that this server has left as a primary, and somebody else has made the recorded one",
            beta.history(2, by: "gamma", "noon").server(.standby(timeline: 2)).begun(at: 50, "morning"),
            memory: { $0.ownTimeline = .predatesAgent(Timeline(2)) }, fires: "leader-race/too-far-behind",
            then: .settles(.olderTimeline(own: Timeline(2), recorded: Timeline(2)))),
        Row(
            "the same, made when ours was: this member had another name then",
            beta.history(2, by: "gamma", "noon").server(.standby(timeline: 2)).begun(at: 50, "noon"),
            memory: { $0.ownTimeline = .predatesAgent(Timeline(2)) }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "the recorded number, but our history file says that ours began elsewhere: no memory is needed",
            beta.history(2).server(.standby(timeline: 2)).begun(at: 49), fires: "leader-race/too-far-behind",
            then: .settles(.olderTimeline(own: Timeline(2), recorded: Timeline(2)))),
        Row(
            "it began where the record says: it is the cluster's",
            beta.history(2).server(.standby(timeline: 2)).begun(at: 50), fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a primary on another timeline of the recorded number is the past",
            alpha.history(2).server(.primary(timeline: 2)).begun(at: 49), fires: "leader-race/older-primary",
            then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "the longer log of an older timeline is not ahead", beta.history(2).server(.standby(timeline: 2)),
            world: { $0.peers = [.silent("alpha"), .standby("gamma", at: 101, timeline: 1)] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "but a primary of an older timeline that still runs must go first",
            beta.history(2).server(.standby(timeline: 2)), world: { $0.peers = [.primary("alpha")] },
            fires: "leader-race/primary-alive", then: .settles(.primaryStillAlive("alpha"))),
        Row(
            "an unknown one only when timelines count",
            beta.history(2).server(.standby(timeline: nil)).control { $0.timeline = nil },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "an operator may insist on an older one", beta.history(2).asked(.failover(to: "beta")),
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock, .clearFailoverRequest],
            then: .begins(.promote)),
        Row(
            "an unknown timeline, when timelines count",
            beta.history(2).server(.standby(timeline: nil)).control { $0.timeline = nil }
                .settings { $0.checkTimeline = true }, fires: "leader-race/too-far-behind",
            then: .settles(.olderTimeline(own: nil, recorded: Timeline(2)))),

        // The watchdog that is required
        Row(
            "without it nobody takes the key", beta.with { $0.watchdogProblem = "gone" },
            fires: "leader-race/not-allowed", then: .settles(.watchdogUnusable("gone"))),
        Row(
            "nor does a primary go on", beta.server(.primary()).with { $0.watchdogProblem = "gone" },
            fires: "leader-race/primary-without-watchdog", then: .begins(.demote(.immediateWithoutLock))),

        // Tags
        Row(
            "tagged nofailover", beta.tagged("nofailover"), fires: "leader-race/not-allowed",
            then: .settles(.taggedNoFailover)),
        Row(
            "failover_priority 0 is the same", beta.tagged("failover_priority", 0), fires: "leader-race/not-allowed",
            then: .settles(.taggedNoFailover)),
        Row(
            "equally far, and the other one has priority",
            beta.cluster { cluster in cluster.change("gamma") { $0 = $0.tagged("failover_priority", 5) } },
            fires: "leader-race/peer-is-preferred", then: .settles(.peerHasPriority("gamma", theirs: 5, ours: 1))),
        Row(
            "priority does not count against more log",
            beta.server(.standby(at: 101)).cluster { cluster in
                cluster.change("gamma") { $0 = $0.tagged("failover_priority", 5) }
            }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "nor does the priority of the leader that has failed",
            beta.cluster { cluster in cluster.change("alpha") { $0 = $0.tagged("failover_priority", 5) } },
            world: { $0.peers = [.standby("alpha")] }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock],
            then: .begins(.promote)),

        Row(
            "an equal member has less WAL to replay", beta.server(.standby(at: 1 << 30, replayed: 100)),
            world: { $0.peers = [.standby("gamma", at: 1 << 30).with { $0.replayedPosition = LSN(1 << 30) }] },
            fires: "leader-race/peer-is-preferred", then: .settles(.peerHasLessToReplay("gamma"))),
        Row(
            "a small backlog is no reason to wait", beta.server(.standby(at: 1 << 20, replayed: 100)),
            world: { $0.peers = [.standby("gamma", at: 1 << 20).with { $0.replayedPosition = LSN(1 << 20) }] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),

        // Primaries
        Row(
            "the old primary goes on writing: don't fork", beta, world: { $0.peers = [.primary("alpha", at: 90)] },
            fires: "leader-race/primary-alive", then: .settles(.primaryStillAlive("alpha"))),
        Row(
            "a running primary takes its key back", alpha, fires: "leader-race/won-as-primary",
            doing: [.acquireLeaderLock],
            then: .settles(.acquiredLockAsPrimary)),
        Row(
            "even one tagged nofailover: it accepts writes already", alpha.tagged("nofailover"),
            fires: "leader-race/running-primary", doing: [.acquireLeaderLock], then: .settles(.acquiredLockAsPrimary)),
        Row(
            "somebody was faster than a running primary", alpha, world: { $0.acquisition = .lostTo("beta") },
            fires: "leader-race/lost-as-primary", doing: [.acquireLeaderLock],
            then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "the store did not say, and no lease protects a running primary", alpha,
            world: { $0.acquisition = .unknown(.noAnswer) }, fires: "leader-race/undecided-primary",
            doing: [.acquireLeaderLock], then: .begins(.demote(.withoutDCS))),
        Row(
            "with a good lease there is time to ask again", alpha.lease(20),
            world: { $0.acquisition = .unknown(.noAnswer) },
            fires: "leader-race/undecided", doing: [.acquireLeaderLock],
            then: .settles(.lockAcquisitionOutcomeUnknown(.noAnswer))),
        Row(
            "a primary of an older timeline is the past", alpha.history(2), fires: "leader-race/older-primary",
            then: .begins(.demote(.immediateWithoutLock))),

        // The old primary still writes
        Row(
            "primary_race_backoff: log still comes in, so the old primary lives",
            beta.server(.standby(at: 120)).settings { $0.primaryRaceBackoff = .seconds(60) },
            memory: {
                $0.leaderLockFreeSince = .start - .seconds(20)
                $0.lsnOneLoopWaitAgo = LSN(110)
            }, fires: "leader-race/primary-alive", then: .settles(.raceBackoff(left: .seconds(40)))),
        Row(
            "in the first loop nobody can tell yet whether it does",
            beta.settings { $0.primaryRaceBackoff = .seconds(60) },
            memory: {
                $0.leaderLockFreeSince = .start - .seconds(9)
                $0.lsnOneLoopWaitAgo = LSN(100)
            }, fires: "leader-race/primary-alive", then: .settles(.raceBackoff(left: .seconds(51)))),
        Row(
            "nothing comes in any more: race", beta.settings { $0.primaryRaceBackoff = .seconds(60) },
            memory: {
                $0.leaderLockFreeSince = .start - .seconds(20)
                $0.lsnOneLoopWaitAgo = LSN(100)
            }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "an operator's candidate does not wait",
            beta.server(.standby(at: 120)).settings { $0.primaryRaceBackoff = .seconds(60) }
                .asked(.failover(to: "beta")),
            memory: {
                $0.leaderLockFreeSince = .start - .seconds(20)
                $0.lsnOneLoopWaitAgo = LSN(110)
            }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock, .clearFailoverRequest],
            then: .begins(.promote)),
        Row(
            "the window ends", beta.server(.standby(at: 120)).settings { $0.primaryRaceBackoff = .seconds(60) },
            memory: {
                $0.leaderLockFreeSince = .start - .seconds(60)
                $0.lsnOneLoopWaitAgo = LSN(110)
            }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),

        // Our own promotion has failed
        Row(
            "our promotion was called off: let others have their turn", beta,
            memory: {
                $0.recordJobEnd(
                    .promote, .failed("pre_promote"), at: .start - .seconds(29), settings: ClusterSettings())
            },
            fires: "leader-race/not-allowed", then: .settles(.backingOffAfterFailedPromotion)),
        Row(
            "nobody else took it: try again after a ttl", beta,
            memory: {
                $0.recordJobEnd(
                    .promote, .failed("pre_promote"), at: .start - .seconds(30), settings: ClusterSettings())
            },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),

        // Maintenance mode
        Row(
            "paused: no standby is promoted on its own", beta.paused, fires: "leader-race/paused-standby",
            then: .settles(.notPromotingInMaintenanceMode)),
        Row(
            "paused: a running primary takes its key back", alpha.paused, fires: "leader-race/won-as-primary",
            doing: [.acquireLeaderLock], then: .settles(.acquiredLockAsPrimary)),
        Row(
            "paused: one with exchanged data does not", alpha.foreign.paused,
            fires: "leader-race/paused-foreign-primary",
            then: .settles(.primaryWithoutLockWhilePaused)),
        Row(
            "paused: a primary that lost the race is not stopped", alpha.paused,
            world: { $0.acquisition = .lostTo("beta") }, fires: "leader-race/lost", doing: [.acquireLeaderLock],
            then: .settles(.lostRace)),
        Row(
            "paused: a primary of an older timeline is not stopped, but does not get the key", alpha.paused.history(2),
            fires: "leader-race/paused-older-primary",
            then: .settles(.olderTimeline(own: Timeline(1), recorded: Timeline(2)))),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }

    @Test func `a primary that is demoted for its timeline although tagged nofailover is told so`() {
        let decisions = Transcript.of(Self.alpha.history(2).tagged("nofailover")).decisions
        #expect(
            decisions.contains(
                .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedBecauseTaggedNoFailover)))
    }
}
