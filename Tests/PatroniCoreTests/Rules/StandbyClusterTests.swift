// A cluster that replicates from another one: its leader is a standby, and nobody in it is ever promoted.
// Facts: HA-079, HA-080, HA-131.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

extension Observation {
    /// The cluster is a standby of the one at `elsewhere`.
    var ofStandbyCluster: Observation { settings { $0.standbyCluster = StandbyClusterSource(["host": "elsewhere"]) } }
    /// It only has the other cluster's archive.
    var ofArchiveCluster: Observation {
        settings { $0.standbyCluster = StandbyClusterSource(["restore_command": "cp"]) }
    }
    /// alpha, the standby leader, streaming from elsewhere.
    static var standbyLeader: Observation {
        primary.server(.standby()).control { $0.state = .inArchiveRecovery }.ofStandbyCluster
            .cluster { cluster in cluster.change("alpha") { $0.role = .standbyLeader } }
    }
    /// alpha, the standby leader, whose PostgreSQL has died.
    static var stoppedStandbyLeader: Observation { standbyLeader.server(.stopped) }
}

extension RuleState {
    mutating func wasStandbyLeader() { recordRole(.standbyLeader) }
    mutating func comparedWithRemote(_ divergence: Divergence, secondsAgo: Int = 0) {
        recordJobEnd(
            .checkDivergence(from: .remote), .divergenceChecked(divergence), at: .start - .seconds(secondsAgo),
            settings: Observation.standby.ofStandbyCluster.settings)
    }
}

@Suite("A standby cluster") struct StandbyClusterTests {
    @Test func `a rewind to the other site is no comparison with a leader that was promoted meanwhile`() {
        var (before, after) = (RuleState(), RuleState())
        before.recordJobEnd(
            .rewind(from: .remote), .succeeded, at: .start, settings: Observation.standby.ofStandbyCluster.settings)
        after.recordJobEnd(.rewind(from: .remote), .succeeded, at: .start, settings: ClusterSettings())
        #expect(before.divergence == .none && after.divergence == .unchecked)
    }

    static let rewinds: @Sendable (inout ClusterSettings) -> Void = { $0.usePgRewind = true }
    static let leads: @Sendable (inout RuleState) -> Void = { $0.wasStandbyLeader() }
    static func led(_ divergence: Divergence, secondsAgo: Int = 0) -> @Sendable (inout RuleState) -> Void {
        {
            $0.wasStandbyLeader()
            $0.comparedWithRemote(divergence, secondsAgo: secondsAgo)
        }
    }
    static let silent = Observation.standbyLeader.server(.standby(streaming: false))
    static let afterDrill = Observation.standbyLeader.server(.standby(timeline: 2, streaming: false))
        .cluster { $0.history = RaceBasisTests.history(1) }

    static let restoredInDrill: @Sendable (inout Cluster) -> Void = { cluster in
        let request = RestoreRequest(to: .time(ScheduledTime(.noon, utcOffsetSeconds: 0)))
        var plan = ClusterRestore(request, of: .ours, at: .noon, after: nil)
        plan.commit(
            .init(request, at: .noon, timeline: Timeline(9), previousTimeline: Timeline(8), previousEnd: LSN(9)))
        plan.step = .done
        cluster.restore = plan
    }

    @Test func `a restore during a drill does not exclude the source's timeline afterwards`() throws {
        var cluster = Cluster()
        Self.restoredInDrill(&cluster)
        let plan = try #require(cluster.restore)
        #expect(plan.hasReplaced(Timeline(3)) && !plan.discardingSwitches(after: Timeline(3)).hasReplaced(Timeline(3)))
    }

    @Test func `a standby leader is reinitialized from the source, but not before its demotion`() {
        func outcome(_ observation: Observation) -> OperatorRequestOutcome {
            OperatorRequest.reinitialize(force: true, fromLeader: false).evaluate(
                observation, RuleState(), isRestartPending: false)
        }
        #expect(outcome(.standbyLeader) == .startJob(.reinitialize(from: .remote), cancelling: nil))
        #expect(outcome(.primary.ofStandbyCluster) == .refused(.isLeader))
        #expect(outcome(.stoppedStandbyLeader.busy(.demote(.toStandbyCluster))) == .refused(.isLeader))
    }

    static let empty = Observation.standby.unlocked.ofStandbyCluster.server(.stopped).with { $0.dataDirectory = .empty }

    private static func replica(leaderState: String?) -> Observation {
        Observation.standby.server(.standby(streaming: false)).ofStandbyCluster.settings(FollowingTests.mayRemove)
            .cluster { cluster in cluster.change("alpha") { $0.replicationState = leaderState } }
    }

    private static func promoting(to lsn: UInt64) -> Observation {
        let target = PromotionTarget(timeline: Timeline(99), lsn: LSN(lsn))
        return Observation.standby.unlocked.cluster {
            $0.configuration = StoredConfiguration(values: [PromotionTarget.key: target.json], version: KeyVersion(3))
        }
    }

    static let rows: [Row] = [
        Row(
            "a member behind the promotion target is not promoted", promoting(to: .max),
            world: { $0.peers = [.silent("alpha"), .silent("gamma")] },
            fires: "leader-race/too-far-behind", then: .settles(.behindSource)),
        Row(
            "a member at the promotion target is promoted", promoting(to: 1),
            world: { $0.peers = [.silent("alpha"), .silent("gamma")] },
            fires: "leader-race/won", doing: [.acquireLeaderLock], then: .begins(.promote)),
        // Its leader
        Row(
            "the standby leader streams from the remote", .standbyLeader, memory: leads,
            fires: "standby-leader/streams", then: .settles(.standbyLeading)),
        Row(
            "a rebuild that began before the cluster was demoted ends with a restart",
            Observation.standbyLeader.with { $0.needsRestartAfterBackupReplay = true }, memory: leads,
            fires: "standby-leader/restart-after-replay", then: .begins(.restart(startTimeout: nil))),
        Row(
            "a stream that ends before the replayed LSN does not rule out divergence",
            Observation.standbyLeader.with {
                let progress = StandbyProgress(
                    received: LSN(90), replayed: LSN(100), replicationState: "streaming", latestUpstreamLSN: LSN(90))
                $0.server = .running(
                    RunningServer(recovery: .standby(progress), timeline: Timeline(1), version: 150_018))
            }, memory: leads, fires: "standby-leader/compare", then: .begins(.checkDivergence(from: .remote))),
        Row(
            "the standby leader empties the /sync key of a drill",
            .standbyLeader.cluster { $0.sync = SyncState(leader: "alpha", standbys: ["beta"]) }, memory: leads,
            fires: "standby-leader/former-role", doing: [.resetKeysOfFormerRole(FormerRoleKeys(sync: true))],
            then: .settles(.standbyLeading)),
        Row(
            "a rewound standby leader empties the history of a drill", .standbyLeader.history(2), memory: leads,
            fires: "standby-leader/former-role", doing: [.resetKeysOfFormerRole(FormerRoleKeys(history: true))],
            then: .settles(.standbyLeading)),
        Row(
            "the history is kept after a site switchover", .standbyLeader.server(.standby(timeline: 3)).history(2),
            memory: leads, fires: "standby-leader/streams", then: .settles(.standbyLeading)),
        Row(
            "the remote says why it sends nothing", silent.with { $0.streamingObstacle = .recoverable("no slot") },
            memory: led(.none), fires: "standby-leader/not-streaming",
            then: .settles(.standbyLeadingNotStreaming(.recoverable("no slot")))),
        Row(
            "a standby that has the key becomes standby leader, and is not promoted", .standbyLeader,
            fires: "standby-leader/become", doing: [.announceRole(.standbyLeader)],
            then: .settles(.becameStandbyLeaderWhileHoldingLock)),
        Row(
            "it follows the remote from then on", .standbyLeader, memory: leads, world: { $0.upstream = .needsReload },
            fires: "standby-leader/change-upstream", then: .begins(.follow(.remote, restart: false))),
        Row(
            "after a drill, it compares timelines first", afterDrill, memory: leads,
            world: { $0.upstream = .needsReload },
            fires: "standby-leader/compare-first", then: .begins(.checkDivergence(from: .remote))),
        Row(
            "also in maintenance mode", afterDrill.paused, memory: leads, world: { $0.upstream = .needsReload },
            fires: "standby-leader/compare-first", then: .begins(.checkDivergence(from: .remote))),
        Row(
            "a comparison with the drill's primary does not apply to the source", afterDrill,
            memory: {
                $0.recordJobEnd(
                    .checkDivergence(from: .member("beta")), .divergenceChecked(.none), at: .start,
                    settings: Observation.standby.settings)
                $0.recordRole(.standbyLeader)
            }, world: { $0.upstream = .needsReload }, fires: "standby-leader/compare-first",
            then: .begins(.checkDivergence(from: .remote))),
        Row(
            "a conflicting timeline is not overwritten", afterDrill, memory: led(.needsReinit("same ID")),
            world: { $0.upstream = .needsReload }, fires: "standby-leader/needs-copy",
            then: .settles(.needsReinit("same ID"))),
        Row(
            "a source that cannot be compared is followed", afterDrill, memory: led(.comparisonFailed("in recovery")),
            world: { $0.upstream = .needsReload }, fires: "standby-leader/change-upstream",
            then: .begins(.follow(.remote, restart: false))),
        Row(
            "if need be with a restart", .standbyLeader, memory: leads, world: { $0.upstream = .needsRestart },
            fires: "standby-leader/change-upstream", then: .begins(.follow(.remote, restart: true))),
        Row(
            "not in maintenance mode", .standbyLeader.paused, memory: leads, world: { $0.upstream = .needsRestart },
            fires: "standby-leader/streams", then: .settles(.standbyLeading)),
        Row(
            "nor again at once, when something overrules us", .standbyLeader,
            memory: {
                leads(&$0)
                $0.recordJobStart(.follow(.remote, restart: true), at: .start - .seconds(5))
            }, world: { $0.upstream = .needsRestart }, fires: "standby-leader/streams", then: .settles(.standbyLeading)),
        Row(
            "tagged nostream: from the remote's archive only", .standbyLeader.tagged("nostream"), memory: leads,
            world: { $0.upstream = .needsReload }, fires: "standby-leader/change-upstream",
            then: .begins(.follow(.nobody, restart: false))),
        Row(
            "it does not stream: has it more than the remote?", silent, memory: leads, fires: "standby-leader/compare",
            then: .begins(.checkDivergence(from: .remote))),
        Row(
            "the remote is away: wait for it", silent, memory: led(.comparisonFailed("refused"), secondsAgo: 15),
            fires: "standby-leader/no-action", then: .settles(.standbyLeading)),
        Row(
            "and ask again later", silent, memory: led(.comparisonFailed("refused"), secondsAgo: 31),
            fires: "standby-leader/compare", then: .begins(.checkDivergence(from: .remote))),
        Row(
            "it has more than the remote: rewind", silent.settings(rewinds), memory: led(.diverged),
            fires: "standby-leader/rewind", then: .begins(.rewind(from: .remote))),
        Row(
            "the remote could not be used a moment ago", silent.settings(rewinds),
            memory: {
                led(.diverged)(&$0)
                $0.rewindPostponedAt = .start - .seconds(3)
            }, fires: "standby-leader/rewind-later", then: .settles(.rewindPostponed(.remote))),
        Row(
            "it may not be rewound: nothing is thrown away, whatever is allowed (HA-230)",
            silent.settings { $0.removeDataDirectoryOnDivergedTimelines = true }, memory: led(.diverged),
            fires: "standby-leader/no-action", then: .settles(.standbyLeading)),
        Row(
            "paused: nothing is compared", silent.paused, memory: leads, fires: "standby-leader/no-action",
            then: .settles(.standbyLeading)),
        Row(
            "one that only has an archive compares with nobody", silent.ofArchiveCluster, memory: leads,
            fires: "standby-leader/no-action", then: .settles(.standbyLeading)),
        Row(
            "it puts back what the store has lost, but records no history",
            .standbyLeader.server(.standby(timeline: 5)).history(4).cluster { $0.configuration = nil }, memory: leads,
            fires: "leader-repairs/configuration", doing: [.writeMissingDynamicConfiguration],
            then: .settles(.standbyLeading)),
        Row(
            "an operator's switchover moves it (HA-114)", .standbyLeader.asked(.switchover(to: "beta")), memory: leads,
            fires: "switching-over/hand-over", then: .begins(.demote(.graceful(.switchover(to: "beta"))))),
        Row(
            "timelines do not stand against the candidate (HA-224)",
            .standbyLeader.history(9).settings { $0.checkTimeline = true }.asked(.switchover(to: "beta")),
            memory: leads, fires: "switching-over/hand-over",
            then: .begins(.demote(.graceful(.switchover(to: "beta"))))),
        Row(
            "the section is gone: the leader becomes primary (HA-227)",
            .standbyLeader.settings { $0.standbyCluster = nil }, memory: leads, fires: "holding-the-lock/promote",
            then: .begins(.promote)),

        Row(
            "a standby leader that streams an earlier timeline discards the restore of a drill",
            .standbyLeader.server(.standby(timeline: 3)).cluster(restoredInDrill), memory: leads,
            fires: "standby-leader/former-role",
            doing: [.resetKeysOfFormerRole(FormerRoleKeys(restoresAfter: Timeline(3)))],
            then: .settles(.standbyLeading)),
        Row(
            "the restore is kept while the data might predate it", silent.cluster(restoredInDrill), memory: led(.none),
            fires: "standby-leader/no-action", doing: [], then: .settles(.standbyLeading)),

        // Rebuilding it
        Row(
            "a diverged replica is not cloned from a standby leader that is not streaming", replica(leaderState: nil),
            memory: { $0.comparedWithRemote(.needsReinit("same ID")) }, fires: "following/needs-copy",
            then: .settles(.needsReinit("same ID"))),
        Row(
            "it is cloned when the standby leader is streaming", replica(leaderState: "streaming"),
            memory: { $0.comparedWithRemote(.needsReinit("same ID")) }, fires: "following/clone-diverged",
            then: .begins(.reinitialize(from: .leader("alpha")))),
        Row(
            "a standby leader with a conflicting timeline reports it", silent, memory: led(.needsReinit("same ID")),
            fires: "standby-leader/needs-copy", then: .settles(.needsReinit("same ID"))),
        Row(
            "an empty member waits for another to become the standby leader", empty,
            fires: "empty-data-directory/wait-for-a-leader", then: .settles(.waitingForStandbyLeaderToBootstrap)),
        Row(
            "after ttl, it copies the source", empty, memory: { $0.leaderLockFreeSince = .start - .seconds(31) },
            fires: "empty-data-directory/clone-source", then: .begins(.clone(from: .remote))),
        Row(
            "a standby leader keeps the lock during its clone",
            .stoppedStandbyLeader.busy(.reinitialize(from: .remote)),
            memory: leads, fires: "job-in-progress/keep-the-key",
            then: .settles(.renewedLock(during: .reinitialize(from: .remote)))),
        Row(
            "a promotion of the cluster does not wait for that clone",
            .stoppedStandbyLeader.busy(.reinitialize(from: .remote)).settings { $0.standbyCluster = nil },
            memory: leads,
            fires: "job-in-progress/promoted-during-clone", doing: [.cancelJob], then: .begins(.demote(.immediate))),

        // A primary in it
        Row(
            "the section was added: the primary becomes standby leader (HA-228)", .primary.ofStandbyCluster,
            memory: { $0.wasPrimary() }, fires: "standby-leader/real-primary", then: .begins(.demote(.toStandbyCluster))
        ),
        Row(
            "in maintenance mode it stays", .primary.ofStandbyCluster.paused, memory: { $0.wasPrimary() },
            fires: "standby-leader/paused-primary", then: .settles(.primaryWithoutLockWhilePaused)),
        Row(
            "meanwhile it keeps the key", .primary.ofStandbyCluster.busy(.demote(.toStandbyCluster)),
            memory: { $0.wasPrimary() }, fires: "keeping-the-leader-key/renew",
            then: .settles(.renewedLock(during: .demote(.toStandbyCluster)))),
        Row(
            "unless it has given it away",
            .primary.ofStandbyCluster.busy(.demote(.toStandbyCluster), isPastReturn: true),
            memory: { $0.wasPrimary() }, fires: "job-in-progress/wait",
            then: .settles(.jobInProgress(.demote(.toStandbyCluster)))),
        Row(
            "a primary beside the standby leader", .primary.ledBy("beta").ofStandbyCluster,
            memory: { $0.wasPrimary() }, fires: "following/second-primary", then: .begins(.demote(.toStandbyCluster))),

        // The others
        Row(
            "a member that streams from the standby leader", .standby.ofStandbyCluster, fires: "following/streams",
            then: .settles(.followingStandbyLeader("alpha"))),
        Row(
            "one that does not compares with the remote", .standby.server(.standby(streaming: false)).ofStandbyCluster,
            fires: "following/compare", then: .begins(.checkDivergence(from: .remote))),
        Row(
            "the leader key names somebody unknown: go on as before",
            .standby.cluster { cluster in cluster.members.removeAll { $0.name == "alpha" } }.ofStandbyCluster,
            world: { $0.upstream = .needsReload }, fires: "following/leader-without-address",
            then: .settles(.followingOldStandbyLeader)),
        Row(
            "another member took over: we are a replica again", .standby.ofStandbyCluster, memory: leads,
            fires: "following/step-down", doing: [.announceRole(.replica)],
            then: .settles(.followingStandbyLeader("alpha"))
        ),

        // The race
        Row(
            "the healthiest member takes the key and stays a standby", .standby.unlocked.ofStandbyCluster,
            fires: "leader-race/won-standby-cluster", doing: [.acquireLeaderLock, .announceRole(.standbyLeader)],
            then: .settles(.becameStandbyLeaderByAcquiringLock)),
        Row(
            "an older timeline does not matter",
            .standby.unlocked.history(9).settings { $0.checkTimeline = true }.ofStandbyCluster,
            fires: "leader-race/won-standby-cluster", doing: [.acquireLeaderLock, .announceRole(.standbyLeader)],
            then: .settles(.becameStandbyLeaderByAcquiringLock)),
        Row(
            "synchronous mode does not matter either (HA-193)",
            .standby.unlocked.cluster { $0.sync = SyncState(leader: "alpha", standbys: ["gamma"]) }
                .settings { $0.synchronousMode = .on }.ofStandbyCluster,
            fires: "leader-race/won-standby-cluster", doing: [.acquireLeaderLock, .announceRole(.standbyLeader)],
            then: .settles(.becameStandbyLeaderByAcquiringLock)),
        Row(
            "positions do", .standby.unlocked.ofStandbyCluster, world: { $0.peers = [.standby("gamma", at: 101)] },
            fires: "leader-race/peer-is-preferred", then: .settles(.peerIsAhead("gamma"))),
        Row(
            "a remote that goes on writing keeps nobody from leading for longer than a loop",
            .standby.unlocked.ofStandbyCluster, memory: { $0.yieldingSince = .start - .seconds(11) },
            world: { $0.peers = [.standby("gamma", at: 101)] }, fires: "leader-race/won-standby-cluster",
            doing: [.acquireLeaderLock, .announceRole(.standbyLeader)],
            then: .settles(.becameStandbyLeaderByAcquiringLock)),
        Row(
            "nor when the cluster was promoted while nobody led it",
            .standby.unlocked,
            memory: {
                $0.yieldingSince = .start - .seconds(11)
                $0.configuredUpstream = .remote
            }, world: { $0.peers = [.standby("gamma", at: 101)] }, fires: "leader-race/won",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "what does not stream gets no more than it has",
            .standby.unlocked.ofStandbyCluster.server(.standby(streaming: false)),
            memory: { $0.yieldingSince = .start - .seconds(11) },
            world: { $0.peers = [.standby("gamma", at: 101)] },
            fires: "leader-race/peer-is-ahead", then: .settles(.peerIsAhead("gamma"))),
        Row(
            "paused: the operator's candidate takes over, and the request is done with",
            .standby.unlocked.paused.asked(.failover(to: "beta")).ofStandbyCluster,
            fires: "leader-race/won-clear-request",
            doing: [.acquireLeaderLock, .clearFailoverRequest, .announceRole(.standbyLeader)],
            then: .settles(.becameStandbyLeaderByAcquiringLock)),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }
}
