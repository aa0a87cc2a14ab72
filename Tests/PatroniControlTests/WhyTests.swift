// What `patronictl why` makes of the members' answers.

import Testing

@testable import PatroniClusterModel
@testable import PatroniControl
@testable import PatroniDiagnostics
@testable import PatroniSupport

@Suite("why") struct WhyTests {
    private let noon = WallTime(secondsSince1970: 1_795_262_400)

    private func story(_ member: MemberName, _ before: SteadyState?, _ after: SteadyState?, _ seconds: Int) -> JSON {
        let at = noon + .seconds(seconds)
        let line = TransitionReport.Line(
            at: at, text: "a line of \(member)", took: .milliseconds(3), rule: "a/b", ruleExplanation: "Why.")
        return .object(
            TransitionReport(
                member: member, stateBefore: before, stateAfter: after, began: at, ended: at + .milliseconds(20),
                lines: [line]
            )
            .json)
    }

    private func page(_ change: JSON, _ leaderChange: JSON? = nil, nobody: JSON = .null) -> WhyReport.Response.Kind {
        .jsonBody([
            "recent": [], "last_change": change, "last_leader_change": leaderChange ?? change, "nobody_leads": nobody,
        ])
    }

    private func report(_ answers: [WhyReport.Response], leader: MemberName? = "beta", one: Bool = false) -> WhyReport {
        WhyReport(scope: "batman", leader: leader, isAboutOneMember: one, responses: answers)
    }

    @Test func `the member that took over tells, the others are named`() {
        let report = report([
            .init(member: "alpha", kind: .unreachable("connection refused")),
            .init(member: "beta", kind: page(story("beta", .following("alpha"), .leading, 7))),
            .init(member: "delta", kind: .endpointNotSupported),
            .init(member: "gamma", kind: page(story("gamma", .following("alpha"), .following("beta"), 8))),
        ])
        #expect(
            report.text(zone: { _ in 0 }) == """
                beta replaced alpha as the leader (2026-11-21, took 20 ms)
                  12:00:07.000  a line of beta (3.0 ms)
                                rule a/b: Why.

                12:00:08.020  gamma is now following beta instead of alpha

                could not query member "alpha": connection refused
                member "delta" does not record its state changes: it runs Patroni or an older version of patroni-swift

                """)
        #expect(report.json["last_leader_change"]?["member"] == "beta")
        #expect(report.json["members"]?.array?.count == 4)
    }

    @Test func `a failover that the former leader has caused starts with that leader's steps`() {
        func text(formerLeaderBegins seconds: Int) -> String {
            let at = noon + .seconds(seconds)
            let former = TransitionReport(
                member: "alpha", stateBefore: .leading, stateAfter: .following("beta"), began: at,
                ended: noon + .seconds(20), lines: [.init(at: at, text: "PostgreSQL is not responding")])
            return report([
                .init(member: "alpha", kind: page(.object(former.json))),
                .init(member: "beta", kind: page(story("beta", .following("alpha"), .leading, 7))),
            ]).text(zone: { _ in 0 })
        }
        #expect(
            text(formerLeaderBegins: 1).hasPrefix(
                """
                beta replaced alpha as the leader (2026-11-21, took 6.02 s)
                  12:00:01.000  on alpha: PostgreSQL is not responding
                """))
        #expect(!text(formerLeaderBegins: 10).contains("on alpha"))
    }

    @Test func `what stands against a sealed failover is told`() {
        let page: JSON = [
            "recent": [], "last_leader_change": story("beta", .following("alpha"), .leading, 7),
            "sealed_failover": ["possible": false, "obstacle": "it rains"],
        ]
        let text = report([.init(member: "beta", kind: .jsonBody(page))]).text(zone: { _ in 0 })
        #expect(
            text.hasSuffix(
                "\nSealed failover (fast failover before the leader lock expires) is not possible: it rains.\n"))
    }

    @Test func `when the leader can't be asked, who follows it tells`() {
        let report = report(
            [
                .init(member: "alpha", kind: page(story("alpha", nil, .leading, 1))),
                .init(member: "beta", kind: page(story("beta", .following("alpha"), .following("gamma"), 5))),
                .init(member: "gamma", kind: .unreachable("no answer")),
            ], leader: "gamma")
        #expect(report.text(zone: { _ in 0 }).hasPrefix("beta is now following gamma instead of alpha"))
    }

    @Test func `the start of a replica is not a leader change`() {
        let report = report([.init(member: "gamma", kind: page(story("gamma", nil, .following("beta"), 5)))])
        #expect(report.json["last_leader_change"] == .null)
    }

    @Test func `the JSON report has the operation in progress`() {
        var report = report([])
        #expect(report.json["operation"] == .null)
        report.operation = ClusterOperation(.rollingRestart, id: "1", driver: "patronictl", progress: "pg2")
        #expect(report.json["operation"] == ["kind": "rolling_restart", "progress": "pg2"])
    }

    @Test func `an earlier leader's story is not told as the present one's`() {
        let old = WhyReport.Response(member: "alpha", kind: page(story("alpha", .following("beta"), .leading, 90)))
        let unknown = report([old, .init(member: "beta", kind: .unreachable("no answer"))]).text(zone: { _ in 0 })
        #expect(unknown.hasPrefix("No reachable member has a record of how beta became the leader.\n"))
        // By alpha's clock, which is ahead, its own takeover was the later one.
        let known = report([old, .init(member: "beta", kind: page(story("beta", .following("alpha"), .leading, 7)))])
        #expect(known.text(zone: { _ in 0 }).hasPrefix("beta replaced alpha as the leader"))
    }

    @Test func `while nobody leads, every member's own view is shown`() {
        let election: JSON = [
            "members": [["name": "alpha", "text": "alpha does not answer"], ["name": "beta", "text": "beta waits"]]
        ]
        let report = report([.init(member: "beta", kind: page(.null, nobody: election))], leader: nil)
        let text = report.text(zone: { _ in 0 })
        #expect(
            text.hasPrefix(
                "Cluster batman has no leader.\n  as reported by beta:\n    alpha does not answer\n    beta waits\n"))
        #expect(text.contains("No reachable member has a record of a leader change."))
    }

    @Test func `one member tells its last change, and the last change of leader`() {
        let restart = story("beta", .leading, .leading, 50)
        let report = report(
            [.init(member: "beta", kind: page(restart, story("beta", .following("alpha"), .leading, 7)))], one: true)
        let text = report.text(zone: { _ in 0 })
        #expect(text.hasPrefix("beta is the leader again"))
        #expect(text.contains("\n\nbeta replaced alpha as the leader"))
        #expect(report.json["last_change"] == restart)
    }

    @Test func `an earlier rejoin without loss is dated, and is omitted while there is no leader`() {
        let lost: JSON = [
            "at": .string((noon + .seconds(9)).iso8601()), "transactions": 0, "text": "nothing was lost",
        ]
        let body: JSON = [
            "recent": [], "last_leader_change": story("alpha", .leading, .following("beta"), 7), "lost": lost,
        ]
        let answers = [WhyReport.Response(member: "alpha", kind: .jsonBody(body))]
        #expect(report(answers).text(zone: { _ in 0 }).hasSuffix("\n12:00:09.000  nothing was lost\n"))
        let outage = report(answers, leader: nil).text(zone: { _ in 0 })
        #expect(outage.contains("Last leader change before the current outage:\nalpha was demoted"))
        #expect(!outage.contains("nothing was lost"))
    }
}
