// The synchronous standbys, the forecasts and the problems of members in Kubernetes pods. alpha is the leader.

import Testing

@testable import PatroniAssessment
@testable import PatroniClusterModel
@testable import PatroniDiagnostics
@testable import PatroniHA
@testable import PatroniSupport

@Suite struct PodPlacementTests {
    private func settled(_ mode: SynchronousMode, sharing: [MemberName] = [], terminating: [MemberName] = [])
        -> LiveCluster
    {
        let live = LiveCluster.synchronous(mode).with {
            $0.cluster.placePods(sharing: sharing, terminating: terminating)
        }
        return live.with(live.settings)
    }

    @Test func `a standby on the primary's node does not confirm commits alone`() {
        #expect(settled(.on, sharing: ["alpha", "beta"]).cluster.sync.standbys == ["gamma"])
        let sync = settled(.quorum, sharing: ["alpha", "beta"]).cluster.sync
        #expect(sync.standbys.count == 2 && sync.quorum == 0)
    }

    @Test(arguments: [[], ["beta", "gamma"], ["alpha", "beta", "gamma"]] as [[MemberName]])
    func `one confirmation is enough otherwise`(sharing: [MemberName]) {
        #expect(settled(.quorum, sharing: sharing).cluster.sync.quorum == 1)
    }

    @Test(arguments: [SynchronousMode.on, .quorum])
    func `a terminating standby is used only if there is no other`(mode: SynchronousMode) {
        #expect(settled(mode, terminating: ["beta"]).cluster.sync.standbys == ["gamma"])
        #expect(settled(mode, terminating: ["beta", "gamma"]).cluster.sync.standbys.count == 1)
        #expect(settled(mode, terminating: ["alpha", "beta", "gamma"]).cluster.sync.standbys == ["beta"])
    }

    @Test func `a frozen standby on the primary's node is dropped early`() {
        var cluster = Cluster.healthy
        cluster.placePods(sharing: ["alpha", "beta"])
        var input = SynchronousReplication.StepInput.make(
            listed: ["beta", "gamma"], names: "ANY 2 (beta,gamma)",
            streams: [.of("beta", "quorum", at: 50), .of("gamma", "quorum")], members: cluster.members
        ) { $0.synchronousMode = .quorum }
        input.heartbeatAges = ["beta": .seconds(2), "gamma": .zero]
        var machine = SynchronousReplication()
        _ = machine.nextStep(input)
        input.now = input.now + .seconds(1)
        _ = machine.nextStep(input)
        #expect(machine.replacedStandbys == ["beta"])
    }

    @Test func `the node is the unit of failure`() {
        let safe = settled(.quorum, sharing: ["alpha", "beta"])
        #expect(safe.forecast(.hostFailure("beta")).possibleNextLeaders == ["gamma"])
        #expect(FailureReadiness(safe, FailureBudget()).verdict == .ready)

        // A leader that runs Patroni or an earlier release requires one confirmation.
        let unsafe = safe.with { $0.cluster.sync.quorum = 1 }
        let readiness = FailureReadiness(unsafe, FailureBudget())
        #expect(readiness.findings.map(\.verdict) == [.notReady, .notReady, .ready])
        #expect(readiness.lines.contains { $0.hasSuffix("(alpha and beta share the Kubernetes node shared)") })
        #expect(FailureReadiness(unsafe.ignoringSharedNodes, FailureBudget()).verdict == .ready)
    }

    @Test func `no promotion is promised without enough quorum standbys`() {
        var facts = Scene.healthy
        facts.synchronous(.quorum, "pg2", "pg3")
        facts.silence("pg1", "pg2")
        #expect(Assessment(facts).headline.advice.hasPrefix("Wait for automatic failover. pg3"))
        facts.cluster.sync.quorum = 1
        #expect(Assessment(facts).headline(at: .noon).advice.hasSuffix("Bring pg1 or pg2 back online."))
    }

    @Test func `a cluster whose leader alone has lost the DCS is not ready`() {
        var facts = Scene.healthy
        for name in facts.responses.keys { facts.set(name, "failsafe_mode_is_active", true) }
        var readiness = FailureReadiness(.healthy, FailureBudget())
        readiness.apply(Assessment(facts), at: .noon)
        #expect(readiness.verdict == .notReady)
        #expect(readiness.currentProblem?.advice.hasPrefix("Restore the connection between pg1 and the DCS.") == true)
    }

    @Test func `a cluster is not ready while a replica neither streams nor reaches the DCS`() {
        var facts = Scene.healthy
        facts.cluster.change("pg3") { $0.replicationState = nil }
        for (isIsolated, verdict) in [(false, FailureReadiness.Verdict.ready), (true, .notReady)] {
            if isIsolated { facts.set("pg3", "dcs_last_seen", 1) }
            var readiness = FailureReadiness(.healthy, FailureBudget())
            readiness.apply(Assessment(facts), at: .noon)
            #expect(readiness.verdict == verdict)
        }
    }

    @Test func `a node that is not ready is a problem`() {
        var facts = Scene.healthy
        facts.cluster.placePods(unready: ["pg1"])
        #expect(Assessment(facts).problems.map(\.code) == [.nodeNotReady])
    }

    @Test func `the objects of an earlier installation are named`() {
        var facts = Scene.healthy
        facts.cluster.leader = nil
        facts.cluster.placePods()
        facts.obstacles(facts.cluster.members.map { ($0.name, "no_data", "has an empty data directory") })
        #expect(Assessment(facts).headline.details.contains { $0.contains("shop-config, shop-sync") })
    }
}
