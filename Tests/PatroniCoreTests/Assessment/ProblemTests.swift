// The catalogue of problems, and its presentation in the headline, `ready` and the notifications.

import Glibc
import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport
import Testing

@Suite("Problems") struct ProblemTests {
    private func codes(_ facts: ClusterFacts) -> [ProblemCode] { Assessment(facts).problems.map(\.code) }

    private func readiness(_ facts: ClusterFacts) -> FailureReadiness.Verdict {
        let reports = facts.responses.filter { $0.value.statusPage != nil }.mapValues { response in
            MemberReport(
                server: response.acceptsWrites
                    ? .primary(LSN(67_109_184)) : .standby(LSN(67_109_184), isStreaming: true))
        }
        let live = LiveCluster(cluster: facts.cluster, settings: facts.settings, wallTime: Scene.noon, reports: reports)
        var readiness = FailureReadiness(live, FailureBudget())
        readiness.apply(Assessment(facts), at: Scene.noon)
        return readiness.verdict
    }

    @Test func `a replica of Patroni 3 streams if its upstream lists it`() {
        var facts = Scene.healthy
        facts.change("pg2") { ($0.patroniVersion, $0.replicationState) = ("3.0.2", nil) }
        facts.set("pg2", "replication_state", .null)
        facts.responses["pg2"]?.whyResponse = nil
        func isStreamingInForecast() -> Bool? {
            let reports = facts.responses.compactMapValues { $0.statusPage.flatMap(MemberReport.init(statusPage:)) }
            return LiveCluster(cluster: facts.cluster, settings: facts.settings, wallTime: Scene.noon, reports: reports)
                .reports["pg2"]?.isStreaming
        }
        #expect(!codes(facts).contains(.notStreaming) && isStreamingInForecast() == true)
        facts.streams("pg3")
        #expect(codes(facts).contains(.notStreaming) && isStreamingInForecast() == false)
    }

    @Test func `an election is not announced while the DCS rejects writes`() {
        var facts = Scene.healthy
        facts.loseLeader()
        #expect(Assessment(facts).problems.first?.advice.contains("Wait for the election") == true)
        for name: MemberName in ["pg2", "pg3"] { facts.why(name, "dcs_write_error", "mvcc: database space exceeded") }
        #expect(Assessment(facts).problems.first?.advice.contains("disarm its alarm") == true)
    }

    @Test func `blocked commits are attributed to the nosync tags`() {
        var facts = Scene.healthy
        facts.synchronous(.on, strict: true)
        facts.writes(.unconfirmedByStandbys, names: "__patroni_strict_sync_replica_placeholder__")
        for name: MemberName in ["pg2", "pg3"] { facts.change(name) { $0.tags.values["nosync"] = true } }
        #expect(Assessment(facts).problems.first?.advice.contains("nosync") == true)
    }

    @Test func `a stopped replica whose agent has never reached the DCS is reported as such`() {
        var facts = Scene.healthy
        facts.state("pg3", .stopped)
        #expect(codes(facts) == [.replicaDown])
        facts.set("pg3", "dcs_last_seen", 0)
        #expect(codes(facts) == [.memberWithoutDCS])
    }

    @Test func `a headline about rejected clients is a warning`() {
        var facts = Scene.healthy
        facts.why(
            "pg1", "problems", [["code": "clients-rejected", "evidence": "A login has failed.", "member": "pg1"]])
        let headline = Assessment(facts).headline
        #expect(headline.message.hasPrefix("Some clients are rejected") && headline.level == .warning)
    }

    @Test func `the manual lists the catalogue`() {
        let path = "\(#filePath)".components(before: "/Tests/") + "/docs/problems.md"
        let page = HeadlineTests.read(path)
        let rows = ProblemCode.allCases.map { code in
            let entry = code.entry
            return
                "| `\(code.rawValue)` | \(entry.severity.rawValue) | \(entry.meaning) | [\(entry.manual)](\(entry.manual)) |"
        }
        let expected =
            page.components(before: "| Code |") + "| Code | Severity | Meaning | See |\n|---|---|---|---|\n"
            + rows.map { $0 + "\n" }.joined()
        if getenv("UPDATE_DOCS") != nil { try? HeadlineTests.write(expected, to: path) }
        #expect(HeadlineTests.read(path) == expected, "run make docs")
    }

    @Test func `a headline is good exactly if no problem is a risk`() {
        for scene in Scene.all.flatMap(\.scenes) {
            let assessment = Assessment(scene.facts)
            let hasRisk = assessment.problems.contains { $0.severity != .info }
            #expect((assessment.headline.level != .good) == hasRisk, "\(scene.name)")
            #expect(!assessment.headline.advice.hasPrefix("No action") || assessment.problems.isEmpty, "\(scene.name)")
        }
    }

    @Test func `one problem does not hide another`() {
        var facts = Scene.healthy
        facts.settings.isPaused = true
        facts.state("pg3", .stopped)
        facts.why("pg2", "problems", [["code": "from-a-newer-release", "evidence": "It is odd.", "member": "pg2"]])
        #expect(codes(facts) == [.maintenanceMode, .replicaDown, .other])
        #expect(Assessment(facts).headline.details.count == 2)
    }

    @Test func `a member without checks prevents the reassurance`() {
        var facts = Scene.healthy
        #expect(Assessment(facts).headline.advice.hasPrefix("No action needed"))
        facts.responses["pg2"]?.whyResponse = nil
        #expect(!Assessment(facts).headline.advice.hasPrefix("No action needed"))
    }

    @Test func `a failure counts before the member key shows it`() {
        var facts = Scene.healthy
        facts.set("pg2", "replication_state", .null)
        #expect(codes(facts) == [.notStreaming])
    }

    @Test func `a slow write probe does not make the members' DCS contact appear old`() {
        var facts = Scene.healthy
        for name in facts.responses.keys { facts.responses[name]?.receivedAt = Scene.noon }
        facts.observedAt = Scene.noon + .seconds(30)
        #expect(codes(facts).isEmpty)
    }

    @Test func `a DCS that rejects writes and a delayed candidate are problems`() {
        var facts = Scene.healthy
        facts.why("pg1", "dcs_write_error", "mvcc: database space exceeded")
        facts.why("pg3", "apply_delay", "1h")
        #expect(codes(facts) == [.dcsWriteFails, .delayedCandidate])
        #expect(readiness(facts) == .notReady)
    }

    @Test func `the advice to wait expires, and PostgreSQL's error replaces it`() {
        var facts = Scene.healthy
        facts.state("pg3", .starting)
        facts.why("pg3", "server_error", "an unknown error")
        facts.why("pg3", "state_since", .string((Scene.noon - .seconds(5)).iso8601()))
        #expect(Assessment(facts).problems.first?.advice == "Wait a few seconds.")
        facts.why("pg3", "state_since", .string((Scene.noon - .seconds(180)).iso8601()))
        #expect(Assessment(facts).problems.first?.advice.hasSuffix("an unknown error.") == true)
    }

    @Test func `a member that is being rewound is not reported as down`() {
        var facts = Scene.healthy
        facts.state("pg3", .stopped)
        facts.why("pg3", "rejoining", "rewind")
        #expect(codes(facts) == [.replicaStarting])
    }

    @Test func `no restart is advised for a limit that the remote primary requires`() {
        var facts = Scene.healthy
        facts.settings.standbyCluster = StandbyClusterSource(["host": "remote"])
        facts.set("pg1", "replication_state", "streaming")
        facts.change("pg2") { ($0.pendingRestart, $0.pendingRestartReason) = (true, ["max_connections": [:]]) }
        #expect(codes(facts) == [.pendingRestart])
        facts.why("pg2", "limits_of_upstream", ["max_connections": "60"])
        #expect(codes(facts) == [.limitBelowUpstream])
    }

    @Test func `a cluster is not ready with a stopped or missing member`() {
        var (stopped, missing, silent) = (Scene.healthy, Scene.healthy, Scene.healthy)
        stopped.state("pg3", .stopped)
        missing.cluster.status.retainedSlots = ["pg4"]
        silent.silence("pg3")
        #expect([Scene.healthy, stopped, missing].map(readiness) == [.ready, .notReady, .notReady])
        #expect(readiness(silent) != .ready)
    }
}
