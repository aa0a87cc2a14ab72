// A replica that cannot get or replay its WAL, before and after it accepts connections.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("A stalled replica") struct StalledReplicaTests {
    private static let unreplayable = Observation.stoppedStandby.with { $0.backupReplayFailure = "exited" }
    private static let startingWithoutWAL = StartingUpTests.standby.with {
        $0.streamingObstacle = .walRemoved("segment 9")
    }
    private static let rebuild = Job.reinitialize(from: .leader("alpha"))
    private static let followsLeader: @Sendable (inout RuleState) -> Void = {
        $0.recordJobStart(.start(.standby(.member("alpha"))), at: .start)
    }

    static let rows: [Row] = [
        Row(
            "a backup that does not start is replaced", unreplayable, fires: "recovery/clone-after-failed-replay",
            then: .begins(rebuild)),
        Row(
            "so is one that stays in its start", unreplayable.server(.starting),
            fires: "starting-up/clone-after-failed-replay",
            then: .begins(rebuild)),
        Row(
            "so is one that runs", FollowingTests.broken.with { $0.backupReplayFailure = "no WAL" },
            memory: FollowingTests.found(.none), fires: "following/clone-after-failed-replay", then: .begins(rebuild)),
        Row(
            "without a leader, the data is kept", unreplayable.server(.starting).unlocked,
            fires: "starting-up/follower",
            then: .settles(.starting)),
        Row(
            "a refused reinitialization is not repeated immediately", unreplayable.server(.starting),
            memory: { $0.recordJobEnd(rebuild, .failed("refused"), at: .start, settings: ClusterSettings()) },
            fires: "starting-up/follower", then: .settles(.starting)),
        Row(
            "missing WAL is reported during the start", startingWithoutWAL, memory: followsLeader,
            fires: "starting-up/not-streaming",
            then: .settles(.notStreaming(leader: "alpha", .walRemoved("segment 9")))),
        Row(
            "the replica is cloned if its data can be removed", startingWithoutWAL.settings(FollowingTests.mayRemove),
            memory: followsLeader, fires: "starting-up/clone-without-log", then: .begins(rebuild)),
        Row(
            "a completed replay ends with a restart",
            Observation.standby.with { $0.needsRestartAfterBackupReplay = true },
            fires: "following/restart-after-replay", then: .begins(.restart(startTimeout: nil))),
        Row(
            "so does a promotion during the replay",
            Observation.primary.with { $0.needsRestartAfterBackupReplay = true },
            fires: "holding-the-lock/restart-after-replay",
            then: .begins(.restart(startTimeout: nil))),
        Row(
            "an incomplete replay continues", Observation.standby.with { $0.backupReplayTarget = LSN(.max) },
            fires: "following/streams", then: .settles(.following(leader: "alpha"))),
        Row(
            "an unfinished rebuild is not promoted",
            Observation.standby.unlocked.with { $0.backupReplayTarget = LSN(.max) },
            world: { $0.peers = [.silent("alpha"), .silent("gamma")] }, fires: "leader-race/too-far-behind",
            then: .settles(.unfinishedRebuild)),
        Row(
            "it is if it has received the WAL", Observation.standby.unlocked.with { $0.backupReplayTarget = LSN(1) },
            world: { $0.peers = [.silent("alpha"), .silent("gamma")] }, fires: "leader-race/won",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }
}
