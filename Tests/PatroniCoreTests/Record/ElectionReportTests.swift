// While nobody leads, everybody is told why each member does not.

import Testing

@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Nobody leads") struct ElectionReportTests {
    /// What beta says of everybody when its turn has ended.
    private func report(
        _ now: Observation, _ peers: [PeerStatus]? = nil, memory: (inout RuleState) -> Void = { _ in },
        world: (inout World) -> Void = { _ in }
    ) -> ElectionReport? {
        var surroundings = World()
        if let peers { surroundings.peers = peers }
        world(&surroundings)
        var remembered = RuleState()
        memory(&remembered)
        let seen = Transcript.of(now, remembered, surroundings)
        guard case .endCycle(let reason, _)? = seen.decisions.last else { return nil }
        let asked = seen.turn.facts.peers == nil ? surroundings.peers.filter { $0.name != now.me } : nil
        return ElectionReport(
            Situation(seen.turn.observation, seen.turn.ruleState, seen.turn.facts), end: reason, peers: asked)
    }

    private let dead = PeerStatus.silent("alpha")
    private let behind = Observation.standby.unlocked.server(.standby(at: 40))

    @Test func `somebody leads, or is about to: there is nothing to explain`() {
        #expect(report(.standby) == nil)
        #expect(report(.standby.storeSilent) == nil)
        #expect(report(.standby.unlocked, [dead, .standby("gamma")]) == nil)
        #expect(report(.empty.brandNew) == nil)
    }

    @Test func `the former leader does not answer, and another member has more`() throws {
        let found = try #require(report(behind, [dead, .standby("gamma", at: 100)]))
        #expect(found["alpha"] == .unreachable)
        #expect(found["beta"] == .behindOtherMember("gamma", ByteCount(60)))
        #expect(found["gamma"] == nil)
        #expect(
            found.text
                == """
                the cluster has no leader (previous leader: alpha): alpha is not responding; beta is 60 B behind \
                gamma (this member); gamma is eligible for promotion
                """)
    }

    @Test func `a member whose entry says that its server is down is not just silent`() throws {
        let now = Observation.standby.unlocked.tagged("nofailover").cluster { cluster in
            cluster.change("alpha") { $0.state = .stopped }
            cluster.change("gamma") { $0.state = .starting }
        }
        let found = try #require(report(now, [dead, .silent("gamma")]))
        #expect(found["alpha"] == .notRunning)
        #expect(found["gamma"] == .starting)
        #expect(found["beta"] == .taggedNoFailover)
    }

    @Test func `everybody is tagged nofailover`() throws {
        let now = Observation.standby.unlocked.tagged("nofailover").cluster { cluster in
            cluster.change("gamma") { $0.tags.values["nofailover"] = true }
        }
        let found = try #require(report(now, [dead, .standby("gamma")]))
        #expect(found["beta"] == .taggedNoFailover)
        #expect(found["gamma"] == .taggedNoFailover)
    }

    @Test func `in maintenance mode nobody is promoted`() throws {
        let found = try #require(report(.standby.unlocked.paused, [dead, .standby("gamma")]))
        #expect(found["beta"] == .maintenanceMode)
        #expect(found["gamma"] == .maintenanceMode)
    }

    @Test func `all are too far behind what the cluster had`() throws {
        let now = behind.cluster { $0.status.leaderLSN = LSN(5_000_000) }
        let found = try #require(report(now, [dead, .standby("gamma", at: 100)]))
        #expect(found["beta"] == .tooFarBehind(ByteCount(4_999_960)))
        #expect(found["gamma"] == .tooFarBehind(ByteCount(4_999_900)))
    }

    @Test func `with synchronous replication only the synchronous standby may`() throws {
        let now = Observation.standby.unlocked.settings { $0.synchronousMode = .on }.cluster {
            $0.sync = SyncState(leader: "alpha", standbys: ["gamma"])
        }
        let found = try #require(report(now, [dead, .silent("gamma")]))
        #expect(found["beta"] == .notSynchronous)
        #expect(found["gamma"] == .unreachable)
        let other = now.cluster { $0.sync = SyncState(leader: "alpha", standbys: ["delta"]) }
        #expect(try #require(report(other, [dead, .standby("gamma")]))["gamma"] == .notSynchronous)
    }

    @Test func `too few voters answer`() throws {
        let now = Observation.standby.unlocked.settings { $0.synchronousMode = .quorum }.cluster {
            $0.sync = SyncState(leader: "alpha", quorum: 1, standbys: ["beta", "gamma"])
        }.server(.standby(streaming: false))
        let found = try #require(report(now, [dead, .silent("gamma")]))
        #expect(found["beta"] == .tooFewVotes(0, needed: 1))
    }

    @Test func `an equal member is preferred, from its own view and from ours`() throws {
        let ours = Observation.standby.unlocked.cluster { cluster in
            cluster.change("gamma") { $0.tags.values["failover_priority"] = 5 }
        }
        let found = try #require(report(ours, [dead, .standby("gamma")]))
        #expect(found["beta"] == .lowerPriority(than: "gamma", theirs: 5, ours: 1))
        #expect(found["gamma"] == nil)
        let theirs = Observation.standby.unlocked.tagged("failover_priority", 5)
        let seen = try #require(
            report(theirs, [dead, .standby("gamma")], memory: { $0.raceBackoffUntil = .start + .seconds(5) }))
        #expect(seen["beta"] == .backingOffAfterFailedPromotion)
        // A member that is backing off does not qualify, so its priority is no obstacle for another one.
        #expect(seen["gamma"] == nil)
    }

    @Test func `a timeline is older, or nobody knows which it is`() throws {
        let now = Observation.standby.unlocked.history(3).settings { $0.checkTimeline = true }
        let found = try #require(report(now, [dead, .standby("gamma", timeline: nil)]))
        #expect(found["beta"] == .olderTimeline(Timeline(1)))
        #expect(found["gamma"] == .unknownTimeline)
    }

    @Test func `a peer on an older timeline is not eligible, even without check_timeline`() throws {
        let found = try #require(report(.standby.unlocked.history(3), [dead, .standby("gamma", timeline: 2)]))
        #expect(found["gamma"] == .olderTimeline(Timeline(2)))
    }

    @Test func `a higher LSN on an older timeline is not reported as ahead`() throws {
        let peers: [PeerStatus] = [.standby("alpha", at: 200, timeline: 2), .standby("gamma", at: 99, timeline: 3)]
        let found = try #require(report(.standby.unlocked.history(3), peers))
        #expect(found.candidates.contains(ElectionReport.Candidate("gamma", nil)))
    }

    @Test func `somebody still is a primary, or has no working watchdog`() throws {
        let found = try #require(
            report(.standby.unlocked, [.primary("alpha"), .standby("gamma").with { $0.hasWatchdogFailed = true }]))
        #expect(found["alpha"] == .primaryWithoutLock)
        #expect(found["beta"] == .otherMemberStillPrimary("alpha"))
        #expect(found["gamma"] == .watchdogUnusable)
    }

    @Test func `an operator chose somebody`() throws {
        let now = Observation.standby.unlocked.asked(.failover(to: "gamma"))
        let found = try #require(report(now, [dead, .standby("gamma")], memory: { $0.leaderLockFreeSince = .start }))
        #expect(found["beta"] == .otherCandidateRequested("gamma"))
        #expect(found["alpha"] == .unreachable)
        #expect(found["gamma"] == nil)
    }

    @Test func `the store did not say, or another was faster`() throws {
        let unsure = try #require(report(.standby.unlocked, world: { $0.acquisition = .unknown(.noAnswer) }))
        #expect(unsure["beta"] == .lockOutcomeUnknown)
        let slow = try #require(report(.standby.unlocked, world: { $0.acquisition = .lostTo("gamma") }))
        #expect(slow["beta"] == .lostRace)
    }

    @Test func `a server starts, is busy, or has no data`() throws {
        let starting = try #require(report(.standby.unlocked.server(.starting)))
        #expect(starting["beta"] == .starting)
        let busy = try #require(report(.standby.unlocked.busy(.rewind(from: "alpha"))))
        #expect(busy["beta"] == .busyWithJob("running pg_rewind from alpha"))
        let empty = try #require(report(.empty.unlocked))
        #expect(empty["beta"] == .withoutData)
        #expect(empty["alpha"] == .unreachable)
    }

    @Test func `without an answer the store's words count, and the rest was not asked`() throws {
        let now = Observation.standby.unlocked.tagged("nofailover").cluster { cluster in
            cluster.change("gamma") { $0.tags.values["nofailover"] = true }
        }
        let seen = Transcript.of(now)
        let situation = Situation(seen.turn.observation, seen.turn.ruleState, seen.turn.facts)
        let found = try #require(ElectionReport(situation, end: .taggedNoFailover))
        #expect(found["gamma"] == .taggedNoFailover)
        #expect(found["alpha"] == .notQueried)
    }

    @Test func `it is told once, and again when something else stands in the way`() throws {
        var log = FlightLog()
        let first = try #require(report(behind, [dead, .standby("gamma", at: 100)]))
        let closer = try #require(report(behind, [dead, .standby("gamma", at: 90)]))
        let other = try #require(report(behind, [.standby("alpha", at: 50), .standby("gamma", at: 90)]))
        let told1 = log.updateElection(first)
        #expect(told1 == first)
        let told2 = log.updateElection(closer)
        #expect(told2 == nil)
        #expect(log.currentElection == closer)
        let told3 = log.updateElection(other)
        #expect(told3 == other)
        let told4 = log.updateElection(nil)
        #expect(told4 == nil)
        let told5 = log.updateElection(other)
        #expect(told5 == other)
        let told6 = log.beginPeerQueryIfDue(first, at: .start)
        #expect(told6)
        let told7 = log.beginPeerQueryIfDue(closer, at: .start + .seconds(1))
        #expect(!told7)
        let told8 = log.beginPeerQueryIfDue(closer, at: .start + .seconds(31))
        #expect(told8)
    }

    @Test func `every obstacle has words of its own`() {
        let all: [PromotionObstacle] = [
            .unreachable, .taggedNoFailover, .watchdogUnusable, .notRunning, .starting, .withoutData,
            .tooFarBehind(ByteCount(1)),
            .behindOtherMember("x", ByteCount(1)), .olderTimeline(Timeline(1)), .unknownTimeline,
            .conflictingTimeline(Timeline(1)), .notSynchronous, .tooFewVotes(1, needed: 2),
            .lowerPriority(than: "x", theirs: 2, ours: 1), .maintenanceMode, .otherCandidateRequested("x"),
            .otherMemberStillPrimary("x"), .primaryWithoutLock, .backingOffAfterFailedPromotion,
            .raceBackoff(left: .zero), .notInFailsafeMap,
            .boundByFailsafePromise(["x"]), .lockOutcomeUnknown, .lostRace, .busyWithJob("x"), .notQueried,
            .other("x"),
        ]
        #expect(Set(all.map(\.code)).count == all.count)
        #expect(Set(all.map(\.description)).count == all.count)
    }
}
