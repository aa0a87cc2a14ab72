// A leader that its synchronous standbys hear nothing of.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

extension Observation {
    /// beta, in a cluster with quorum commit whose leader alpha is silent. Everybody else misses it, too.
    fileprivate static var deserted: Observation {
        standby.settings { $0.synchronousMode = .quorum }.cluster { cluster in
            cluster.sync = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"], version: KeyVersion(5))
            for name in ["alpha", "beta", "gamma"] as [MemberName] {
                cluster.change(name) { $0.sealedFailoverStatus = SealedFailoverStatus() }
            }
            for name in ["beta", "gamma"] as [MemberName] {
                cluster.change(name) { $0.sealedFailoverStatus?.unreachableLeader = "alpha" }
            }
        }.with { now in
            now.sealedFailover.unreachableLeader = "alpha"
            now.sealedFailover.haveAllStandbysHadTimeToDetectFailure = true
            now.sealedFailover.maySeal = true
        }
    }

    fileprivate func sealing(_ change: (inout SealedFailoverView) -> Void) -> Observation {
        with { change(&$0.sealedFailover) }
    }

    /// beta has sealed, and so has gamma.
    fileprivate static var sealed: Observation {
        deserted.sealing { view in
            view.seal = .against
            view.isSealed = true
        }.gamma { $0.sealedFailoverStatus?.sealedTakeoverListVersion = KeyVersion(5) }
    }

    /// Both have the same WAL, but only gamma has replayed it.
    fileprivate static var withBacklog: Observation {
        sealed.server(.standby(at: 1 << 30, replayed: 100)).gamma {
            ($0.position, $0.replayedPosition) = (LSN(1 << 30), LSN(1 << 30))
        }
    }

    fileprivate static func strictWithUnlistedReplica(_ change: (inout Member) -> Void) -> Observation {
        sealed.settings { $0.isSynchronousModeStrict = true }
            .cluster { $0.sync = SyncState(leader: "alpha", standbys: ["beta"], version: KeyVersion(5)) }.gamma(change)
    }

    fileprivate func gamma(_ change: (inout Member) -> Void) -> Observation {
        cluster { $0.change("gamma") { change(&$0) } }
    }

    /// alpha holds the leader key again; the `/sync` that its heartbeats carried has been replaced by beta's.
    fileprivate static func replaced(_ mode: SynchronousMode) -> Observation {
        primary.settings { $0.synchronousMode = mode }
            .cluster { $0.sync = SyncState(leader: "beta", standbys: [], version: KeyVersion(6)) }
            .sealing { $0.isReplacedAsLeader = true }
    }

    /// alpha, the leader, whom nobody answers.
    fileprivate static var unheard: Observation {
        primary.settings { $0.synchronousMode = .quorum }.cluster { cluster in
            cluster.sync = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"], version: KeyVersion(5))
            for name in ["alpha", "beta", "gamma"] as [MemberName] {
                cluster.change(name) { $0.sealedFailoverStatus = SealedFailoverStatus() }
            }
            for name in ["beta", "gamma"] as [MemberName] {
                cluster.change(name) {
                    $0.sealedFailoverStatus?.unreachableLeader = "alpha"
                }
            }
        }
    }
}

extension Seal {
    fileprivate static let against = Seal(leader: "alpha", takeoverListVersion: KeyVersion(5))
}

@Suite("The leader is silent") struct SealedFailoverTests {
    static let rows: [Row] = [
        Row(
            "the leader can't be heard and writes /sync: it lives", .deserted.sealing { $0.maySeal = false },
            fires: "sealed-failover/leader-shows-itself", then: .settles(.leaderUnreachable("alpha"))),
        Row(
            "gamma may say in a moment that it misses the leader, too",
            .deserted.gamma { $0.sealedFailoverStatus?.unreachableLeader = nil }.sealing {
                $0.haveAllStandbysHadTimeToDetectFailure = false
            },
            fires: "sealed-failover/wait-for-the-others", then: .settles(.leaderUnreachable("alpha"))),
        Row(
            "the DCS has not accepted beta's own report",
            .deserted.cluster { $0.change("beta") { $0.sealedFailoverStatus?.unreachableLeader = nil } },
            fires: "sealed-failover/wait-for-the-others", then: .settles(.leaderUnreachable("alpha"))),
        Row(
            "gamma has not said that it misses the leader: it is asked",
            .deserted.gamma { $0.sealedFailoverStatus?.unreachableLeader = nil },
            fires: "sealed-failover/ask-who-hears-it", doing: [.sealAgainstLeader(.against)],
            then: .settles(.sealed(against: "alpha"))),
        Row(
            "gamma still hears the leader", .deserted.gamma { $0.sealedFailoverStatus?.unreachableLeader = nil },
            world: { $0.hearing = ["gamma"] },
            fires: "sealed-failover/heard-by-another",
            then: .settles(.leaderReachableByOtherMember("alpha", by: "gamma"))),
        Row(
            "no commit waits for this standby",
            .sealed.cluster { $0.sync.standbys = ["gamma"] },
            fires: "sealed-failover/not-synchronous", then: .settles(.leaderUnreachable("alpha"))),
        Row(
            "it seals nevertheless, so that a returning leader cannot make it diverge",
            .deserted.cluster { $0.sync.standbys = ["gamma"] }, fires: "sealed-failover/seal",
            doing: [.sealAgainstLeader(.against)], then: .settles(.sealed(against: "alpha"))),
        Row(
            "gamma has replaced the leader in /sync, and the leader key is still alpha's",
            .sealed.cluster {
                $0.sync = SyncState(leader: "gamma", quorum: 0, standbys: [], version: KeyVersion(6))
            },
            fires: "sealed-failover/replaced-by-another", then: .settles(.yieldingTakeover(to: "gamma"))),
        Row(
            "nobody hears the leader", .deserted, fires: "sealed-failover/seal", doing: [.sealAgainstLeader(.against)],
            then: .settles(.sealed(against: "alpha"))),
        Row(
            "beta would receive no WAL until it has replayed its backlog",
            .deserted.server(.standby(at: 1 << 30, replayed: 100)),
            fires: "sealed-failover/seal", then: .settles(.replayingBeforeTakeover)),
        Row(
            "beta has a backlog, but gamma needs only its seal",
            .withBacklog.sealing { ($0.seal, $0.isSealed) = (nil, false) },
            fires: "sealed-failover/seal", doing: [.sealAgainstLeader(.against)],
            then: .settles(.sealed(against: "alpha"))),
        Row(
            "enough have sealed, and then maintenance has begun", .sealed.settings { $0.isPaused = true },
            fires: "sealed-failover/maintenance", then: .settles(.leaderUnreachable("alpha"))),
        Row(
            "gamma has not sealed yet", .sealed.gamma { $0.sealedFailoverStatus?.sealedTakeoverListVersion = nil },
            fires: "sealed-failover/too-few-seals", then: .settles(.tooFewSealedStandbys(1, needed: 2))),
        Row(
            "one seal would be enough, but gamma has more WAL and is about to seal",
            .sealed.cluster { $0.sync.quorum = 0 }.gamma {
                $0.sealedFailoverStatus?.sealedTakeoverListVersion = nil
                $0.position = LSN(101)
            }, fires: "sealed-failover/take-over", then: .settles(.yieldingTakeover(to: "gamma"))),
        Row(
            "gamma has sealed on an older version",
            .sealed.gamma { $0.sealedFailoverStatus?.sealedTakeoverListVersion = KeyVersion(4) },
            fires: "sealed-failover/too-few-seals", then: .settles(.tooFewSealedStandbys(1, needed: 2))),
        Row(
            "beta may not lead", .sealed.with { $0.tags.values["nofailover"] = true },
            fires: "sealed-failover/not-allowed", then: .settles(.taggedNoFailover)),
        Row(
            "beta lacks the watchdog that is required", .sealed.with { $0.watchdogProblem = "no device" },
            fires: "sealed-failover/not-allowed", then: .settles(.watchdogUnusable("no device"))),
        Row(
            "in strict mode, gamma can confirm the commits of beta",
            .sealed.settings { $0.isSynchronousModeStrict = true },
            fires: "sealed-failover/take-over", doing: [.takeOverInSealedFailover], then: .begins(.promote)),
        Row(
            "in strict mode, gamma is down too, although its member key has not expired",
            .sealed.settings { $0.isSynchronousModeStrict = true }.cluster { $0.sync.quorum = 0 }
                .gamma { $0.sealedFailoverStatus = SealedFailoverStatus() },
            fires: "sealed-failover/take-over", then: .settles(.couldNotCommitAfterTakeover)),
        Row(
            "beta's promotion was just called off", .sealed, memory: { $0.raceBackoffUntil = .start + .seconds(10) },
            fires: "sealed-failover/not-allowed", then: .settles(.backingOffAfterFailedPromotion)),
        Row(
            "the recorded timeline is newer than ours",
            .sealed.cluster {
                $0.history = TimelineHistory(rows: [
                    .init(timeline: Timeline(1), switchpoint: LSN(50), reason: ""),
                    .init(timeline: Timeline(2), switchpoint: LSN(60), reason: ""),
                ])
            },
            fires: "sealed-failover/too-far-behind",
            then: .settles(.olderTimeline(own: Timeline(1), recorded: Timeline(3)))),
        Row(
            "gamma has more", .sealed.gamma { $0.position = LSN(200) }, fires: "sealed-failover/peer-is-ahead",
            then: .settles(.peerIsAhead("gamma"))),
        Row(
            "gamma has the same and a higher priority", .sealed.gamma { $0.tags.values["failover_priority"] = 5 },
            fires: "sealed-failover/peer-is-preferred", then: .settles(.peerHasPriority("gamma", theirs: 5, ours: 1))),
        Row(
            "gamma is preferred, but lacks its watchdog",
            .sealed.gamma {
                $0.tags.values["failover_priority"] = 5
                $0.sealedFailoverStatus?.hasWatchdogFailed = true
            }, fires: "sealed-failover/take-over", doing: [.takeOverInSealedFailover], then: .begins(.promote)),
        Row(
            "gamma has the same and less to replay",
            .withBacklog,
            fires: "sealed-failover/peer-is-preferred", then: .settles(.peerHasLessToReplay("gamma"))),
        Row(
            "beta wins, but has WAL to replay", .withBacklog.gamma { $0.tags.values["nofailover"] = true },
            fires: "sealed-failover/take-over", then: .settles(.replayingBeforeTakeover)),
        Row(
            "the leader has reported WAL beyond maximum_lag_on_failover",
            .sealed.cluster { $0.status.leaderLSN = LSN(100 + (30 << 20)) }, fires: "sealed-failover/too-far-behind",
            then: .settles(.tooFarBehind(ByteCount(30 << 20)))),
        Row(
            "only the last heartbeat shows that WAL",
            .sealed.with { $0.sealedFailover.leaderLSN = LSN(100 + (30 << 20)) },
            fires: "sealed-failover/too-far-behind", then: .settles(.tooFarBehind(ByteCount(30 << 20)))),
        Row(
            "in strict mode, gamma is on another timeline", .strictWithUnlistedReplica { $0.timeline = Timeline(2) },
            fires: "sealed-failover/take-over", then: .settles(.couldNotCommitAfterTakeover)),
        Row(
            "in strict mode, gamma would need a rewind", .strictWithUnlistedReplica { $0.position = LSN(101) },
            fires: "sealed-failover/take-over", then: .settles(.couldNotCommitAfterTakeover)),
        Row(
            "in strict mode, gamma is a delayed replica",
            .strictWithUnlistedReplica { ($0.position, $0.replayedPosition) = (LSN(1 << 30), LSN(100)) }
                .server(.standby(at: 1 << 30, replayed: 1 << 30)),
            fires: "sealed-failover/take-over", then: .settles(.couldNotCommitAfterTakeover)),
        Row(
            "in strict mode, gamma has not replayed one small record",
            .strictWithUnlistedReplica { $0.replayedPosition = LSN(60) },
            fires: "sealed-failover/take-over", then: .settles(.couldNotCommitAfterTakeover)),
        Row(
            "in strict mode, gamma could still receive WAL from the leader",
            .strictWithUnlistedReplica { $0.sealedFailoverStatus?.sealedTakeoverListVersion = nil },
            fires: "sealed-failover/take-over", then: .settles(.couldNotCommitAfterTakeover)),
        Row(
            "in strict mode, gamma reads only the archive",
            .strictWithUnlistedReplica { $0.tags.values["nostream"] = true },
            fires: "sealed-failover/take-over", then: .settles(.couldNotCommitAfterTakeover)),
        Row(
            "in strict mode, gamma had stopped streaming",
            .strictWithUnlistedReplica { $0.sealedFailoverStatus?.wasDisconnected = true },
            fires: "sealed-failover/take-over", then: .settles(.couldNotCommitAfterTakeover)),
        Row(
            "in strict mode, gamma cascades from another replica",
            .strictWithUnlistedReplica { $0.tags.values["replicatefrom"] = "delta" },
            fires: "sealed-failover/take-over", then: .settles(.couldNotCommitAfterTakeover)),
        Row(
            "in strict mode, gamma can follow beta", .strictWithUnlistedReplica { _ in },
            fires: "sealed-failover/take-over", doing: [.takeOverInSealedFailover], then: .begins(.promote)),
        Row(
            "enough have sealed, and nobody has more", .sealed, fires: "sealed-failover/take-over",
            doing: [.takeOverInSealedFailover],
            then: .begins(.promote)),
        Row(
            "the store gives it to us", .sealed, fires: "sealed-failover/won", doing: [.takeOverInSealedFailover],
            then: .begins(.promote)),
        Row(
            "the store's answer is lost", .sealed, world: { $0.acquisition = .unknown(.noAnswer) },
            fires: "sealed-failover/undecided", doing: [.takeOverInSealedFailover],
            then: .settles(.lockAcquisitionOutcomeUnknown(.noAnswer))),
        Row(
            "the leader has written /sync meanwhile", .sealed, world: { $0.acquisition = .lostTo(nil) },
            fires: "sealed-failover/lost", doing: [.takeOverInSealedFailover], then: .settles(.lostRace)),
        Row(
            "/sync is ours, and the leader key still the old leader's",
            .deserted.cluster { $0.sync = SyncState(leader: "beta", standbys: [], version: KeyVersion(6)) },
            fires: "sealed-failover/half-taken", doing: [.takeOverInSealedFailover], then: .begins(.promote)),
        Row(
            "a leader that no standby reaches keeps its primary", .unheard, fires: "holding-the-lock/no-action",
            then: .settles(.leading)),
        Row(
            "another member has taken over in /sync, so the primary is stopped in immediate mode (HA-142)",
            .unheard.cluster { $0.sync = SyncState(leader: "beta", standbys: ["gamma"], version: KeyVersion(6)) },
            fires: "unheard-leader/replaced", then: .begins(.demote(.immediate))),
        Row(
            "it has taken over, has lost the key again, and synchronous mode has ended", .replaced(.off),
            fires: "unheard-leader/replaced", then: .begins(.demote(.immediate))),
        Row(
            "a replaced primary that stands still gives the key up in synchronous mode too",
            .replaced(.on).server(.unresponsive("timeout")), memory: { $0.wasPrimary() },
            fires: "unheard-leader/replaced", then: .begins(.demote(.immediate))),
    ]

    @Test(arguments: rows) func decides(_ row: Row) { row.check() }

    /// Every one of these would make a second primary, or an outage.
    @Test(arguments: [
        ("synchronous replication is off", Observation.deserted.settings { $0.synchronousMode = .off }),
        ("it is switched off", .deserted.settings { $0.allowsSealedFailover = false }),
        ("maintenance mode is on", .deserted.settings { $0.isPaused = true }),
        ("a member can't take part", .deserted.gamma { $0.sealedFailoverStatus = nil }),
    ]) func `nobody seals when`(_ why: String, _ now: Observation) {
        let path = Transcript.of(now).path
        #expect(!path.contains { $0.hasPrefix("sealed-failover/") }, "\(why): \(path)")
    }

    @Test func `who has sealed streams from nobody until there is a newer sync`() {
        let sealed = Observation.sealed
        #expect(Situation(sealed, RuleState()).followTarget == .nobody)
        let newer = sealed.cluster { $0.sync.version = KeyVersion(6) }
        #expect(Situation(newer, RuleState()).followTarget == .member("alpha"))
    }

    @Test func `a seal survives on disk, and only its own member's`() throws {
        let text = Seal.against.serialized(for: "beta")
        #expect(try Seal(text, of: "beta") == .against)
        #expect(try Seal(text, of: "gamma") == nil)
        #expect(throws: MalformedStateError.self) { try Seal("rubbish", of: "beta") }
    }
}
