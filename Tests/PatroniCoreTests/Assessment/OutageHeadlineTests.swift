// The causes that the headline lists for a cluster without a leader.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport
import Testing

@Suite("Headline without a leader") struct OutageHeadlineTests {
    /// The leader pg1 is down, pg2 is asynchronous, and the synchronous standby pg3 is not responding.
    private var outage: ClusterFacts {
        var facts = Scene.healthy
        facts.synchronous(.on, "pg3")
        facts.loseLeader()
        facts.silence("pg3")
        facts.obstacles([
            ("pg1", "unreachable", "is not responding"), ("pg2", "not_synchronous", "is not a synchronous standby"),
        ])
        return facts
    }

    @Test func `a synchronous standby without a member key is listed first`() {
        var facts = outage
        facts.cluster.members.removeAll { $0.name == "pg3" }
        facts.responses["pg3"] = nil
        let standby = """
            The synchronous standby pg3 is missing from the DCS. Start patroni on pg3 to restore the cluster without \
            data loss.
            """
        let details = Assessment(facts).headline.details
        #expect(details == [standby, "pg1 is not responding", "pg2 is not a synchronous standby"])
    }

    @Test func `one standby of a quorum is not said to prevent data loss`() throws {
        var facts = outage
        facts.cluster.sync.quorum = 1
        let first = try #require(Assessment(facts).headline.details.first)
        #expect(first.hasPrefix("The synchronous standby pg3 is not responding."))
        #expect(first.hasSuffix("might have commits that the other members lack."))
    }

    @Test func `a full volume is reported`() {
        var facts = outage
        facts.why("pg2", "full_volume", "/wal")
        let details = Assessment(facts).headline.details
        #expect(details.contains { $0.hasPrefix("The volume that contains \"/wal\" on pg2 is full. Free up space") })
    }

    @Test func `an etcd problem is listed once and is not offered as a remedy`() {
        var facts = outage
        let problems = ["Down (a; b).", "Down (b; a)."].map {
            ClusterProblem(.etcd, about: "member pg3", message: $0, advice: "")
        }
        let report = EtcdReport(at: Scene.noon, summary: "2 of 3.", problems: problems)
        facts.why("pg2", "etcd", report.json)
        let details = Assessment(facts).headline.details
        #expect(details.last == "Separate problem: Down (a; b).")
        #expect(details.count == 4)
    }
}
