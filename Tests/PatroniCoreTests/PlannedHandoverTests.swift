// A planned stop of the primary hands over the leader lock only to a member that has all WAL.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Planned handover") struct PlannedHandoverTests {
    private static let checkpoint = ShutdownCheckpoint(location: LSN(200), lastLeaderLSN: LSN(190))
    private static let switchover = Observation.primary.asked(.switchover(to: "beta"))
    private static let agentExit = Observation.primary.with { $0.isAgentShuttingDown = true }

    private func stopped(_ observation: Observation, with checkpoint: ShutdownCheckpoint? = checkpoint)
        -> ShutdownSequence
    {
        var shutdown = ShutdownSequence(observation)
        shutdown.record(.stopRequested)
        shutdown.record(.serverStopped(checkpoint))
        return shutdown
    }

    private func report(
        _ peers: PeerStatus..., at second: Int, members: [Member]? = nil, to shutdown: inout ShutdownSequence
    ) {
        shutdown.record(.timedOut)
        shutdown.record(.peerStatusesReceived(peers, at: .start + .seconds(second)))
        if shutdown.nextStep() == .readMembers { shutdown.record(.membersRead(members)) }
    }

    private func outcome(of shutdown: inout ShutdownSequence) -> ShutdownSequence.Outcome? {
        #expect(shutdown.nextStep() == .publishMemberAsStopped)
        shutdown.record(.memberPublished)
        return if case .finished(let outcome) = shutdown.nextStep() { outcome } else { nil }
    }

    @Test(arguments: [switchover, agentExit])
    func `the lock is kept if the candidate has stalled before the shutdown checkpoint`(_ observation: Observation) {
        var shutdown = stopped(observation)
        report(.standby("beta", at: 150), .silent("gamma"), at: 0, to: &shutdown)
        report(.standby("beta", at: 150), .silent("gamma"), at: 3, to: &shutdown)
        #expect(shutdown.nextStep() == .writeLastLSNToDCS(LSN(190)))
        shutdown.record(.lastLSNWrittenToDCS)
        #expect(outcome(of: &shutdown)?.handoverFailure?.contains("\"beta\" has stopped receiving WAL at 0/96") == true)
    }

    @Test func `the leader waits for as long as the candidate receives WAL`() {
        var shutdown = stopped(Self.switchover)
        for second in 0..<100 {
            report(.standby("beta", at: 100 + UInt64(second)), at: second * 2, to: &shutdown)
            #expect(shutdown.nextStep() == .waitBeforeQuery(.milliseconds(30)))
        }
        report(.standby("beta", at: 201), at: 200, to: &shutdown)
        #expect(shutdown.nextStep() == .releaseLock(position: LSN(190)))
    }

    @Test func `the progress of a member that cannot be promoted does not prolong the wait`() {
        var shutdown = stopped(Self.switchover)
        for second in 0...3 { report(.primary("beta", at: 300 + UInt64(second)), at: second, to: &shutdown) }
        #expect(shutdown.nextStep() == .writeLastLSNToDCS(LSN(190)))
    }

    @Test func `another member with all WAL does not stand in for the requested candidate`() {
        var shutdown = stopped(Self.switchover)
        report(.standby("beta", at: 150), .standby("gamma", at: 201), at: 0, to: &shutdown)
        #expect(shutdown.nextStep() == .waitBeforeQuery(.milliseconds(30)))
    }

    @Test(arguments: [switchover, agentExit])
    func `the lock is kept after a stop without a shutdown checkpoint`(_ observation: Observation) {
        var shutdown = stopped(observation, with: nil)
        report(.standby("beta", at: 150), at: 0, to: &shutdown)
        let reason = """
            PostgreSQL stopped without a shutdown checkpoint, after a crash or a shutdown timeout (see the leader's log)
            """
        #expect(outcome(of: &shutdown)?.handoverFailure == reason)
    }

    @Test func `a manual failover and the exit of the only member release the lock`() {
        #expect(stopped(.primary.asked(.failover(to: "beta"))).nextStep() == .releaseLock(position: LSN(190)))
        let alone = Self.agentExit.cluster { $0.members = [.primary("alpha")] }
        #expect(stopped(alone).nextStep() == .releaseLock(position: LSN(190)))
    }

    // MARK: Other proofs

    private static func synchronous(_ observation: Observation, standbys: [MemberName] = ["beta"], quorum: Int = 0)
        -> Observation
    {
        observation.settings { $0.synchronousMode = quorum == 0 ? .on : .quorum }.cluster {
            $0.sync = SyncState(leader: "alpha", standbys: standbys)
            $0.sync.quorum = quorum
        }
    }

    @Test func `a replica that reads the archive gets more time, and needs no shutdown checkpoint`() {
        let nostream = Self.switchover.cluster { $0.change("beta") { $0 = $0.tagged("nostream") } }
        var shutdown = stopped(nostream)
        for second in [0, 14] { report(.standby("beta", at: 150), at: second, to: &shutdown) }
        var abandoned = shutdown
        report(.standby("beta", at: 195), at: 14, to: &shutdown)
        #expect(shutdown.nextStep() == .releaseLock(position: LSN(190)))
        report(.standby("beta", at: 150), at: 15, to: &abandoned)
        abandoned.record(.lastLSNWrittenToDCS)
        #expect(outcome(of: &abandoned)?.handoverFailure?.contains("has read the WAL archive only up to") == true)
    }

    @Test func `a streaming replica that lacks only the checkpoint is accepted after the wait`() {
        var shutdown = stopped(Self.switchover)
        report(.standby("beta", at: 200), at: 0, to: &shutdown)
        #expect(shutdown.nextStep() == .waitBeforeQuery(.milliseconds(30)))
        report(.standby("beta", at: 200), at: 3, to: &shutdown)
        #expect(shutdown.nextStep() == .releaseLock(position: LSN(190)))
    }

    @Test(arguments: [checkpoint, nil])
    func `a synchronous standby needs no shutdown checkpoint`(_ checkpoint: ShutdownCheckpoint?) {
        func isReleased(_ observation: Observation, _ beta: PeerStatus, _ gamma: PeerStatus = .silent("gamma")) -> Bool
        {
            var shutdown = stopped(observation, with: checkpoint)
            for second in [0, 3] { report(beta, gamma, at: second, to: &shutdown) }
            return shutdown.nextStep() == .releaseLock(position: LSN(150))
        }
        let beta = PeerStatus.standby("beta", at: 150)
        #expect(isReleased(Self.synchronous(Self.switchover), beta))
        #expect(!isReleased(Self.synchronous(Self.switchover), beta.with { $0.isUnconfirmedClone = true }))
        #expect(!isReleased(Self.synchronous(Self.switchover, standbys: ["gamma"]), beta))
        let quorum = Self.synchronous(Self.switchover, standbys: ["beta", "gamma"], quorum: 1)
        #expect(isReleased(quorum, beta, .standby("gamma", at: 140)))
        #expect(!isReleased(quorum, beta, .standby("gamma", at: 160)))
        #expect(!isReleased(quorum, beta))
    }

    // MARK: Agent exit

    @Test(arguments: [checkpoint, nil])
    func `an exiting agent releases the lock in synchronous mode`(_ checkpoint: ShutdownCheckpoint?) {
        var shutdown = stopped(Self.synchronous(Self.agentExit), with: checkpoint)
        for second in [0, 3] { report(.silent("beta"), at: second, to: &shutdown) }
        #expect(shutdown.nextStep() == .releaseLock(position: checkpoint?.lastLeaderLSN))
    }

    @Test(arguments: [
        (MemberState.stopped, true), (.stopping, true), (.crashed, true), (nil, true), (.running, false),
        (.starting, false), (.restarting, false),
    ])
    func `an exiting agent releases the lock if the DCS shows that no replica is running`(
        _ state: MemberState?, _ isReleased: Bool
    ) {
        var beta = Member.replica("beta")
        beta.state = state
        let members = [.primary("alpha")] + (state == nil ? [] : [beta])
        var shutdown = stopped(Self.agentExit)
        report(.silent("beta"), .silent("gamma"), at: 0, members: members, to: &shutdown)
        #expect((shutdown.nextStep() == .releaseLock(position: LSN(190))) == isReleased)
        report(.silent("beta"), .silent("gamma"), at: 3, members: members, to: &shutdown)
        #expect(shutdown.nextStep() == (isReleased ? .releaseLock(position: LSN(190)) : .writeLastLSNToDCS(LSN(190))))
    }

    // MARK: WAL senders

    @Test func `only the WAL sender of a stalled member behind the candidate can be terminated`() {
        func expendable(beta: UInt64..., gamma: UInt64...) -> [MemberName] {
            var cluster = Cluster.healthy
            cluster.failover = .switchover(to: "beta")
            var candidates = HandoverCandidates(leader: "alpha", cluster: cluster, settings: ClusterSettings())
            for (index, (beta, gamma)) in zip(beta, gamma).enumerated() {
                candidates.record(
                    [.standby("beta", at: beta), .standby("gamma", at: gamma)], at: .start + .seconds(5 * index))
            }
            return candidates.expendableReplicas(stalledFor: .seconds(5), at: .start + .seconds(5))
        }
        #expect(expendable(beta: 200, 200, gamma: 100, 100) == ["gamma"])
        #expect(expendable(beta: 200, 200, gamma: 100, 101).isEmpty)
        #expect(expendable(beta: 100, 100, gamma: 200, 200).isEmpty)
    }

    @Test func `the shutdown for a handover terminates no WAL sender of a member by its process title`() {
        var stop = StopSupervisionTests.supervision()
        stop.consumers = [:]
        let steps = StopSupervisionTests.steps(&stop, seconds: 0...120) { _ in
            StopSupervision.ProcessSnapshot(
                controlFileState: .inProduction, walSenders: [StopSupervisionTests.stuck, StopSupervisionTests.quiet])
        }
        #expect(steps.isEmpty)
    }

    // MARK: rules

    private static let lagging = Observation.standby.server(.standby(streaming: false)).unlocked.cluster {
        $0.status.leaderLSN = LSN(150)
    }
    private static let cancelled: @Sendable (inout RuleState) -> Void = {
        $0.wasPrimary()
        $0.recordJobEnd(
            .demote(.graceful(.switchover(to: "beta"))), .switchoverCancelled("stalled"), at: .start,
            settings: ClusterSettings())
    }

    static let rows: [Row] = [
        Row(
            "the preparation is a job of its own, so that the primary is still protected as a running primary",
            switchover.with { $0.needsHandoverPreparation = true }, fires: "switching-over/prepare",
            then: .begins(.prepareHandover(.switchover(to: "beta")))),
        Row(
            "a candidate that lacks the former leader's last WAL is not promoted",
            lagging.asked(.switchover(to: "beta")),
            fires: "leader-race/too-far-behind", then: .settles(.lacksWALInSwitchover(ByteCount(50)))),
        Row(
            "after ttl, it still yields to the former leader", lagging.asked(.switchover(to: "beta")),
            memory: { $0.leaderLockFreeSince = .start - .seconds(30) },
            world: { $0.peers = [.standby("alpha", at: 160)] }, fires: "leader-race/peer-is-ahead",
            then: .settles(.peerIsAhead("alpha"))),
        Row(
            "a manual failover accepts the loss", lagging.asked(.failover(to: "beta")),
            fires: "leader-race/healthiest", doing: [.acquireLeaderLock, .clearFailoverRequest],
            then: .begins(.promote)),
        Row(
            "the primary starts again after a cancelled switchover, even in maintenance mode",
            .crashedPrimary.control { $0.state = .shutDown }.paused, memory: cancelled,
            fires: "recovery/switchover-cancelled", then: .begins(.start(.primary))),
    ]

    @Test(arguments: rows) func decides(_ row: Row) { row.check() }
}
