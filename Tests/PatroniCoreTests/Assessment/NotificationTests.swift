// The notifications that result from a sequence of cluster states.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport
import Testing

@Suite("Notifications") struct NotificationTests {
    private typealias Change = (inout ClusterFacts) -> Void

    private let healthy: Change = { _ in }
    private let stopped: Change = { $0.state("pg3", .stopped) }
    private let blocked: Change = { $0.writes(.unconfirmedByStandbys) }
    private let ledByPG2: Change = {
        $0.cluster.leader = Leader(name: "pg2")
        ($0.responses["pg1"], $0.responses["pg2"]) = ($0.responses["pg2"], $0.responses["pg1"])
        $0.change("pg1") { ($0.role, $0.replicationState) = (.replica, "streaming") }
        $0.change("pg2") { ($0.role, $0.replicationState) = (.primary, nil) }
    }

    /// Each state is checked `checks` times, 20 s apart.
    private func events(_ states: Change..., on member: MemberName = "pg1", checks: Int = 5) -> [String] {
        var (monitor, now, found) = (ProblemEventMonitor(), Moment(nanoseconds: 0), [String]())
        for change in states {
            var facts = Scene.healthy
            change(&facts)
            for _ in 0..<checks {
                found += monitor.check(Assessment(facts), as: member, at: now).map {
                    "\($0.event.rawValue) \($0.member)"
                }
                now = now + .seconds(20)
            }
        }
        return found
    }

    @Test func `a healthy cluster, a short problem and maintenance mode cause no notification`() {
        #expect(events(healthy).isEmpty)
        #expect(events(stopped, healthy, stopped, blocked, healthy, checks: 3).isEmpty)
        #expect(
            events({
                stopped(&$0)
                $0.settings.isPaused = true
            }).isEmpty)
    }

    @Test func `a replica that does not replicate is reported once, whatever the cause`() {
        let expected = ["member_cannot_follow pg3", "member_follows_again pg3"]
        let disconnected: Change = { $0.state("pg3", .running) }
        let lagging: Change = {
            $0.state("pg3", .running)
            $0.change("pg3") { $0.position = LSN(1) }
        }
        let missing: Change = {
            $0.cluster.members.removeLast()
            $0.silence("pg3")
            $0.absentSince["pg3"] = Scene.noon
        }
        for change in [stopped, disconnected, lagging, missing] { #expect(events(change, healthy) == expected) }
        #expect(events(disconnected, lagging, stopped, missing, healthy) == expected)
    }

    @Test func `a replica does not follow again while it is being rebuilt`() {
        #expect(events(stopped, { $0.state("pg3", .creatingReplica) }) == ["member_cannot_follow pg3", "problem pg3"])
    }

    @Test func `lost redundancy is reported, also while writes are blocked`() {
        let tagged: Change = {
            for name: MemberName in ["pg2", "pg3"] { $0.change(name) { $0.tags.values["nofailover"] = true } }
        }
        #expect(events(tagged, healthy) == ["redundancy_lost pg1", "redundancy_restored pg1"])
        #expect(
            events({
                tagged(&$0)
                blocked(&$0)
            }) == ["writes_blocked pg1", "redundancy_lost pg1"])
        #expect(events({ $0.cluster.members.removeLast(2) }).isEmpty)
    }

    @Test func `writes are reported to work again only if that is known`() {
        let readOnly: Change = { $0.writes(.readOnly("default_transaction_read_only")) }
        #expect(events(blocked, readOnly, healthy) == ["writes_blocked pg1", "writes_work_again pg1"])
        #expect(events(blocked, { $0.writes(.loginRefused("no password")) }) == ["writes_blocked pg1", "problem pg1"])
    }

    @Test func `any other problem has a general event`() {
        let problem = ClusterProblem(.diskFilling, on: "pg2", message: "Evidence.", advice: "Remedy.")
        #expect(
            events({ $0.why("pg2", "problems", [problem.json]) }, healthy) == ["problem pg2", "problem_resolved pg2"])
    }

    @Test func `a new leader reports only the end of a replica's problem that its predecessor has reported`() {
        let both: Change = {
            ledByPG2(&$0)
            stopped(&$0)
        }
        #expect(events(stopped, both, ledByPG2, on: "pg2") == ["member_follows_again pg3"])
        #expect(events(blocked, ledByPG2, healthy) == ["writes_blocked pg1"])
    }

    @Test func `the JSON body has a text for chat services`() {
        let notification = OperatorNotification(.leaderChanged, "beta", "the leader changed from alpha to beta")
        let json = notification.json(scope: "shop", from: "beta", at: Scene.noon)
        #expect(json["text"] == "shop: the leader changed from alpha to beta")
        #expect(json["event"] == "leader_changed")
    }
}
