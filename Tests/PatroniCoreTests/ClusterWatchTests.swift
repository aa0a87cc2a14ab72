// What is worth telling a human, once, and by whom.

import Testing

@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniSupport

@Suite("Notices") struct ClusterWatchTests {
    private static let patience = ClusterEventMonitor.reportDelay(ClusterSettings())

    private static func cluster(_ change: (inout Cluster) -> Void = { _ in }) -> Cluster {
        var cluster = Cluster.healthy
        for name: MemberName in ["beta", "gamma"] { cluster.change(name) { $0.replicationState = "streaming" } }
        change(&cluster)
        return cluster
    }

    /// What is told of each cluster, which lasts for a while, with the events' names.
    private func told(_ clusters: [Cluster], _ settings: ClusterSettings = ClusterSettings()) -> [String] {
        var (watch, now) = (ClusterEventMonitor(), Moment.start)
        var found: [String] = []
        for cluster in clusters {
            for _ in 0..<5 {
                found += watch.check(cluster, settings, at: now).map { "\($0.event.rawValue) \($0.member)" }
                now = now + Self.patience / 3
            }
        }
        return found
    }

    private let led = { (cluster: inout Cluster) in
        cluster.leader = Leader(name: "beta")
        cluster.change("alpha") { ($0.role, $0.replicationState) = (.replica, "streaming") }
        cluster.change("beta") { ($0.role, $0.replicationState) = (.primary, nil) }
    }

    @Test func `all is well, and nobody is told`() { #expect(told([Self.cluster()]).isEmpty) }

    @Test func `a change of leader is told once`() {
        #expect(told([Self.cluster(), Self.cluster(led)]) == ["leader_changed beta"])
        #expect(told([Self.cluster(), Self.cluster { $0.leader = nil }, Self.cluster(led)]) == ["leader_changed beta"])
    }

    @Test func `a member that can't follow is told once, and when it follows again`() {
        let broken = Self.cluster { $0.change("gamma") { $0.replicationState = nil } }
        #expect(
            told([Self.cluster(), broken, broken, Self.cluster()])
                == ["member_cannot_follow gamma", "member_follows_again gamma"])
        let gone = Self.cluster { $0.members.removeAll { $0.name == "gamma" } }
        #expect(told([Self.cluster(), gone, gone]) == ["member_cannot_follow gamma"])
        let copying = Self.cluster { $0.change("gamma") { $0.state = .creatingReplica } }
        #expect(told([Self.cluster(), copying]).isEmpty, "that may take hours")
    }

    @Test func `what passes quickly is not told`() {
        var watch = ClusterEventMonitor()
        _ = watch.check(Self.cluster(), ClusterSettings(), at: .start)
        let broken = Self.cluster { $0.change("gamma") { $0.state = .stopped } }
        #expect(watch.check(broken, ClusterSettings(), at: .start + .seconds(1)).isEmpty)
        #expect(watch.check(Self.cluster(), ClusterSettings(), at: .start + Self.patience * 2).isEmpty)
    }

    @Test func `a leader that nobody could replace`() {
        let tagged = Self.cluster { cluster in
            for name: MemberName in ["beta", "gamma"] {
                cluster.change(name) { $0.tags.values["nofailover"] = true }
            }
        }
        #expect(
            told([Self.cluster(), tagged, tagged, Self.cluster()])
                == ["redundancy_lost alpha", "redundancy_restored alpha"])
        #expect(told([Self.cluster { $0.members.removeAll { $0.name != "alpha" } }]).isEmpty, "it was always alone")
    }

    /// What is told of each outcome at the leader, which lasts for a while.
    private func told(of outcomes: [WriteReport.Outcome], _ settings: ClusterSettings = ClusterSettings()) -> [String] {
        var (watch, now) = (ClusterEventMonitor(), Moment.start)
        var found: [String] = []
        for outcome in outcomes {
            for _ in 0..<5 {
                found += watch.check(WriteReport(outcome, at: .noon), of: "alpha", settings, at: now).map(\.text)
                now = now + Self.patience / 3
            }
        }
        return found
    }

    @Test func `writes that don't get through are told once, and when they do again`() {
        let blocked = "writes on alpha are blocked: no synchronous standby is confirming commits"
        #expect(told(of: [.written]).isEmpty)
        #expect(
            told(of: [.written, .unconfirmedByStandbys, .unconfirmedByStandbys, .written])
                == [blocked, "writes on alpha have resumed"])
        #expect(
            told(of: [.unconfirmedByStandbys, .loginRefused("no password"), .written]).count == 2,
            "not knowing changes nothing")
        #expect(
            told(of: [.readOnly("default_transaction_read_only")])
                == ["writes on alpha are blocked: default_transaction_read_only is on"])
        var paused = ClusterSettings()
        paused.isPaused = true
        #expect(told(of: [.unconfirmedByStandbys], paused).isEmpty)
    }

    @Test func `writes that are blocked for a moment are not told, nor what a former leader saw`() {
        let settings = ClusterSettings()
        var watch = ClusterEventMonitor()
        func look(_ outcome: WriteReport.Outcome, _ at: Moment) -> [OperatorNotification.Event] {
            watch.check(WriteReport(outcome, at: .noon), of: "alpha", settings, at: at).map(\.event)
        }
        _ = watch.check(Self.cluster(), settings, at: .start)
        #expect(look(.unconfirmedByStandbys, .start).isEmpty)
        #expect(look(.written, .start + Self.patience).isEmpty)
        #expect(look(.timedOut(""), .start + Self.patience).isEmpty)
        #expect(look(.timedOut(""), .start + Self.patience * 2) == [.writesBlocked])
        _ = watch.check(Self.cluster(led), settings, at: .start + Self.patience * 3)
        _ = watch.check(Self.cluster(), settings, at: .start + Self.patience * 4)
        #expect(look(.written, .start + Self.patience * 5).isEmpty)
    }

    @Test func `in maintenance mode an operator is there already`() {
        var settings = ClusterSettings()
        settings.isPaused = true
        #expect(told([Self.cluster { $0.change("gamma") { $0.state = .stopped } }], settings).isEmpty)
    }

    @Test func `chat programs read the text, others the rest`() {
        let notice = OperatorNotification(.leaderChanged, "beta", "beta leads after alpha")
        let json = notice.json(scope: "batman", from: "beta", at: .noon)
        #expect(json["text"] == "batman: beta leads after alpha")
        #expect(json["event"] == "leader_changed")
    }
}
