// The life of a lease, printed as a table: what happens, and what follows for the rules, the tasks and the guards.

import Testing

@testable import PatroniClusterModel
@testable import PatroniHA
@testable import PatroniSupport

@Suite("The one owner of the lease") struct LeaderLeaseTests {
    /// Seconds since the beginning; `-`: no limit, `never`: no primary may be made.
    private struct Life {
        var lease = LeaderLease()
        var question: LeaderLease.StateAtRequest?
        var rows: [String] = []

        private static func text(_ limit: LeaderLease.Deadline) -> String {
            guard let end = limit.end else { return "-" }
            return end < .start ? "never" : "\((end - .start).wholeSeconds)"
        }

        mutating func row(_ second: Int, _ event: String, _ change: (inout Life, Moment) -> Void) {
            change(&self, .start + .seconds(second))
            let claim = if case .held(let end) = lease.currentLease { "\((end - .start).wholeSeconds)" } else { "none" }
            rows.append(
                "\(second) \(event): claim \(claim), tasks \(Self.text(lease.jobDeadline)), "
                    + "guards \(lease.fencingDeadline.map(Self.text) ?? "as before")")
        }

        mutating func answered(_ answer: LeaderLockResponse) {
            if let question { _ = lease.record(answer, for: question, ttl: .seconds(30)) }
        }
    }

    @Test func `a leader that loses the store and stops`() {
        var life = Life()
        life.row(0, "asks for the free key") {
            $0.question = $0.lease.beginRace(basedOn: .healthy, at: $1, me: "alpha")
        }
        life.row(2, "has it") { life, _ in life.answered(.held(for: .seconds(30))) }
        life.row(10, "asks again") { $0.question = $0.lease.beginLockRequest(at: $1, me: "alpha") }
        life.row(12, "it is confirmed") { life, _ in life.answered(.held(for: .seconds(30))) }
        life.row(20, "asks again") { $0.question = $0.lease.beginLockRequest(at: $1, me: "alpha") }
        life.row(25, "no answer") { life, _ in life.answered(.unknown(.noAnswer)) }
        life.row(36, "gives up") { life, _ in life.lease.giveUp() }
        life.row(37, "still a primary") { life, _ in life.lease.observe(.primary()) }
        life.row(38, "has stopped") { life, _ in life.lease.observe(.stopped) }
        #expect(
            life.rows == [
                "0 asks for the free key: claim none, tasks never, guards as before",
                "2 has it: claim 30, tasks 30, guards 30",
                "10 asks again: claim 30, tasks 30, guards 30",
                "12 it is confirmed: claim 40, tasks 40, guards 40",
                "20 asks again: claim 40, tasks 40, guards 40",
                "25 no answer: claim 40, tasks 40, guards 40",
                "36 gives up: claim none, tasks never, guards 40",
                "37 still a primary: claim none, tasks never, guards 40",
                "38 has stopped: claim none, tasks never, guards -",
            ])
    }

    @Test func `who is alone, or in maintenance mode, is ended by nobody`() {
        var life = Life()
        var alone = Cluster.healthy
        alone.members = [.primary("alpha")]
        life.row(0, "has the key") {
            $0.question = $0.lease.beginLockRequest(at: $1, me: "alpha")
            $0.answered(.held(for: .seconds(30)))
        }
        life.row(1, "is alone") { life, _ in life.lease.observe(alone, me: "alpha") }
        life.row(2, "another one joins") { life, _ in life.lease.observe(.healthy, me: "alpha") }
        life.row(2, "and is away") { life, _ in life.lease.observe(alone, me: "alpha") }
        life.row(3, "maintenance mode") { life, _ in life.lease.isPaused = true }
        life.row(4, "loses the key") {
            $0.question = $0.lease.beginLockRequest(at: $1, me: "alpha")
            $0.answered(.lostTo("beta"))
        }
        life.row(5, "maintenance mode ends") { life, _ in life.lease.isPaused = false }
        #expect(
            life.rows == [
                "0 has the key: claim 30, tasks 30, guards 30",
                "1 is alone: claim 30, tasks 30, guards -",
                "2 another one joins: claim 30, tasks 30, guards 30",
                "2 and is away: claim 30, tasks 30, guards 30",
                "3 maintenance mode: claim 30, tasks -, guards -",
                "4 loses the key: claim none, tasks -, guards -",
                "5 maintenance mode ends: claim none, tasks never, guards -",
            ])
    }

    @Test func `a new agent leaves an earlier one's primary guarded until it leads or nothing writes`() {
        var follower = Life()
        follower.row(0, "sees another leader") { life, _ in life.lease.observe(.healthy, me: "beta") }
        follower.row(0, "finds a primary") { life, _ in life.lease.observe(.primary()) }
        follower.row(0, "stops it") { life, _ in life.lease.recordJobStart(.demote(.immediate)) }
        follower.row(1, "it has stopped") { life, _ in life.lease.observe(.stopped) }
        var leader = Life()
        leader.row(0, "finds a primary") { life, _ in life.lease.observe(.primary()) }
        leader.row(1, "leads") {
            $0.question = $0.lease.beginLockRequest(at: $1, me: "alpha")
            $0.answered(.held(for: .seconds(30)))
        }
        var spared = Life()
        spared.row(0, "finds a primary") { life, _ in life.lease.observe(.primary()) }
        spared.row(1, "maintenance mode") { life, _ in life.lease.isPaused = true }
        #expect(
            follower.rows + leader.rows + spared.rows == [
                "0 sees another leader: claim none, tasks never, guards as before",
                "0 finds a primary: claim none, tasks never, guards as before",
                "0 stops it: claim none, tasks never, guards as before",
                "1 it has stopped: claim none, tasks never, guards -",
                "0 finds a primary: claim none, tasks never, guards as before",
                "1 leads: claim 31, tasks 31, guards 31",
                "0 finds a primary: claim none, tasks never, guards as before",
                "1 maintenance mode: claim none, tasks -, guards -",
            ])
    }

    @Test func `a standby is ended by nobody until it is to be promoted`() {
        var life = Life()
        life.row(0, "leads as a standby") {
            $0.lease.observe(.standby())
            $0.question = $0.lease.beginLockRequest(at: $1, me: "alpha")
            $0.answered(.held(for: .seconds(30)))
        }
        life.row(1, "is to be promoted") { life, _ in life.lease.recordJobStart(.promote) }
        life.row(2, "that has ended") { life, _ in life.lease.recordJobEnd(.promote) }
        life.row(3, "is a primary") { life, _ in life.lease.observe(.primary()) }
        #expect(life.lease.watchdogDeadline != .unlimited)
        life.row(40, "was a standby all the time") { life, _ in life.lease.observe(.standby()) }
        #expect(life.lease.watchdogDeadline == .unlimited)
        #expect(
            life.rows == [
                "0 leads as a standby: claim 30, tasks 30, guards -",
                "1 is to be promoted: claim 30, tasks 30, guards 30",
                "2 that has ended: claim 30, tasks 30, guards 30",
                "3 is a primary: claim 30, tasks 30, guards 30",
                "40 was a standby all the time: claim 30, tasks 30, guards -",
            ])
    }

    /// The store is silent, so the lease is never given up, it only ends.
    @Test func `a primary that has stopped in time may take longer than its lease to come back as a standby`() {
        var life = Life()
        let back = Job.start(.standby(.nobody))
        life.row(0, "leads") {
            $0.question = $0.lease.beginLockRequest(at: $1, me: "alpha")
            $0.answered(.held(for: .seconds(30)))
            $0.lease.observe(.primary())
        }
        life.row(25, "stops") { life, _ in life.lease.recordJobStart(.demote(.withoutDCS)) }
        life.row(27, "has stopped") { life, _ in
            life.lease.recordJobEnd(.demote(.withoutDCS))
            life.lease.observe(.stopped, mayWrite: false)
        }
        life.row(28, "is started") { life, _ in life.lease.recordJobStart(back) }
        life.row(31, "has much to recover") { life, _ in life.lease.observe(.starting) }
        #expect(life.lease.watchdogDeadline == .unlimited, "the machine would be reset")
        life.row(90, "nobody waits any longer") { life, _ in life.lease.recordJobEnd(back) }
        life.row(91, "has still much to recover") { life, _ in life.lease.observe(.starting) }
        life.row(95, "is a standby") { life, _ in life.lease.observe(.standby()) }
        life.row(96, "has stopped, and is to be a primary again") { life, _ in
            life.lease.observe(.stopped)
            life.lease.recordJobStart(.start(.primary))
        }
        #expect(
            life.rows == [
                "0 leads: claim 30, tasks 30, guards 30",
                "25 stops: claim 30, tasks 30, guards 30",
                "27 has stopped: claim 30, tasks 30, guards 30",
                "28 is started: claim 30, tasks 30, guards -",
                "31 has much to recover: claim 30, tasks 30, guards -",
                "90 nobody waits any longer: claim 30, tasks 30, guards -",
                "91 has still much to recover: claim 30, tasks 30, guards -",
                "95 is a standby: claim 30, tasks 30, guards -",
                "96 has stopped, and is to be a primary again: claim 30, tasks 30, guards 30",
            ])
    }

    @Test func `a lease that ran out while it did not count ends no primary when it counts again`() {
        var life = Life()
        life.question = life.lease.beginLockRequest(at: .start, me: "alpha")
        life.answered(.held(for: .seconds(30)))
        life.lease.observe(.primary())
        life.lease.isPaused = true
        let paused = life.lease
        life.lease.isPaused = false
        #expect(
            life.lease.fencingDeadlineUpdate(since: paused, at: .start + .seconds(20)) == .until(.start + .seconds(30)))
        // After an outage of the store: the agent has one turn to renew the key.
        let late = Moment.start + .seconds(100)
        #expect(life.lease.fencingDeadlineUpdate(since: paused, at: late) == .until(late + .seconds(10)))
        let resumed = life.lease
        life.lease.observe(.healthy, me: "alpha")
        #expect(
            life.lease.fencingDeadlineUpdate(since: resumed, at: late + .seconds(1)) == nil,
            "that turn is not cut short")
        life.question = life.lease.beginLockRequest(at: late + .seconds(2), me: "alpha")
        life.answered(.held(for: .seconds(30)))
        #expect(life.lease.fencingDeadlineUpdate(since: resumed, at: late + .seconds(3)) == .until(late + .seconds(32)))
        // What would make a primary gets no time.
        var standby = resumed
        standby.observe(.standby())
        let harmless = standby
        standby.recordJobStart(.promote)
        #expect(standby.fencingDeadlineUpdate(since: harmless, at: late) == .until(.start + .seconds(30)))
    }

    @Test func `an earlier agent's deadline for a standby stays until the store has answered`() {
        var lease = LeaderLease()
        lease.observe(.standby())
        #expect(lease.fencingDeadline == nil)
        lease.observe(.healthy, me: "beta")
        lease.observe(.standby())
        #expect(lease.fencingDeadline == .unlimited)
    }

    @Test func `an answer from before the key was given up is worth nothing`() throws {
        var lease = LeaderLease()
        let earlyAsked = lease.beginLockRequest(at: .start, me: "alpha")
        let early = try #require(earlyAsked)
        lease.beginRelease()
        #expect(
            lease.beginLockRequest(at: .start, me: "alpha") == nil, "nobody asks for a key that is being given away")
        #expect(lease.record(.held(for: .seconds(30)), for: early, ttl: .seconds(30)) == nil)
        #expect(lease.currentLease == .none)
        lease.endRelease(.written(nil))
        #expect(lease.beginLockRequest(at: .start, me: "alpha") != nil)
    }

    @Test func `a lease that the store has shortened is over earlier, also without an answer`() throws {
        var lease = LeaderLease()
        let longAsked = lease.beginLockRequest(at: .start, me: "alpha")
        let long = try #require(longAsked)
        _ = lease.record(.held(for: .seconds(60)), for: long, ttl: .seconds(60))
        let shortAsked = lease.beginLockRequest(at: .start + .seconds(10), me: "alpha")
        let short = try #require(shortAsked)
        _ = lease.record(.unknown(.noAnswer), for: short, ttl: .seconds(20))
        #expect(lease.currentLease == .held(until: .start + .seconds(30)))
    }

    @Test func `what the store grants counts, and never more than the others count with`() throws {
        var lease = LeaderLease()
        func ask(_ second: Int, _ answer: LeaderLockResponse) throws {
            let asked = lease.beginLockRequest(at: .start + .seconds(second), me: "alpha")
            _ = lease.record(answer, for: try #require(asked), ttl: .seconds(30))
        }
        try ask(0, .held(for: .seconds(12)))
        #expect(lease.currentLease == .held(until: .start + .seconds(12)))
        try ask(10, .held(for: .seconds(40)))
        #expect(lease.currentLease == .held(until: .start + .seconds(40)))
        try ask(11, .held(for: .seconds(12)))
        // The next session may have been granted no more than the last one.
        try ask(20, .unknown(.noAnswer))
        #expect(lease.currentLease == .held(until: .start + .seconds(23)))
    }

    @Test func `whoever was promised that nobody takes the key can rely on it`() throws {
        var lease = LeaderLease()
        lease.recordFailsafePromise(FailsafePromise(leader: "beta", until: .start + .seconds(30)), at: .start)
        #expect(lease.beginLockRequest(at: .start + .seconds(29), me: "alpha") == nil)
        #expect(lease.failsafePromiseRecipient(at: .start + .seconds(29), me: "alpha") == "beta")
        #expect(lease.beginRace(basedOn: .healthy, at: .start + .seconds(30), me: "alpha") != nil)
        #expect(lease.hasPendingLockRequest && lease.raceSnapshot != nil)
    }

    @Test func `a failsafe promise ends when the leader gives up the lease that it has extended`() {
        func recipient(afterPromising leases: String?..., steppingDown leaseID: String) -> MemberName? {
            var lease = LeaderLease()
            for id in leases {
                lease.recordFailsafePromise(
                    FailsafePromise(leader: "beta", until: .start + .seconds(30), leaseID: id), at: .start)
            }
            lease.recordStepDown(of: "beta", leaseID: leaseID)
            return lease.failsafePromiseRecipient(at: .start, me: "alpha")
        }
        #expect(recipient(afterPromising: "a", "a", steppingDown: "a") == nil)
        #expect(recipient(afterPromising: "b", steppingDown: "a") == "beta")
        #expect(recipient(afterPromising: "b", "a", steppingDown: "a") == "beta")
        #expect(recipient(afterPromising: nil, steppingDown: "a") == "beta")
    }

    @Test func `a cluster that is being created needs no lease, a promotion in maintenance mode none once it was told`()
    {
        var lease = LeaderLease()
        lease.recordJobStart(.bootstrap)
        #expect(lease.jobDeadline == .unlimited)
        lease.recordJobStart(.promote)
        #expect(lease.jobDeadline != .unlimited)
        lease.isPaused = true
        #expect(lease.jobDeadline != .unlimited)
        lease.recordPromotionRequest()
        #expect(lease.jobDeadline == .unlimited)
        lease.recordJobCancellation()
        #expect(lease.jobDeadline != .unlimited)
    }
}
