// The end of an agent, and the hand-over it shares with a switchover.
// Facts: HA-012, HA-013, HA-014, HA-015, HA-031, HA-141, HA-172, HA-366, HA-367, HA-385.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Shutdown") struct ShutdownTests {
    static let ending = Observation.primary.with { $0.isAgentShuttingDown = true }
    static let checkpoint = ShutdownCheckpoint(location: LSN(200), lastLeaderLSN: LSN(190))

    static func stopping(_ now: Observation = ending) -> ShutdownSequence {
        var shutdown = ShutdownSequence(now)
        #expect(shutdown.nextStep() == .requestStop(.fast))
        shutdown.record(.stopRequested)
        #expect(shutdown.nextStep() == .waitForCheckpointOrExit(atMost: nil))
        return shutdown
    }

    @Test func `the job is ended first`() {
        var shutdown = ShutdownSequence(Self.ending.busy(.promote))
        #expect(shutdown.nextStep() == .cancelJob(.promote))
        shutdown.record(.jobEnded)
        #expect(shutdown.nextStep() == .requestStop(.fast))
    }

    @Test func `paused: PostgreSQL and the key stay`() {
        let shutdown = ShutdownSequence(Self.ending.paused)
        #expect(shutdown.nextStep() == .finished(.leftRunning(.maintenanceMode)))
        #expect(
            ShutdownSequence.Outcome.leftRunning(.maintenanceMode).text
                == "Leader key is not deleted and Postgresql is not stopped due paused state")
    }

    @Test func `paused: a failover on request does stop PostgreSQL`() {
        #expect(ShutdownSequence(.primary.paused).nextStep() == .requestStop(.fast))
    }

    @Test func `an agent that never joined leaves PostgreSQL alone`() {
        #expect(
            ShutdownSequence(Self.ending, purpose: .neverJoinedCluster).nextStep()
                == .finished(.leftRunning(.neverJoinedCluster)))
    }

    @Test func `the key goes as soon as a replica has the shutdown checkpoint`() {
        var shutdown = Self.stopping()
        shutdown.record(.checkpointWritten(Self.checkpoint, at: .start))
        guard case .queryPeerLSNs(let members) = shutdown.nextStep() else {
            return #expect(Bool(false), "\(shutdown.nextStep())")
        }
        #expect(members.map(\.name) == ["beta", "gamma"])
        shutdown.record(.peerStatusesReceived([.standby("beta", at: 200), .silent("gamma")], at: .start))
        #expect(
            shutdown.nextStep() == .waitForCheckpointOrExit(atMost: .milliseconds(30)),
            "up to its beginning is not enough")
        shutdown.record(.timedOut)
        shutdown.record(.peerStatusesReceived([.standby("beta", at: 201)], at: .start))
        #expect(shutdown.nextStep() == .releaseLock(position: LSN(190)))
        shutdown.record(.lockReleased(.written(nil)))
        #expect(shutdown.nextStep() == .waitForCheckpointOrExit(atMost: nil))
        shutdown.record(.serverStopped(Self.checkpoint))
        #expect(shutdown.nextStep() == .publishMemberAsStopped)
        shutdown.record(.memberPublished)
        #expect(shutdown.nextStep() == .finished(.stopped))
    }

    @Test func `a lock that was released before the checkpoint is not released again`() {
        var shutdown = Self.stopping()
        shutdown.record(.successorHasAllWAL(LSN(180)))
        #expect(shutdown.nextStep() == .releaseLock(position: LSN(180)))
        shutdown.record(.lockReleased(.written(nil)))
        #expect(shutdown.nextStep() == .waitForCheckpointOrExit(atMost: nil))
        shutdown.record(.serverStopped(Self.checkpoint))
        #expect(shutdown.nextStep() == .publishMemberAsStopped)
    }

    private static func becomingStandby(isArchiving: Bool) -> ShutdownSequence {
        var shutdown = ShutdownSequence(
            .primary.ofStandbyCluster, purpose: .becomingStandbyCluster(isArchiving: isArchiving))
        #expect(shutdown.nextStep() == .requestStop(.fast))
        shutdown.record(.stopRequested)
        shutdown.record(.checkpointWritten(checkpoint, at: .start))
        return shutdown
    }

    @Test func `becoming a standby cluster: with an archive the key is kept, whoever has everything`() {
        var shutdown = Self.becomingStandby(isArchiving: true)
        #expect(shutdown.nextStep() == .waitForCheckpointOrExit(atMost: nil), "nobody is asked")
        shutdown.record(.serverStopped(Self.checkpoint))
        #expect(shutdown.nextStep() == .publishMemberAsStopped, "nothing is released")
    }

    @Test func `becoming a standby cluster: a replica with everything gets the key, from the checkpoint itself on`() {
        var shutdown = Self.becomingStandby(isArchiving: false)
        shutdown.record(.peerStatusesReceived([.standby("beta", at: 201)], at: .start))
        #expect(shutdown.nextStep() == .releaseLock(position: LSN(200)))
        shutdown.record(.lockReleased(.written(nil)))
        shutdown.record(.serverStopped(Self.checkpoint))
        #expect(shutdown.nextStep() == .publishMemberAsStopped)
    }

    @Test func `becoming a standby cluster: when nobody has everything, the key is kept`() {
        var shutdown = Self.becomingStandby(isArchiving: false)
        shutdown.record(.peerStatusesReceived([.standby("beta", at: 150)], at: .start))
        shutdown.record(.serverStopped(Self.checkpoint))
        #expect(shutdown.nextStep() == .publishMemberAsStopped)
    }

    @Test func `after a second without a successor the position is told, and asking goes on`() {
        var shutdown = Self.stopping()
        shutdown.record(.checkpointWritten(Self.checkpoint, at: .start))
        shutdown.record(.peerStatusesReceived([.silent("beta")], at: .start + .seconds(1)))
        #expect(shutdown.nextStep() == .writeLastLSNToDCS(LSN(190)))
        shutdown.record(.lastLSNWrittenToDCS)
        #expect(shutdown.nextStep() == .waitForCheckpointOrExit(atMost: .milliseconds(500)))
        shutdown.record(.timedOut)
        shutdown.record(.peerStatusesReceived([.silent("beta")], at: .start + .seconds(2)))
        #expect(shutdown.nextStep() == .waitForCheckpointOrExit(atMost: .milliseconds(500)), "told once")
    }

    @Test func `PostgreSQL ends while the key is being released: it is not released twice`() {
        var shutdown = Self.stopping()
        shutdown.record(.checkpointWritten(Self.checkpoint, at: .start))
        shutdown.record(.peerStatusesReceived([.standby("beta", at: 300)], at: .start))
        shutdown.record(.serverStopped(Self.checkpoint))
        #expect(shutdown.nextStep() == .releaseLock(position: LSN(190)))
        shutdown.record(.lockReleased(.written(nil)))
        #expect(shutdown.nextStep() == .publishMemberAsStopped)
    }

    @Test func `alone: the position is told, the key goes at the end`() {
        var shutdown = Self.stopping(Self.ending.cluster { $0.members = [.primary("alpha")] })
        shutdown.record(.checkpointWritten(Self.checkpoint, at: .start))
        #expect(shutdown.nextStep() == .writeLastLSNToDCS(LSN(190)))
        shutdown.record(.lastLSNWrittenToDCS)
        #expect(shutdown.nextStep() == .waitForCheckpointOrExit(atMost: nil))
    }

    @Test func `PostgreSQL could not be stopped: the key stays`() {
        var shutdown = Self.stopping()
        shutdown.record(.stopFailed("the postmaster did not end in 60 s"))
        #expect(shutdown.nextStep() == .finished(.stopFailed("the postmaster did not end in 60 s")))
        let text = ShutdownSequence.Outcome.stopFailed("x").text
        #expect(text?.hasPrefix("PostgreSQL shutdown failed, leader key not removed.") == true)
    }

    @Test(arguments: [Observation.standby, .primary.noLease, .primary.ledBy("beta")])
    func `who does not hold the key asks nobody and releases nothing`(_ now: Observation) {
        var shutdown = Self.stopping(now.with { $0.isAgentShuttingDown = true })
        shutdown.record(.checkpointWritten(Self.checkpoint, at: .start))
        #expect(shutdown.nextStep() == .waitForCheckpointOrExit(atMost: nil))
        shutdown.record(.serverStopped(nil))
        #expect(shutdown.nextStep() == .publishMemberAsStopped)
    }

    // Who counts as a successor

    static func answer(_ now: Observation, _ peers: [PeerStatus]) -> LeaderLockHandover.Outcome {
        guard case .cluster(let cluster) = now.dcs else { return .noCandidates }
        let handover = LeaderLockHandover(
            me: now.me, cluster: cluster, settings: now.settings, checkpoint: checkpoint, shutDownSince: .start)
        return handover.evaluate(peers, at: .start)
    }

    @Test func `only the candidate counts when one is named`() {
        let now = Observation.primary.asked(.switchover(to: "gamma"))
        #expect(Self.answer(now, [.standby("beta", at: 300)]) == .retry(after: .milliseconds(30)))
        #expect(Self.answer(now, [.standby("gamma", at: 300)]) == .releaseLock(to: "gamma", position: LSN(190)))
    }

    @Test func `members that may not lead do not count`() {
        let tagged = Observation.primary.cluster { cluster in
            cluster.change("beta") { $0 = $0.tagged("nofailover") }
            cluster.change("gamma") { $0 = $0.tagged("failover_priority", 0) }
        }
        #expect(Self.answer(tagged, [.standby("beta", at: 300), .standby("gamma", at: 300)]) == .noCandidates)
        let watchdog = PeerStatus.standby("beta", at: 300).with { $0.hasWatchdogFailed = true }
        #expect(Self.answer(.primary, [watchdog]) == .retry(after: .milliseconds(30)))
        #expect(Self.answer(.primary, [.primary("beta", at: 300)]) == .retry(after: .milliseconds(30)))
    }

    @Test func `with synchronous replication only its members count, except for a manual failover`() {
        let now = Observation.primary.settings { $0.synchronousMode = .on }.cluster {
            $0.sync = SyncState(leader: "alpha", standbys: ["beta"])
        }
        #expect(Self.answer(now, [.standby("gamma", at: 300)]) == .retry(after: .milliseconds(30)))
        #expect(
            Self.answer(now.asked(.failover(to: "gamma")), [.standby("gamma", at: 300)])
                == .releaseLock(to: "gamma", position: LSN(190)))
    }
}
