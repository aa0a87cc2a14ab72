// May any one member be lost? Yes, no, and "nobody can tell" are three answers.

import Testing

@testable import PatroniAssessment
@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniSupport

@Suite("Ready") struct ReadinessTests {
    private func verdict(_ live: LiveCluster, _ seconds: Int? = nil, _ bytes: Int64? = nil) -> FailureReadiness.Verdict
    {
        FailureReadiness(
            live,
            FailureBudget(maximumDowntime: seconds.map { .seconds($0) }, maximumDataLoss: bytes.map { ByteCount($0) })
        )
        .verdict
    }

    @Test func `a healthy cluster is ready by its own settings`() {
        #expect(verdict(.healthy) == .ready)
        #expect(verdict(.synchronous(.quorum, ["beta", "gamma"]), 10, 0) == .ready)
    }

    @Test func `what is allowed decides`() {
        #expect(verdict(.healthy, 60) == .ready)
        let slow = FailureReadiness(.healthy, FailureBudget(maximumDowntime: .seconds(30)))
        #expect(slow.verdict == .notReady)
        #expect(slow.findings.filter { $0.verdict == .notReady }.map(\.name) == ["alpha"])
        #expect(verdict(.healthy, nil, 0) == .notReady)
        #expect(verdict(.healthy, nil, 2_000_000) == .ready)
    }

    @Test func `nobody to take over, maintenance mode and a missing leader are no`() {
        let unable = LiveCluster.healthy.tagged("beta", "nofailover").tagged("gamma", "nofailover")
        #expect(verdict(unable) == .notReady)
        #expect(verdict(LiveCluster.healthy.settings { $0.isPaused = true }) == .notReady)
        #expect(verdict(LiveCluster.healthy.with { $0.cluster.leader = nil }) == .notReady)
    }

    @Test func `a missing synchronous standby is reported as possibly temporary`() {
        let readiness = FailureReadiness(.synchronous(.on, []), FailureBudget())
        #expect(readiness.verdict == .notReady)
        #expect(readiness.findings.flatMap(\.problems).map(\.cause).contains(.noSynchronousStandby))
    }

    @Test func `an unusable slot on a member prevents readiness`() throws {
        let page: JSON = [
            "state": "running", "role": "replica", "xlog": ["received_location": 1, "replayed_location": 1],
            "slot_problems": ["feed": "needs WAL"],
        ]
        let problems = try #require(MemberReport(statusPage: page)).slotProblems
        let readiness = FailureReadiness(
            LiveCluster.healthy.with { $0.reports["beta"]?.slotProblems = problems }, FailureBudget())
        #expect(readiness.verdict == .notReady)
        #expect(readiness.unusableSlots.map(\.cause) == [.unusableSlot])
        #expect(readiness.lines.contains("  replication slot \"feed\" on beta needs WAL"))
        #expect(readiness.json["slots"]?.array?.count == 1)
    }

    @Test func `unknown is not no`() {
        #expect(verdict(LiveCluster.healthy.silent("gamma")) == .ready, "beta is enough")
        #expect(verdict(LiveCluster.healthy.silent("beta").silent("gamma")) == .unknown)
        #expect(verdict(LiveCluster.healthy.silent("alpha")) == .unknown)
        let alone = LiveCluster.healthy.tagged("beta", "nofailover").tagged("gamma", "nofailover").silent("gamma")
        #expect(verdict(alone) == .notReady, "dead or alive, gamma can't lead")
    }

    @Test func `the answer names the member, the price and what to do`() {
        let lines = FailureReadiness(.healthy, FailureBudget(maximumDowntime: .seconds(20))).lines
        #expect(lines.first == "Not ready.")
        #expect(lines.contains { $0.hasPrefix("  If alpha failed, write downtime would be up to ") })
        #expect(lines.contains { $0.contains("synchronous_mode") })
    }
}
