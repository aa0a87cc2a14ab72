// How a request to a store's servers is repeated: which server is asked next, for how long, and when nobody is.
// Facts: DCS-055, DCS-081, DCS-173.

import PatroniClusterModel
import PatroniDCSCore
import PatroniSupport
import Testing

@testable import PatroniDCS

@Suite struct AttemptsTests {
    private func at(_ seconds: Double) -> Moment { Moment(nanoseconds: Int64(seconds * 1e9)) }
    private func failure(_ text: String) -> DCSError { DCSError(.unreachable, text) }

    /// What is done next, as text.
    private func step(
        _ attempts: inout RetrySchedule<String>, _ seconds: Double, isCancelled: Bool = false
    ) -> String {
        switch attempts.next(at: at(seconds), isCancelled: isCancelled) {
        case .findServers(let end): "find until \(end.nanoseconds / 1_000_000)"
        case .send(let server, let end): "\(server) until \(end.nanoseconds / 1_000_000)"
        case .waitBeforeNextRound(let pause, let least):
            "wait \(pause.inNanoseconds / 1_000_000), at least \(least.inNanoseconds / 1_000_000)"
        case .giveUp(let failure): "give up: \(failure?.explanation ?? "no time")"
        }
    }

    @Test func `an attempt gets more time than the last response has needed`() {
        var attempts = RetrySchedule<String>(attemptsPerServerByServerCount: [3], by: at(6))
        #expect(step(&attempts, 0) == "find until 3000")
        attempts.beginRound(["a"], at: at(0), lastResponseTime: .seconds(3))
        #expect(step(&attempts, 0) == "a until 4500")
    }

    @Test func `every server is asked once, then all of them wait`() {
        var attempts = RetrySchedule<String>(attemptsPerServerByServerCount: [1], by: at(10))
        #expect(step(&attempts, 0) == "find until 5000")
        attempts.beginRound(["a", "b"], at: at(0))
        #expect(step(&attempts, 0) == "a until 5000")
        attempts.record(.notApplied(failure("a is gone")))
        #expect(step(&attempts, 1) == "b until 6000")
        attempts.record(.notApplied(failure("b is gone")))
        #expect(step(&attempts, 2) == "wait 100, at least 0")
        #expect(attempts.failedRounds == 1)
        #expect(step(&attempts, 2.1) == "find until 6050")
        attempts.beginRound(["b"], at: at(2.1))
        #expect(step(&attempts, 2.1).hasPrefix("b"))
        attempts.record(.notApplied(failure("b is gone")))
        #expect(step(&attempts, 3) == "wait 200, at least 0")
        #expect(!attempts.mightHaveBeenApplied)
    }

    @Test func `a server that hangs costs its share of the time only`() {
        func share(_ tries: [Int], _ servers: Int, _ seconds: Double) -> Double {
            var attempts = RetrySchedule<Int>(attemptsPerServerByServerCount: tries, by: at(seconds))
            attempts.beginRound(Array(0..<servers), at: at(0))
            guard case .send(_, let end) = attempts.next(at: at(0)) else { return -1 }
            return Double(end.nanoseconds) / 1e9
        }
        // etcd's servers, and Kubernetes'.
        for (servers, time, wanted) in [(1, 9.0, 3.0), (2, 8, 2), (3, 9, 3), (5, 3, 1), (3, 0.5, 0.5)] {
            #expect(share([3, 2, 1], servers, time) == wanted)
        }
        for (servers, time, wanted) in [(1, 10.0, 5.0), (2, 10, 5), (3, 9, 3), (3, 1, 1), (3, 0.3, 0.3)] {
            #expect(share([2, 1], servers, time) == wanted)
        }
    }

    @Test func `a lost answer is remembered, and a refusal ends everything`() {
        var attempts = RetrySchedule<String>(attemptsPerServerByServerCount: [1], by: at(10))
        attempts.beginRound(["a", "b", "c"], at: at(0))
        _ = step(&attempts, 0)
        attempts.record(.outcomeUnknown(failure("a is silent")))
        #expect(attempts.mightHaveBeenApplied)
        _ = step(&attempts, 1)
        attempts.record(.permanentlyRejected(failure("b wants a password")))
        #expect(step(&attempts, 1) == "give up: b wants a password")
        #expect(attempts.mightHaveBeenApplied)
    }

    @Test func `the most telling failure is reported`() {
        var attempts = RetrySchedule<String>(attemptsPerServerByServerCount: [1], by: at(2))
        attempts.beginRound(["a", "b"], at: at(0))
        _ = step(&attempts, 0)
        attempts.record(.notApplied(failure("a refuses connections")))
        #expect(step(&attempts, 1.8) == "b until 2000")
        attempts.record(.outcomeUnknown(failure("b did not answer in time")))
        // The round is over all the same: its servers are doubted.
        #expect(step(&attempts, 2).hasPrefix("wait"))
        #expect(step(&attempts, 2) == "give up: a refuses connections")
    }

    @Test func `nobody is asked without time, or for a caller who has gone`() {
        var late = RetrySchedule<String>(attemptsPerServerByServerCount: [1], by: at(1))
        #expect(step(&late, 1) == "give up: no time")
        var cancelled = RetrySchedule<String>(attemptsPerServerByServerCount: [1], by: at(9))
        cancelled.beginRound(["a"], at: at(0))
        #expect(step(&cancelled, 0, isCancelled: true) == "give up: no time")
    }

    @Test func `where no server is known, the search is repeated`() {
        var attempts = RetrySchedule<String>(attemptsPerServerByServerCount: [1], by: at(9))
        _ = step(&attempts, 0)
        attempts.record(.notApplied(failure("no record names a server")))
        #expect(step(&attempts, 1) == "wait 100, at least 0")
        #expect(step(&attempts, 1.1).hasPrefix("find"))
        #expect(step(&attempts, 9) == "give up: no record names a server")
    }

    @Test func `a busy server gets the rest that it asks for, but never the last tries before the deadline`() {
        func wait(_ asked: Int?, left: Double) -> String {
            var attempts = RetrySchedule<String>(attemptsPerServerByServerCount: [1], by: at(10))
            attempts.beginRound(["a"], at: at(0))
            _ = step(&attempts, 0)
            attempts.record(.notApplied(failure("busy"), retryAfter: asked.map { .seconds($0) }))
            return step(&attempts, 10 - left)
        }
        #expect(wait(nil, left: 10) == "wait 100, at least 0")
        #expect(wait(1, left: 10) == "wait 100, at least 1000")
        #expect(wait(30, left: 10) == "wait 100, at least 5000")
        #expect(wait(30, left: 0.2) == "wait 100, at least 100")
    }

    @Test func `waits grow, and longer where nothing is urgent`() {
        func pauses(isUrgent: Bool) -> [Duration] { (1...7).map { .backoff(after: $0, isUrgent: isUrgent) } }
        #expect(pauses(isUrgent: true) == [100, 200, 400, 800, 1000, 1000, 1000].map { .milliseconds($0) })
        #expect(pauses(isUrgent: false) == [100, 200, 400, 800, 1600, 3200, 4000].map { .milliseconds($0) })
        #expect(Duration.backoff(after: 100_000, upTo: .seconds(30)) == .seconds(30))
    }
}
