// Changes told as stories.

import Testing

@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniHA
@testable import PatroniSupport

@Suite("Stories") struct StoryTests {
    private func later(_ now: Observation, _ seconds: Int) -> Observation {
        now.with {
            $0.now = .start + .seconds(seconds)
            $0.wallTime = .noon + .seconds(seconds)
        }
    }

    /// beta followed alpha, alpha's key ended, beta took over.
    private var takeover: FlightLog {
        var log = FlightLog()
        var memory = RuleState()
        func turn(_ now: Observation, _ role: MemberRole) {
            var world = World()
            world.peers = [.silent("alpha"), .standby("gamma", at: 90)]
            let record = CycleRecord.of(now, memory, world)
            _ = log.record(record, role: role)
        }
        turn(.standby, .replica)
        turn(later(.standby, 5), .replica)
        turn(later(.standby.unlocked, 8), .replica)
        memory.role = .primary
        log.record(
            FlightEntry(
                at: .noon + .milliseconds(8110), member: "beta",
                event: .jobEnded(.promote, .succeeded, took: .milliseconds(110))))
        var leading = later(.standby.ledBy("beta").server(.primary()), 9)
        leading.lease = .held(until: leading.now + .seconds(20))
        turn(leading, .primary)
        return log
    }

    @Test func `a takeover is told from the end of the key to the promotion`() throws {
        let log = takeover
        #expect(log.transitions.count == 2)
        let story = try #require(log.transitions.last)
        #expect(story.title == "beta replaced alpha as the leader")
        #expect(story.didBecomeLeader)
        #expect(
            story.text(zone: { _ in 0 }) == """
                beta replaced alpha as the leader (2026-11-21, took 1.01 s)
                  12:00:08.000  no member holds the leader lock (previous leader: alpha, last seen 3.00 s \
                ago, ttl 30 s)
                  12:00:08.000  asked the other members for their status; alpha: no answer; gamma: LSN 0/5A on \
                timeline 1, not ahead of this member (2.0 ms)
                  12:00:08.002  acquiring the leader lock: succeeded (2.0 ms)
                                rule leader-race/healthiest: If the cluster has no leader, this member qualifies and it \
                has no better candidate to wait for, it tries to acquire the leader lock.
                  12:00:08.004  started operation: promote (promoted self to leader by acquiring session lock)
                                rule leader-race/won: If this member has acquired the leader lock, the agent promotes \
                PostgreSQL.
                  12:00:08.110  promote: done (110 ms)
                  12:00:09.000  this member holds the leader lock
                  12:00:09.000  PostgreSQL is running as a primary at LSN 0/64 on timeline 1
                  12:00:09.002  no action. I am (beta), the leader with the lock
                                rule holding-the-lock/no-action: If this member is the primary and holds the leader \
                lock, no action is needed.

                """)
    }

    @Test func `a story survives the way to another program`() throws {
        for story in takeover.transitions {
            let json = try JSON.parse(JSON.object(story.json).text(.spaceAfterSeparators))
            let read = try #require(TransitionReport(json: json))
            #expect(read == story)
        }
        #expect(TransitionReport(json: nil) == nil)
        #expect(TransitionReport(json: ["member": "x"]) == nil)
    }

    @Test func `what is not over is told as such`() throws {
        var log = takeover
        _ = log.record(.of(later(.primary, 20).storeSilent), role: .primary)
        let story = try #require(log.transitions.last)
        #expect(story.stateAfter == nil)
        #expect(
            story.title == "beta was the leader and has not reached a stable state yet"
                || story.title.hasPrefix("alpha was the leader"))
        #expect(!story.isLeaderChange)
    }

    @Test func `a new leader elsewhere, and small repairs`() throws {
        var log = FlightLog()
        _ = log.record(.of(.standby), role: .replica)
        #expect(log.transitions.map(\.title) == ["beta started as a replica of alpha"])
        _ = log.record(.of(later(.standby.paused, 1)), role: .replica)
        #expect(log.transitions.count == 1)
        _ = log.record(.of(later(.standby.ledBy("gamma"), 2)), role: .replica)
        #expect(log.transitions.last?.title == "beta is now following gamma instead of alpha")
        #expect(log.transitions.last?.isLeaderChange == true)
    }

    @Test func `a request that a quiet turn saw first is told when it led to something`() throws {
        var log = FlightLog()
        let asked = Observation.standby.asked(.switchover(to: "beta"))
        _ = log.record(.of(.standby), role: .replica)
        _ = log.record(.of(later(asked.paused, 1)), role: .replica)
        _ = log.record(.of(later(asked.ledBy("gamma"), 2)), role: .replica)
        let lines = try #require(log.transitions.last).lines.map(\.text)
        #expect(lines.contains("an operator asked for a switchover from alpha to beta"))
    }

    @Test func `a restart is a story, a comparison of logs is none`() throws {
        var log = FlightLog()
        _ = log.record(.of(.standby), role: .replica)
        log.record(FlightEntry(at: .noon, member: "beta", event: .jobRequested(.restart(startTimeout: nil))))
        log.record(
            FlightEntry(
                at: .noon, member: "beta", event: .jobEnded(.restart(startTimeout: nil), .succeeded, took: .seconds(2)))
        )
        _ = log.record(.of(later(.standby.paused, 3)), role: .replica)
        #expect(log.transitions.last?.title == "beta is following alpha again")
        log.record(
            FlightEntry(
                at: .noon, member: "beta",
                event: .jobEnded(.checkDivergence(from: "alpha"), .divergenceChecked(.none), took: .seconds(1))))
        _ = log.record(.of(later(.standby, 4)), role: .replica)
        #expect(log.transitions.count == 2)
    }

    @Test(arguments: [
        (Duration.microseconds(40), "0.0 ms"), (.microseconds(3240), "3.2 ms"), (.milliseconds(110), "110 ms"),
        (.milliseconds(999), "999 ms"), (.milliseconds(1250), "1.25 s"), (.milliseconds(9_990), "9.99 s"),
        (.milliseconds(41_600), "42 s"),
    ])
    func `durations have three digits at most`(_ duration: Duration, _ text: String) {
        #expect(duration.preciseDescription == text)
    }

    @Test func `every rule's sentence is found, without the ledger's numbers`() {
        for name in EveryRule.names {
            let sentence = Rules.explanation(of: name)
            #expect(sentence?.contains("(HA-") == false, "\(name)")
        }
        #expect(Rules.explanation(of: "no/such-rule") == nil)
    }

    @Test func `steps are listed in time order`() throws {
        var log = FlightLog()
        _ = log.record(.of(.standby), role: .replica)
        log.record(FlightEntry(at: .noon + .seconds(2), member: "beta", event: .transactionsLost("later")))
        log.record(FlightEntry(at: .noon + .seconds(1), member: "beta", event: .transactionsLost("earlier")))
        _ = log.record(.of(later(.standby.ledBy("gamma"), 3)), role: .replica)
        let lines = try #require(log.transitions.last).lines.map(\.text)
        #expect(Array(lines.prefix(2)) == ["earlier", "later"])
    }

    @Test func `the reason for an operation is neither repeated nor nested`() {
        #expect(CycleRecord.appendingReason("rewind", to: "started: rewind") == "started: rewind")
        #expect(CycleRecord.appendingReason("diverged", to: "started: rewind") == "started: rewind (diverged)")
        #expect(CycleRecord.appendingReason("lag (1 MB)", to: "started: rewind") == "started: rewind; lag (1 MB)")
    }
}
