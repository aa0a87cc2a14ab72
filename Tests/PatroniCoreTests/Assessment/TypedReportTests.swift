// Typed values between members: new readers do not depend on the wording, and old and new members understand each other.

import Testing

@testable import PatroniAssessment
@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniHA
@testable import PatroniSupport

/// A legacy response is the current one without its typed keys. Reading it correctly proves both directions: this version
/// understands older members, and it still sends the phrases that older members search for.
@Suite("Typed reports") struct TypedReportTests {
    private func changing(_ object: JSONObject, _ changes: [String: JSON?]) -> JSON {
        var copy = object
        for (key, value) in changes { copy[key] = value }
        return .object(copy)
    }

    static let troubles: [(Reason, String?, Bool)] = [
        (.notStreaming(leader: "pg1", .recoverable("no route")), "no route", false),
        (
            .standbyLeadingNotStreaming(.walRemoved("gone")),
            "gone; the replica must be reinitialized (patronictl reinit)", true
        ),
        (.needsReinit("diverged"), nil, true),
        (.startFailed("no space"), nil, false),
    ]

    @Test(arguments: troubles) func `a trouble`(_ reason: Reason, _ obstacle: String?, _ needsReinit: Bool) {
        var page = JSONObject()
        ReportedMemberProblem(reason, of: "pg2").add(to: &page)
        let expected = ReportedMemberProblem(
            reason.logLine(for: "pg2"), reasonNotStreaming: obstacle, needsReinit: needsReinit)
        #expect(ReportedMemberProblem(page: .object(page)) == expected)
        #expect(ReportedMemberProblem(page: changing(page, ["trouble_details": .none])) == expected)
        #expect(
            ReportedMemberProblem(page: changing(page, ["trouble": "reworded"]))
                == ReportedMemberProblem("reworded", reasonNotStreaming: obstacle, needsReinit: needsReinit))
    }

    @Test func `the advice follows the typed value instead of the text`() {
        var facts = Scene.healthy
        facts.state("pg3", .stopped)
        facts.why("pg3", "trouble", "reworded")
        facts.why("pg3", "trouble_details", ["needs_reinit": true])
        #expect(Assessment(facts).headline.advice.contains("(patronictl reinit shop pg3)"))
        facts.why("pg3", "trouble", "a quotation of (patronictl reinit)")
        facts.why("pg3", "trouble_details", ["needs_reinit": false])
        #expect(!Assessment(facts).headline.advice.contains("(patronictl reinit shop pg3)"))
    }

    @Test(arguments: [
        (WriteReport.RefusalCause.connectionLimit, "all connections are taken (max_connections is 100)"),
        (.diskFull, "no table can grow: No space left on device"), (.serverError, "the database system is starting up"),
    ])
    func `a refused write`(_ cause: WriteReport.RefusalCause, _ text: String) {
        var report = WriteReport(.connectionRefused(text), at: .noon)
        report.refusalCause = cause
        #expect(WriteReport(json: changing(report.json, ["cause": .none])) == report)
        #expect(WriteReport(json: changing(report.json, ["says": "reworded"]))?.refusalCause == cause)
        #expect(WriteReport(json: changing(report.json, ["cause": "future"]))?.refusalCause == .serverError)
    }

    @Test(arguments: [
        (Job.start(.primary), FailedJobKind.start), (.start(.standbyLeader), .start),
        (.restart(startTimeout: nil), .start),
        (.follow(.remote, restart: true), .start), (.promote, .promote), (.bootstrapStandbyLeader, .other),
    ])
    func `a failed job`(_ job: Job, _ kind: FailedJobKind) {
        #expect(FailedJobKind(lastFailure: ["task": "reworded", "kind": .string(FailedJobKind(job).rawValue)]) == kind)
        #expect(FailedJobKind(lastFailure: ["task": .string(job.name)]) == kind)
    }

    @Test func `the steps of a story`() {
        var requested = Observation.standby
        if case .cluster(var cluster) = requested.dcs {
            cluster.failover = FailoverRequest(leader: "alpha", candidate: "beta")
            requested.dcs = .cluster(cluster)
        }
        let lines =
            FlightEntry(at: .noon, member: "beta", event: .jobRequested(.promote)).reportLines(after: nil)
            + [requested, .standby.unlocked].flatMap { CycleRecord.of($0).reportLines(after: nil) }
        #expect(lines.count { $0.kind == .operatorRequest } == 2)
        #expect(lines.flatMap(\.unreachableMembers) == ["alpha"])
        for line in lines {
            for changes: [String: JSON?] in [["kind": .none, "unreachable": .none], ["text": "reworded"]] {
                let read = TransitionReport.Line(json: changing(line.json, changes))
                #expect(read?.kind == line.kind && read?.unreachableMembers == line.unreachableMembers, "\(line.text)")
            }
        }
    }
}
