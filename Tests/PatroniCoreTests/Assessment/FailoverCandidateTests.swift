// The candidates that the assessment names are those that the election would promote.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport
import Testing

@Suite struct FailoverCandidateTests {
    private func candidates(_ facts: ClusterFacts) -> [MemberName] { Assessment(facts).failoverCandidates.map(\.name) }

    @Test func `a replica without its required watchdog is no candidate`() {
        var facts = Scene.healthy
        facts.set("pg2", "watchdog_failed", true)
        #expect(candidates(facts) == ["pg3"])
        #expect(Assessment(facts).problems.map(\.code) == [.watchdogUnusable])
        facts.set("pg3", "watchdog_failed", true)
        #expect(Assessment(facts).problems.first?.code == .noFailoverCandidate)
    }

    @Test func `no promotion is promised without a quorum`() {
        var facts = Scene.healthy
        facts.synchronous(.quorum, "pg2", "pg3")
        facts.cluster.sync.quorum = 1
        facts.silence("pg1")
        #expect(candidates(facts) == ["pg2", "pg3"])
        #expect(Assessment(facts).headline.adviceNeedsLeaseCountdown)
        // The agent of pg3 responds, but its stopped server cannot vote.
        facts.state("pg3", .stopped)
        #expect(candidates(facts).isEmpty)
        #expect(!Assessment(facts).headline.adviceNeedsLeaseCountdown)
    }

    @Test func `a rebuilt synchronous standby and a member outside the failsafe key are no candidates`() {
        var rebuilt = Scene.healthy
        rebuilt.synchronous(.on, "pg2")
        rebuilt.set("pg2", "unconfirmed_clone", true)
        #expect(candidates(rebuilt).isEmpty)

        var unlisted = Scene.healthy
        unlisted.settings.isFailsafeModeEnabled = true
        unlisted.cluster.failsafe = ["pg1": "http://pg1:8008/patroni", "pg2": "http://pg2:8008/patroni"]
        #expect(candidates(unlisted) == ["pg2"])
    }

    @Test func `an old member key does not make a replica lag`() {
        var facts = Scene.healthy
        facts.cluster.members[1].position = LSN(1 << 24)
        #expect(candidates(facts) == ["pg2", "pg3"])
        #expect(Assessment(facts).problems.isEmpty)
    }

    @Test func `a lower priority and maintenance mode exclude nobody`() {
        var facts = Scene.healthy
        facts.settings.isPaused = true
        facts.change("pg3") { $0.tags.values["failover_priority"] = 5 }
        #expect(candidates(facts) == ["pg2", "pg3"])
    }
}
