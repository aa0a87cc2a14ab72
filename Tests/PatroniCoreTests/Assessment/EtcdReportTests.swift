// How the cluster's own etcd stands in the headline, beside PostgreSQL.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport
import Testing

@Suite("etcd in the headline") struct EtcdReportTests {
    private func facts(_ reports: [MemberName: EtcdReport]) -> ClusterFacts {
        var facts = Scene.healthy
        for (name, report) in reports {
            facts.responses[name]?.whyResponse = ["recent": [], "problems": [], "etcd": report.json]
        }
        return facts
    }

    private let well = EtcdReport(at: Scene.noon, summary: "etcd is well.")

    @Test func `a sound etcd is named, and asks for nothing`() {
        let headline = Assessment(facts(["pg1": well, "pg2": well])).headline
        #expect(headline.level == .good && headline.details == ["etcd is well."])
    }

    @Test func `a trouble is told once, and takes the place of nothing to do`() {
        let problem = ClusterProblem(.etcd, message: "A voter is away.", advice: "")
        let ill = EtcdReport(at: Scene.noon + .seconds(1), summary: "2 of 3.", problems: [problem])
        let headline = Assessment(facts(["pg1": well, "pg2": ill, "pg3": ill])).headline
        #expect(headline.level == .warning && headline.advice == "A voter is away." && headline.details == ["2 of 3."])
    }

    @Test func `an old report only says that it is old`() {
        #expect(well.replacedByWarningIfStale(from: "pg1", at: Scene.noon + .seconds(60)) == well)
        let headline = Assessment(
            facts(["pg1": well.replacedByWarningIfStale(from: "pg1", at: Scene.noon + .seconds(600))])
        ).headline
        #expect(
            headline.advice.hasPrefix("The etcd status on pg1 has not been updated for 10 min")
                && headline.details.isEmpty)
    }

    @Test func `a machine that has left is not missed`() {
        var report = well
        report.departedNodes = ["PG-4"]
        var facts = facts(["pg1": report])
        facts.absentSince = ["PG-4": Scene.noon, "pg5": Scene.noon]
        #expect(Assessment(facts).members.map(\.name) == ["pg1", "pg2", "pg3", "pg5"])
    }
}
