// A restore of the whole cluster in the rules: the switch, and that the previous data is never promoted or rewound.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

extension ClusterRestore {
    /// A restore that alpha has staged on timeline 3.
    fileprivate static var staged: ClusterRestore {
        var plan = ClusterRestore(RestoreRequest(to: .lsn(LSN(50))), of: .ours, at: .noon, after: nil)
        plan = plan.startingAttempt(by: "alpha")
        (plan.step, plan.timeline) = (.stop, Timeline(3))
        return plan
    }

    fileprivate static func committed(_ step: Step) -> ClusterRestore {
        var plan = staged
        plan.commit(
            Switch(plan.request, at: .noon, timeline: Timeline(3), previousTimeline: Timeline(1), previousEnd: LSN(99)))
        plan.step = step
        return plan
    }
}

extension Observation {
    fileprivate func restore(_ plan: ClusterRestore) -> Observation { cluster { $0.restore = plan } }

    /// The restore is committed, and all other keys still describe the previous data.
    fileprivate var committed: Observation { restore(.committed(.activate)) }

    /// Alpha is running the restored data.
    fileprivate var restored: Observation {
        restore(.committed(.replicas)).history(3, by: "alpha").cluster {
            $0.change("alpha") { $0.timeline = Timeline(3) }
        }
    }

    fileprivate var withRestoredData: Observation { control { $0.timeline = Timeline(3) } }

    /// Alpha has returned with the restored data, and has started it as a replica.
    fileprivate static var returnedLeader: Observation {
        Observation.primary.server(.standby(at: 60, timeline: 3, streaming: false)).withRestoredData
            .control { $0.state = .inArchiveRecovery }.committed.unlocked
    }
}

@Suite("A restore of the cluster") struct ClusterRestoreTests {
    static let rows = switchRows + previousDataRows + electionRows

    private static let switchRows: [Row] = [
        Row(
            "the leader switches to the staged data", .primary.restore(.staged), fires: "restoring/switch",
            then: .begins(.restore)),
        Row(
            "not in maintenance mode", .primary.paused.restore(.staged), fires: "holding-the-lock/no-action",
            then: .settles(.leading)),
        Row(
            "not immediately after a failed switch", .primary.restore(.staged),
            memory: { $0.cloneFailure = .init(reason: "no", at: .start) }, fires: "holding-the-lock/no-action",
            then: .settles(.leading)),
        Row(
            "a leader does not switch to data that another member has staged",
            .standby.server(.primary()).ledBy("beta").restore(.staged), fires: "holding-the-lock/no-action",
            then: .settles(.leading)),
        Row(
            "replicas keep streaming before the commit point", .standby.restore(.staged), fires: "following/streams",
            then: .settles(.following(leader: "alpha"))),
        Row(
            "an interrupted leader completes the switch, and keeps the lock", .crashedPrimary.committed,
            fires: "restoring/activate", then: .begins(.activateRestoredData)),
        Row(
            "even without the lock", .crashedPrimary.committed.unlocked, fires: "restoring/activate",
            then: .begins(.activateRestoredData)),
        Row(
            "and then starts the restored data", .crashedPrimary.withRestoredData.committed,
            fires: "recovery/restart-the-primary", then: .begins(.start(.primary))),
    ]

    private static let previousDataRows: [Row] = [
        Row(
            "a replica with previous data stops", .standby.committed, fires: "restoring/stop-previous-data",
            then: .begins(.demote(.withoutDCS))),
        Row(
            "so does a primary", .primary.committed, fires: "restoring/stop-previous-data",
            then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "it does not clone before the leader has published the restored LSN", .stoppedStandby.restored.committed,
            fires: "restoring/wait", then: .settles(.dataPredatesRestore)),
        Row(
            "nor while the leader's key shows the previous timeline", .stoppedStandby.restore(.committed(.replicas)),
            fires: "restoring/wait", then: .settles(.dataPredatesRestore)),
        Row(
            "it clones the restored primary", .stoppedStandby.restored, fires: "restoring/reinitialize",
            then: .begins(.reinitialize(from: .leader("alpha")))),
        Row(
            "a member that was down is reinitialized even after a later restore has failed",
            .stoppedStandby.restored.cluster {
                $0.restore = ClusterRestore(RestoreRequest(to: .latest), of: .ours, at: .noon, after: $0.restore)
                $0.restore?.step = .failed
            }, fires: "restoring/reinitialize", then: .begins(.reinitialize(from: .leader("alpha")))),
        Row(
            "not immediately after a failure", .stoppedStandby.restored,
            memory: { $0.cloneFailure = .init(reason: "no", at: .start) }, fires: "restoring/retry-later",
            then: .settles(.cloneFailed("no"))),
        Row(
            "a rewind of previous data is cancelled", .stoppedStandby.restored.busy(.rewind(from: "alpha")),
            fires: "job-in-progress/previous-data", doing: [.cancelJob], then: .settles(.recheckingAfterJobCancellation)
        ),
        Row(
            "a plan from before the cluster was re-created is ignored",
            .standby.foreign.committed.cluster { $0.initialize = .done(.foreign) }, fires: "following/streams",
            then: .settles(.following(leader: "alpha"))),
    ]

    private static let electionRows: [Row] = [
        Row(
            "previous data does not enter an election", .stoppedStandby.committed.unlocked, fires: "restoring/wait",
            then: .settles(.dataPredatesRestore)),
        Row(
            "not even as the candidate of a manual failover in maintenance mode",
            .standby.paused.committed.unlocked.asked(.failover(to: "beta")), fires: "restoring/wait",
            then: .settles(.dataPredatesRestore)),
        Row(
            "a member that won the lock with previous data releases it", .stoppedStandby.committed.ledBy("beta"),
            fires: "restoring/release-lock", doing: [.releaseLeaderLock], then: .settles(.dataPredatesRestore)),
        Row(
            "the member with the restored data waits for that", .returnedLeader.ledBy("beta"),
            fires: "restoring/await-lock", then: .settles(.hasOnlyRestoredCopy)),
        Row(
            "and is promoted although the previous LSN and /sync exclude it",
            .returnedLeader.settings { $0.synchronousMode = .on }.cluster {
                ($0.status.leaderLSN, $0.sync) = (LSN(1 << 40), SyncState(leader: "beta", standbys: []))
            }, fires: "restoring/acquire-lock", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "in a later election, the higher LSN of previous data does not count",
            .standby.server(.standby(timeline: 3)).withRestoredData.restore(.committed(.done)).unlocked,
            world: { $0.peers = [.standby("gamma", at: 5000)] }, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }

    @Test func `previous data is neither a clone source nor a switchover candidate`() {
        var cluster = Cluster.healthy
        cluster.change("gamma") { $0 = $0.tagged("clonefrom") }
        #expect(cluster.cloneSource(for: "beta", leader: "alpha") == .replica("gamma"))
        cluster.restore = .committed(.done)
        #expect(cluster.cloneSource(for: "beta", leader: "alpha") == .leader("alpha"))
        let election = Election(
            withoutLeaderOf: cluster, ClusterSettings(), replicas: [.standby("beta"), .standby("gamma", timeline: 3)])
        #expect(election.handoverObstacle(of: "beta") == .olderTimeline(Timeline(1)))
        #expect(election.handoverObstacle(of: "gamma") == nil)
    }

    @Test(arguments: [(-1, nil, 1), (0, 3, 5), (59, 3, 5), (60, 7, nil)] as [(Int, UInt32?, UInt32?)])
    func `the recorded switches bound the timeline of a time`(seconds: Int, oldest: UInt32?, newest: UInt32?) {
        var last = ClusterRestore.committed(.done)
        last.commit(
            ClusterRestore.Switch(
                last.request, at: .noon + .seconds(60), timeline: Timeline(7), previousTimeline: Timeline(5),
                previousEnd: LSN(200)))
        let request = RestoreRequest(to: .time(ScheduledTime(.noon + .seconds(seconds), utcOffsetSeconds: 0)))
        let bounds = ClusterRestore(request, of: .ours, at: .noon, after: last).timelinesAtTarget
        #expect(bounds.oldest?.rawValue == oldest)
        #expect(bounds.newest?.rawValue == newest)
        #expect(ClusterRestore(request, of: .ours, at: .noon, after: nil).timelinesAtTarget == TimelineBounds())
    }

    @Test func `a restore that has skipped timeline IDs is recognized after a failover too`() throws {
        let restore = try #require(ClusterRestore.committed(.done).switches.last)
        for later in [#"[2,50,"skipped"]"#, #"[3,70,"failover"]"#] {
            let rows = try #require(TimelineHistory(stored: #"[[1,50,"restore"],\#(later)]"#)).rows
            #expect(rows.map { restore.branches(at: $0, in: rows) } == rows.map { $0.switchpoint == LSN(50) })
        }
    }

    @Test func `the stored plan survives a round trip, and invalid text is ignored`() {
        let plan = ClusterRestore.committed(.replicas)
        #expect(ClusterRestore(stored: plan.storedText) == plan)
        #expect(ClusterRestore(stored: "{\"step\": \"stop\"}") == nil)
    }

    @Test func `a takeover invalidates the staged data`() {
        let plan = ClusterRestore.staged.reset()
        #expect(plan.step == .prepare && plan.timeline == nil && !plan.isSameAttempt(as: .staged))
        #expect(!plan.startingAttempt(by: "alpha").isSameAttempt(as: .staged))
    }
}
