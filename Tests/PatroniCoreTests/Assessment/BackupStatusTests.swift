// The effect of the members' backup reports on the status summary.

import PatroniClusterModel
import PatroniSupport
import Testing

@testable import PatroniAssessment
@testable import PatroniDiagnostics

@Suite("Backup status") struct BackupStatusTests {
    private func headline(_ reports: [MemberName: BackupReport]) -> Headline {
        var facts = Scene.healthy
        facts.cluster.configuration = StoredConfiguration(
            values: ["backup": ["repository": "/backup"]], version: KeyVersion("1"))
        for (name, report) in reports {
            facts.responses[name]?.whyResponse = ["recent": [], "problems": [], "backup": report.json]
        }
        return Assessment(facts).headline
    }

    @Test func `a problem or a member without a report makes a healthy cluster a warning`() {
        var (leader, replica) = (BackupReport(), BackupReport())
        leader.summary = "The latest backup is 3 h old."
        let healthy = headline(["pg1": leader, "pg2": replica, "pg3": replica])
        #expect(healthy.level == .good && healthy.details.last == leader.summary)
        #expect(headline(["pg1": leader, "pg2": replica]).advice.hasPrefix("pg3 ignores the backup settings"))
        replica.problems = [ClusterProblem(.backup, message: "The repository is unreachable.", advice: "")]
        let failing = headline(["pg1": leader, "pg2": replica, "pg3": BackupReport()])
        #expect(failing.level == .warning && failing.advice == replica.problems.first?.text)
    }
}
