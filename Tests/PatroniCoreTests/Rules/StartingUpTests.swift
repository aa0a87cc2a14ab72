// PostgreSQL starts, or does not answer.
// Facts: HA-025, HA-037, HA-137, HA-148, HA-149, HA-150, HA-151, HA-152, HA-353.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Starting up") struct StartingUpTests {
    static let leader = Observation.crashedPrimary.server(.starting)
    static let standby = Observation.stoppedStandby.server(.starting)

    @Test func `a former primary does not take a timeline from the archive for its own`() {
        var memory = RuleState()
        memory.update(with: Self.leader.unlocked)
        memory.update(
            with: Observation.standby.with {
                $0.server = .running(
                    RunningServer(
                        recovery: .standby(
                            StandbyProgress(received: nil, replayed: LSN(200), replicationState: nil, upstream: nil)),
                        timeline: Timeline(7), version: 150_000, postmasterStartTime: nil))
            })
        #expect(memory.ownTimeline == .predatesAgent(Timeline(1)))
    }
    static let since: @Sendable (Int) -> @Sendable (inout RuleState) -> Void = { seconds in
        {
            $0.wasPrimary()
            $0.startingSince = .start - .seconds(seconds)
        }
    }

    static let rows: [Row] = [
        Row(
            "a leader may take its time", leader, memory: since(299), fires: "starting-up/in-time",
            then: .settles(.stillStarting(left: .seconds(1)))),
        Row(
            "not for ever, when somebody can take over", leader, memory: since(300), fires: "starting-up/give-way",
            then: .begins(.demote(.immediate))),
        Row(
            "but when nobody can", leader, memory: since(300),
            world: { $0.peers = [.silent("beta"), .silent("gamma")] },
            fires: "starting-up/nobody-else", then: .settles(.startTimedOutWithoutFailoverCandidate)),
        Row(
            "the start continues if the only replica is on an older timeline", leader.history(2), memory: since(300),
            world: { $0.peers = [.silent("beta"), .standby("gamma", timeline: 1)] },
            fires: "starting-up/nobody-else", then: .settles(.startTimedOutWithoutFailoverCandidate)),
        Row(
            "the leader steps down for a replica on the current timeline", leader.history(2), memory: since(300),
            world: { $0.peers = [.silent("beta"), .standby("gamma", timeline: 2)] },
            fires: "starting-up/give-way", then: .begins(.demote(.immediate))),
        Row(
            "somebody else leads: it must not come up as a primary", leader.ledBy("beta"), memory: since(5),
            fires: "starting-up/primary-without-key", then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "the same found by an agent that has just started", leader.ledBy("beta"),
            fires: "starting-up/primary-without-key", then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "nobody leads: it comes up and joins the race", leader.unlocked, memory: since(5),
            fires: "starting-up/in-time", then: .settles(.stillStarting(left: .seconds(295)))),
        Row(
            "nobody leads, and it takes for ever", leader.unlocked, memory: since(301), fires: "starting-up/give-way",
            then: .settles(.starting)),
        Row(
            "a standby may take as long as it likes", standby, fires: "starting-up/follower", then: .settles(.starting)),
        Row(
            "one that waits for the wrong member's log is pointed to the new leader", standby,
            memory: { $0.recordJobStart(.start(.standby(.nobody)), at: .start) }, fires: "starting-up/another-leader",
            then: .begins(.follow(.member("alpha"), restart: true))),
        Row(
            "one that needs the end of a backup is compared first", standby.needingEndOfBackup,
            memory: { $0.recordJobStart(.start(.standby(.nobody)), at: .start) },
            fires: "starting-up/unfinished-backup",
            then: .begins(.checkDivergence(from: .member("alpha")))),
        Row(
            "one that needs the end of a backup and has not diverged gets its upstream", standby.needingEndOfBackup,
            memory: {
                $0.recordJobStart(.start(.standby(.nobody)), at: .start)
                $0.divergence = .none
            }, fires: "starting-up/another-leader", then: .begins(.follow(.member("alpha"), restart: true))),
        Row(
            "a new agent corrects the upstream of a starting replica", standby, world: { $0.upstream = .needsRestart },
            fires: "starting-up/another-leader", then: .begins(.follow(.member("alpha"), restart: true))),
        Row(
            "a verified former primary is restarted, also in maintenance mode", standby.paused,
            world: { $0.upstream = .endsIsolation },
            fires: "starting-up/end-isolation", then: .begins(.follow(.member("alpha"), restart: true))),
        Row(
            "a verified former primary is restarted without the DCS", standby.with { $0.dcs = .unreachable(.noAnswer) },
            world: { $0.upstream = .endsIsolation },
            fires: "store-silent/end-isolation", then: .begins(.follow(.nobody, restart: true))),
        Row(
            "a verified former primary is restarted although pg_control has shown a primary", leader.unlocked,
            memory: { $0.wasPrimary() }, world: { $0.upstream = .endsIsolation },
            fires: "starting-up/end-isolation", then: .begins(.follow(.nobody, restart: true))),
        Row(
            "a synchronous standby is compared first", standby.settings { $0.synchronousMode = .quorum },
            memory: { $0.recordJobStart(.start(.standby(.nobody)), at: .start) }, fires: "starting-up/another-leader",
            then: .begins(.checkDivergence(from: .member("alpha")))),
        Row(
            "a synchronous standby that has not diverged gets its upstream",
            standby.settings { $0.synchronousMode = .quorum },
            memory: {
                $0.recordJobStart(.start(.standby(.nobody)), at: .start)
                $0.divergence = .none
            }, fires: "starting-up/another-leader", then: .begins(.follow(.member("alpha"), restart: true))),
        Row(
            "one that asks the right member is left alone", standby,
            memory: { $0.recordJobStart(.start(.standby(.member("alpha"))), at: .start) },
            fires: "starting-up/follower",
            then: .settles(.starting)),
        Row(
            "a leader without an upstream follows the remote primary after a demotion", leader.ofStandbyCluster,
            memory: {
                $0.wasPrimary()
                $0.recordJobStart(.start(.standby(.nobody)), at: .start)
            }, fires: "starting-up/another-leader",
            then: .begins(.follow(.remote, restart: true))),
        Row(
            "a standby leader that follows the remote primary is not restarted", leader.ofStandbyCluster,
            memory: {
                $0.wasPrimary()
                $0.recordJobStart(.start(.standbyLeader), at: .start)
            }, fires: "starting-up/in-time",
            then: .settles(.stillStarting(left: .seconds(300)))),
        Row(
            "paused: a start is only watched", leader.paused.ledBy("beta"), memory: since(500),
            fires: "starting-up/paused", then: .settles(.starting)),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }
}

@Suite("Not answering") struct NotAnsweringTests {
    static let leader = Observation.primary.server(.unresponsive("no answer in 2 s"))
    static let silentFor: @Sendable (Int) -> @Sendable (inout RuleState) -> Void = { seconds in
        {
            $0.wasPrimary()
            $0.unresponsiveSince = .start - .seconds(seconds)
        }
    }
    static let sealing = leader.cluster { cluster in
        for index in cluster.members.indices { cluster.members[index].sealedFailoverStatus = SealedFailoverStatus() }
    }
    static let synchronous = sealing.settings { $0.synchronousMode = .on }.cluster {
        $0.sync = SyncState(leader: "alpha", standbys: ["beta"])
    }
    static let quorum = sealing.settings { $0.synchronousMode = .quorum }.cluster {
        $0.sync = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"])
    }
    static let storageFault = PrimaryLiveness.respondedWithoutStorage(at: .start, lastSignOfLife: nil)

    static func waits(because reason: String? = nil) -> Then {
        .settles(
            .serverUnresponsive(
                "no answer in 2 s" + (reason.map { "; PostgreSQL is left running because \($0)" } ?? "")))
    }
    static let keepsCommits = waits(
        because: #"it still responds to queries. HINT: If the storage does not recover, run "patronictl failover"."#)

    @Test(arguments: [leader, synchronous]) func `the final check comes immediately before the kill`(now: Observation) {
        var memory = RuleState()
        Self.silentFor(20)(&memory)
        let decisions = Transcript.of(now, memory).decisions.drop { $0 != .fetch(.statusOfPeers) }
        #expect(
            Array(decisions.prefix(4)) == [
                .fetch(.statusOfPeers), .fetch(.storageOfPeers(["beta", "gamma"])), .fetch(.ownPrimaryLiveness),
                .act(.startJob(.demote(.immediate)), because: .stoppedUnresponsivePrimary),
            ])
    }

    static let rows = earlyFailoverRows + lateFailoverRows + otherRows

    static let earlyFailoverRows: [Row] = [
        Row(
            "a synchronous standby with working storage takes over early", synchronous, memory: silentFor(5),
            fires: "not-answering/give-way", then: .begins(.demote(.immediate))),
        Row(
            "a primary that responds keeps its role during a storage stall", synchronous, memory: silentFor(29),
            world: { $0.liveness = storageFault }, fires: "not-answering/wait", then: keepsCommits),
        Row(
            "it is replaced after ttl", synchronous, memory: silentFor(30), world: { $0.liveness = storageFault },
            fires: "not-answering/give-way", then: .begins(.demote(.immediate))),
        Row(
            "an unfinished sample is no evidence", synchronous, memory: silentFor(29),
            world: { $0.liveness = .unknown(lastSignOfLife: nil) }, fires: "not-answering/wait", then: waits()),
        Row(
            "the primary is slow for a moment", synchronous, memory: silentFor(4), fires: "not-answering/wait",
            then: waits()),
        Row(
            "the storage of the synchronous standby has stalled too", synchronous, memory: silentFor(300),
            world: { $0.storage["beta"] = false }, fires: "not-answering/wait",
            then: waits(because: "the storage of beta has also stalled")),
        Row(
            "a standby that cannot report on its storage is no reason to act early", synchronous, memory: silentFor(29),
            world: { $0.storage = [:] }, fires: "not-answering/wait", then: waits()),
        Row(
            "sealed_failover: off disables the early failover",
            synchronous.settings { $0.allowsSealedFailover = false },
            memory: silentFor(29), fires: "not-answering/wait", then: waits()),
        Row(
            "all quorum standbys work", quorum, memory: silentFor(5), fires: "not-answering/give-way",
            then: .begins(.demote(.immediate))),
        Row(
            "one quorum standby cannot prove that it has every commit", quorum, memory: silentFor(5),
            world: { $0.peers = [.standby("beta"), .silent("gamma")] }, fires: "not-answering/wait", then: waits()),
        Row(
            "in strict mode, the successor could not commit alone",
            synchronous.settings { $0.isSynchronousModeStrict = true },
            memory: silentFor(5), world: { $0.peers = [.standby("beta"), .silent("gamma")] },
            fires: "not-answering/wait",
            then: waits()),
        Row(
            "the standby lacks WAL that the DCS does not show yet",
            synchronous.with { $0.sealedFailover.leaderLSN = LSN(30 << 20) }, memory: silentFor(5),
            fires: "not-answering/wait", then: waits()),
        Row(
            "in strict mode, the other replica is ahead of the successor, and both are still connected",
            synchronous.settings { $0.isSynchronousModeStrict = true }, memory: silentFor(5),
            world: { world in
                world.peers = [PeerStatus.standby("beta"), .standby("gamma", at: 101)].map {
                    $0.with { $0.isReceivingWAL = true }
                }
            }, fires: "not-answering/wait", then: waits()),
        Row(
            "sealed_failover: always needs no proof",
            sealing.settings { $0.allowsAsyncSealedFailover = true }.cluster {
                $0.successors = TakeoverList(of: "alpha", ["beta"], after: .seconds(5))
            }, memory: silentFor(5), fires: "not-answering/give-way",
            then: .begins(.demote(.immediate))),
        Row(
            "the status query fails, but WAL is being written", synchronous, memory: silentFor(100),
            world: { $0.liveness = .seen(.walWritten, at: .start - .seconds(4)) }, fires: "not-answering/wait",
            then: waits(because: "WAL is being written")),
    ]

    static let lateFailoverRows: [Row] = [
        Row(
            "an asynchronous primary is killed ttl after its last response", leader, memory: silentFor(20),
            world: { $0.storage = [:] }, fires: "not-answering/give-way-after-ttl", then: .begins(.demote(.immediate))),
        Row("it is not killed sooner", leader, memory: silentFor(19), fires: "not-answering/wait", then: waits()),
        Row(
            "an asynchronous primary that responds is kept during a storage stall", leader, memory: silentFor(300),
            world: { $0.liveness = storageFault }, fires: "not-answering/wait", then: keepsCommits),
        Row(
            "an operator overrides that", leader.asked(.failover(to: "beta")), memory: silentFor(15),
            world: { $0.liveness = storageFault }, fires: "not-answering/manual-failover",
            then: .begins(.demote(.immediate))),
        Row(
            "a switchover does not, because it must not lose commits", leader.asked(.switchover(to: "beta")),
            memory: silentFor(300), world: { $0.liveness = storageFault }, fires: "not-answering/wait",
            then: keepsCommits),
        Row(
            "the primary is not killed if the only replica is on an older timeline", leader.history(2),
            memory: silentFor(20), world: { $0.peers = [.silent("beta"), .standby("gamma", timeline: 1)] },
            fires: "not-answering/wait", then: waits()),
        Row(
            "a sign of life postpones the kill", leader, memory: silentFor(100),
            world: { $0.liveness = .seen(.walWritten, at: .start - .seconds(19)) }, fires: "not-answering/wait",
            then: waits(because: "WAL is being written")),
        Row(
            "an old sign of life does not", leader, memory: silentFor(100),
            world: { $0.liveness = .seen(.walWritten, at: .start - .seconds(20)) },
            fires: "not-answering/give-way-after-ttl", then: .begins(.demote(.immediate))),
        Row(
            "only a synchronous standby can take over, and it is unreachable", synchronous, memory: silentFor(31),
            world: { $0.peers = [.silent("beta"), .standby("gamma")] }, fires: "not-answering/wait", then: waits()),
        Row(
            "no replica is reachable", leader, memory: silentFor(31),
            world: { $0.peers = [.silent("beta"), .silent("gamma")] }, fires: "not-answering/wait", then: waits()),
    ]

    static let otherRows: [Row] = [
        Row(
            "somebody else leads: it may still accept writes", leader.ledBy("beta"), memory: silentFor(1),
            fires: "not-answering/primary-without-key", then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "the same found by an agent that has just started", leader.ledBy("beta"),
            fires: "not-answering/primary-without-key", then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "nobody leads and our lease has ended: somebody else may lead any moment", leader.unlocked,
            memory: silentFor(1), fires: "not-answering/primary-without-key",
            then: .begins(.demote(.immediateWithoutLock))),
        Row(
            "nobody leads, but our lease is still good: an old picture", leader.unlocked.lease(20),
            memory: silentFor(1),
            fires: "not-answering/wait", then: .settles(.serverUnresponsive("no answer in 2 s"))),
        Row(
            "paused: a silent primary is left alone", leader.ledBy("beta").paused, memory: silentFor(100),
            fires: "not-answering/wait", then: .settles(.serverUnresponsive("no answer in 2 s"))),
        Row(
            "paused: the same found by an agent that has just started", leader.ledBy("beta").paused,
            fires: "not-answering/wait", then: .settles(.serverUnresponsive("no answer in 2 s"))),
        Row(
            "a silent standby is waited for", .standby.server(.unresponsive("no answer in 2 s")),
            fires: "not-answering/wait", then: .settles(.serverUnresponsive("no answer in 2 s"))),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }
}

@Suite("Paused replay") struct PausedReplayTests {
    static func standby(_ version: Int = 150_018) -> Observation {
        guard case .running(var server) = ServerStatus.standby(), case .standby(var progress) = server.recovery else {
            return .standby
        }
        progress.isReplayPaused = true
        server.recovery = .standby(progress)
        server.version = version
        return .standby.server(.running(server))
    }

    static let rows: [Row] = [
        Row(
            "a standby that waits for higher settings is let go on, and followed with", standby(),
            fires: "paused-replay/resume", doing: [.resumeReplay], then: .settles(.following(leader: "alpha"))),
        Row(
            "also while nobody leads", standby().unlocked.tagged("nofailover"), fires: "paused-replay/resume",
            doing: [.resumeReplay], then: .settles(.taggedNoFailover)),
        Row(
            "not in maintenance mode", standby().paused, fires: "following/streams",
            then: .settles(.following(leader: "alpha"))),
        Row(
            "before PostgreSQL 14 nobody but an operator pauses it", standby(130_012), fires: "following/streams",
            then: .settles(.following(leader: "alpha"))),
    ]

    @Test(arguments: rows) func row(_ row: Row) { row.check() }
}

extension Observation {
    fileprivate var needingEndOfBackup: Observation {
        with { observation in
            guard case .initialized(var control) = observation.dataDirectory else { return }
            control.backupStart = LSN(1)
            observation.dataDirectory = .initialized(control)
        }
    }
}
