// The election while a leader that has rebooted within `ttl` is in crash recovery.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Rebooted leader") struct RebootedLeaderTests {
    private static let replica = Observation.standby.server(.standby(streaming: false)).unlocked
    private static let recovering = PeerStatus.standby("alpha").with {
        ($0.position, $0.timeline, $0.isRecoveringAsLeader) = (nil, nil, true)
    }

    /// The former primary's agent returned after the lock had expired.
    private static let late = replica.cluster { $0.change("alpha") { ($0.state, $0.role) = (.starting, .demoted) } }

    private static let rebooted = Observation.crashedPrimary.noLease.with { $0.nameConflict = .lockHeldByOtherAgent }
    private static let recovered = Observation.primary.server(.standby(streaming: false)).unlocked

    private static let synchronous = replica.settings { $0.synchronousMode = .on }
        .cluster { $0.sync = SyncState(leader: "alpha", standbys: ["beta"]) }
    /// The rebooted agent marked the leader's member key before the lock expired.
    private static let marked = late.with {
        $0.lastClusterWithLeader?.change("alpha") {
            $0.conflictingInstance = AgentInstance(id: "2", hostBootAndDataDirectoryID: "2", seniorityTimestamp: .noon)
        }
    }

    private static let withIncompleteRecord = PeerStatus.standby("beta", at: 128).with {
        ($0.replayedPosition, $0.lastRecord) = (LSN(10), LastWALRecord(timeline: Timeline(1), end: LSN(100)))
    }

    private static let coldStart = replica.with { $0.lastClusterWithLeader = nil }.cluster {
        $0.status.leaderLSN = LSN(100)
    }
    private static let earlier: @Sendable (inout RuleState) -> Void = {
        $0.update(with: coldStart.with { $0.now = $0.now - .seconds(11) })
    }

    static let rows: [Row] = [
        Row(
            "a replica that has started without a leader waits for the former primary's agent", coldStart,
            world: { $0.peers = [.silent("alpha")] }, fires: "leader-race/former-leader-is-recovering",
            then: .settles(.awaitingFormerPrimary)),
        Row(
            "that wait ends after loop_wait", coldStart, memory: earlier, world: { $0.peers = [.silent("alpha")] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "it continues while the former primary is starting",
            coldStart.cluster { $0.change("alpha") { ($0.state, $0.role) = (.starting, .demoted) } }, memory: earlier,
            world: { $0.peers = [.silent("alpha")] }, fires: "leader-race/former-leader-is-recovering",
            then: .settles(.formerLeaderIsRecovering("alpha"))),
        Row(
            "the leader returns although it is tagged nofailover", recovered.tagged("nofailover"),
            memory: { $0.update(with: rebooted) }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock],
            then: .begins(.promote)),
        Row(
            "the leader returns although its last LSN was inside an incomplete record",
            recovered.settings { $0.maximumLagOnFailover = ByteCount(0) }.cluster { $0.status.leaderLSN = LSN(128) },
            memory: { $0.update(with: rebooted) }, fires: "leader-race/healthiest", doing: [.acquireLeaderLock],
            then: .begins(.promote)),
        Row(
            "the leader keeps its lock although a replica has received the start of an incomplete record",
            Observation.primary.server(.standby(streaming: false)).noLease, memory: { $0.update(with: rebooted) },
            world: { $0.peers = [withIncompleteRecord] }, fires: "holding-the-lock/promote", then: .begins(.promote)),
        Row(
            "a replica that does not report its last record has the same one as a replica at the same LSN",
            Observation.primary.server(.standby(streaming: false)).noLease, memory: { $0.update(with: rebooted) },
            world: { $0.peers = [withIncompleteRecord, .standby("gamma", at: 128)] },
            fires: "holding-the-lock/promote", then: .begins(.promote)),
        Row(
            "the leader releases its lock if a replica has replayed more",
            Observation.primary.server(.standby(streaming: false)).noLease, memory: { $0.update(with: rebooted) },
            world: { $0.peers = [.standby("beta", at: 128).with { $0.replayedPosition = LSN(128) }] },
            fires: "unverified-lock/not-eligible", doing: [.releaseLeaderLock],
            then: .settles(.releasedUnverifiedLock(.behindOtherMember("beta", ByteCount(28))))),
        Row(
            "a replica yields to that leader although it is tagged nofailover",
            replica.cluster { $0.change("alpha") { $0 = $0.tagged("nofailover") } },
            world: { $0.peers = [recovering.with { $0.position = LSN(101) }] }, fires: "leader-race/peer-is-ahead",
            then: .settles(.peerIsAhead("alpha"))),
        Row(
            "a leader that returns too late is not waited for", late, fires: "leader-race/healthiest",
            doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a replica without a snapshot waits for it all the same",
            late.with {
                var server = $0.server.running
                server?.loginRefusal = .awaitingSnapshot
                $0.server = server.map(ServerStatus.running) ?? .stopped
            }, fires: "leader-race/former-leader-is-recovering", then: .settles(.formerLeaderIsRecovering("alpha"))),
        Row(
            "an asynchronous replica waits", replica, world: { $0.peers = [recovering] },
            fires: "leader-race/former-leader-is-recovering", then: .settles(.formerLeaderIsRecovering("alpha"))),
        Row(
            "the wait ends after primary_start_timeout", replica,
            memory: { $0.leaderLockFreeSince = .start - .seconds(300) }, world: { $0.peers = [recovering] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a synchronous standby waits too", synchronous, world: { $0.peers = [recovering] },
            fires: "leader-race/former-leader-is-recovering", then: .settles(.formerLeaderIsRecovering("alpha"))),
        Row(
            "a synchronous standby yields to the recovered leader", synchronous,
            world: { $0.peers = [recovering.with { $0.position = LSN(101) }] }, fires: "leader-race/peer-is-ahead",
            then: .settles(.peerIsAhead("alpha"))),
        Row(
            "the wait outlasts an agent that does not respond", marked,
            fires: "leader-race/former-leader-is-recovering",
            then: .settles(.formerLeaderIsRecovering("alpha"))),
        Row(
            "the wait outlasts a restart of that agent, which then reports a replica",
            marked.cluster { $0.change("alpha") { $0.role = .replica } },
            fires: "leader-race/former-leader-is-recovering", then: .settles(.formerLeaderIsRecovering("alpha"))),
        Row(
            "the wait ends when the start has failed",
            marked.cluster { $0.change("alpha") { $0.state = .startFailed } },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock], then: .begins(.promote)),
        Row(
            "a manual failover ends the wait", replica.asked(.failover(to: "beta")), world: { $0.peers = [recovering] },
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock, .clearFailoverRequest],
            then: .begins(.promote)),
    ]

    @Test(arguments: rows) func `decides as the table states`(_ row: Row) { row.check() }

    @Test func `a primary that was killed at the end of its lease reports its recovery`() {
        func isReported(after crash: Observation) -> Bool {
            var state = RuleState()
            state.update(with: .primary)
            state.update(with: crash)
            state.recordJobStart(.start(.standby(.nobody)), at: .start)
            state.update(with: crash.server(.starting))
            return state.isRecoveringAsLeader(at: .start, crash.settings)
        }
        #expect(isReported(after: Observation.crashedPrimary.unlocked))
        #expect(!isReported(after: .crashedPrimary))
        #expect(!isReported(after: Observation.crashedPrimary.unlocked.paused))
        #expect(!isReported(after: Observation.crashedPrimary.ledBy("beta")))
        #expect(!isReported(after: Observation.crashedPrimary.noLease.storeSilent))
    }

    @Test func `a primary that was stopped in a DCS outage starts without a promotion if it still has the lock`() {
        func start(after mode: DemotionMode, _ observation: Observation, peers: [PeerStatus] = []) -> [Job] {
            var state = RuleState()
            state.update(with: .primary)
            state.recordJobEnd(.demote(mode), .succeeded, at: .start - .seconds(20), settings: ClusterSettings())
            return Transcript.of(observation, state, World(peers: peers)).jobs
        }
        let stopped = Observation.crashedPrimary.control { $0.state = .shutDown }.noLease
        #expect(start(after: .withoutDCS, stopped) == [.start(.primary)])
        #expect(start(after: .withoutDCS, stopped.storeSilent) == [.start(.standby(.nobody))])
        #expect(!start(after: .withoutDCS, stopped, peers: [.standby("beta", timeline: 2)]).contains(.start(.primary)))
        #expect(start(after: .immediate, stopped) == [.start(.standby(.nobody))])
    }

    @Test func `the leader reports its recovery until it is a primary, fails, is replaced or times out`() {
        let starting = Observation.crashedPrimary.unlocked.server(.starting)
        func isReported(after later: Observation, hasSeenLock: Bool = true) -> Bool {
            var state = RuleState()
            state.update(
                with: Observation.crashedPrimary.noLease.with {
                    $0.nameConflict = hasSeenLock ? .lockHeldByOtherAgent : nil
                })
            state.update(with: starting)
            state.update(with: later)
            return state.isRecoveringAsLeader(at: later.now, later.settings)
        }
        #expect(isReported(after: starting))
        #expect(!isReported(after: starting, hasSeenLock: false))
        #expect(isReported(after: starting.server(.standby())))
        #expect(!isReported(after: starting.server(.primary())))
        #expect(!isReported(after: starting.server(.stopped)))
        #expect(!isReported(after: starting.ledBy("beta")))
        #expect(!isReported(after: starting.with { $0.now = .start + .seconds(300) }))
    }
}
