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

    private func report(_ peers: PeerStatus..., at second: Int, to shutdown: inout ShutdownSequence) {
        shutdown.record(.timedOut)
        shutdown.record(.peerStatusesReceived(peers, at: .start + .seconds(second)))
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

    @Test func `the shutdown for a handover terminates no WAL sender by its process title`() {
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
            fires: "leader-race/lacks-final-wal", then: .settles(.lacksWALInSwitchover(ByteCount(50)))),
        Row(
            "after ttl, it still yields to the former leader", lagging.asked(.switchover(to: "beta")),
            memory: { $0.leaderLockFreeSince = .start - .seconds(30) },
            world: { $0.peers = [.standby("alpha", at: 160)] }, fires: "leader-race/peer-is-ahead",
            then: .settles(.peerIsAhead("alpha"))),
        Row(
            "a manual failover accepts the loss", lagging.asked(.failover(to: "beta")),
            fires: "leader-race/we-are-the-candidate", doing: [.acquireLeaderLock, .clearFailoverRequest],
            then: .begins(.promote)),
        Row(
            "the primary starts again after a cancelled switchover, even in maintenance mode",
            .crashedPrimary.control { $0.state = .shutDown }.paused, memory: cancelled,
            fires: "recovery/switchover-cancelled", then: .begins(.start(.primary))),
    ]

    @Test(arguments: rows) func decides(_ row: Row) { row.check() }
}
