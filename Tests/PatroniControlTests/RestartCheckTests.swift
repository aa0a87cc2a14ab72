// The checks that a rolling restart makes before and after each step.

import PatroniClusterModel
import PatroniSupport
import Testing

@testable import PatroniControl

@Suite struct RestartCheckTests {
    static let healthy = RestartCluster()
    static let twoStandbys: JSONObject = ["synchronous_mode": true, "synchronous_node_count": 2]
    static let behind = healthy.setting("xlog", ["replayed_location": 999], on: "pg3")
    static let notStreaming = behind.setting("replication_state", "in archive recovery", on: "pg3")

    static let restore = SystemIdentifier("7000000000000000001").map {
        ClusterRestore(RestoreRequest(to: .latest), of: $0, at: WallTime(microseconds: 0), after: nil)
    }

    static let restoring = healthy.with { $0.cluster.restore = restore }

    static let readiness: [(RestartCluster, RestartObstacle?)] = [
        (healthy, nil),
        (RestartCluster(["pause": true]), .maintenanceMode),
        (
            restoring,
            restoring.cluster.obstacle(toStarting: .rollingRestart).map(RestartObstacle.otherOperation) ?? .noLeader
        ),
        (healthy.with { $0.cluster.leader = nil }, .noLeader),
        (healthy.with { $0.cluster.failover = FailoverRequest(leader: "pg1", candidate: nil) }, .leaderChanging),
        (healthy.setting("role", "replica", on: "pg1"), .leaderChanging),
        (healthy.with { $0.pages["pg2"] = nil }, .notResponding("pg2")),
        (healthy.setting("state", "restarting", on: "pg2"), .notRunning("pg2", .restarting)),
        (healthy.setting("scheduled_restart", ["schedule": "2027-01-01"], on: "pg2"), .scheduledRestart("pg2")),
        (behind, .lagging("pg3")),
        (notStreaming, .notStreaming("pg3")),
        (notStreaming.delaying("pg3"), nil),
        (notStreaming.setting("tags", ["nostream": true], on: "pg3"), nil),
        (behind.setting("tags", ["nofailover": true], on: "pg3"), .lagging("pg3")),
        (behind.setting("tags", ["nofailover": true], on: "pg3").with { $0.whyPages = [:] }, nil),
        (RestartCluster(twoStandbys, synchronous: ["pg2"]), .synchronousStandbyMissing),
        (RestartCluster(twoStandbys, synchronous: ["pg2", "pg3"]), nil),
        (RestartCluster(twoStandbys, synchronous: ["pg2"]).setting("tags", ["nosync": true], on: "pg3"), nil),
    ]

    @Test(arguments: readiness)
    func `a step waits for a healthy cluster`(cluster: RestartCluster, expected: RestartObstacle?) {
        var obstacle: RestartObstacle?
        do { try cluster.survey().requireReplication(upTo: LSN(number: 1000) ?? .zero) } catch { obstacle = error }
        #expect(obstacle == expected)
    }

    @Test func `the candidate has the highest priority among the synchronous standbys`() throws {
        let priority: JSON = ["failover_priority": 2]
        #expect(try Self.healthy.setting("tags", priority, on: "pg3").survey().candidate?.name == "pg3")
        let synchronous = RestartCluster(["synchronous_mode": true], synchronous: ["pg2"])
        #expect(try synchronous.setting("tags", priority, on: "pg3").survey().candidate?.name == "pg2")
    }

    @Test func `a change of the cluster stops the rolling restart`() throws {
        let strict = RestartCluster(RestartPlanTests.strict, synchronous: ["pg2"])
        let planned = try strict.survey()
        func check(_ cluster: RestartCluster, leader: MemberName = "pg1") throws {
            try RollingRestart.requireSafe(
                .restartReplica("pg2"), in: cluster.survey(), leader: leader, planned: planned)
        }
        try check(strict)
        #expect(throws: ControlError.self) { try check(strict, leader: "pg3") }
        for changed in [
            Self.healthy.with { $0.cluster.members.removeLast() },
            strict.setting("tags", ["nosync": true], on: "pg3"),
            strict.with { $0.cluster.configuration?.values["postgresql"] = ["parameters": ["max_connections": 50]] },
        ] {
            #expect(throws: ControlError.self) { try check(changed) }
        }
    }

    @Test func `a restart that did not have the intended effect stops the rolling restart`() throws {
        let restarted = Self.healthy.setting("postmaster_start_time", "2027-01-02 00:00:00+00:00", on: "pg2")
        let stillHigher = restarted.pending(RestartPlanTests.lower)
        func passes(_ cluster: RestartCluster, keeping: Set<String> = [], version: Int? = nil) throws -> Bool {
            let (before, after) = (try Self.healthy.survey(), try cluster.survey())
            let member = try? RollingRestart.requireApplied(
                .restartReplica("pg2", keeping: keeping), RestartSelection(minimumVersion: version), before: before,
                after: after)
            return member != nil
        }
        #expect(try passes(restarted, version: 170_002))
        #expect(try !passes(restarted, version: 170_003))
        #expect(try !passes(Self.healthy))
        #expect(try !passes(stillHigher))
        #expect(try passes(stillHigher, keeping: ["max_connections"]))
        #expect(try passes(stillHigher.delaying("pg2")))
        #expect(throws: ControlError.self) {
            try RollingRestart.requireNothingPending(in: stillHigher.delaying("pg2").survey(), on: ["pg2"])
        }
    }

    @Test(arguments: [["--any"], ["--scheduled", "2099-01-01T00:00+00:00"]])
    func `options that cannot work with a rolling restart are rejected`(_ options: [String]) async {
        let terminal = ScriptedTerminal([])
        let code = await ControlProgram.run(
            ["restart", "demo", "--rolling"] + options, environment: [:], terminal: terminal)
        #expect(code == 2 && terminal.complaints.contains("--rolling cannot be combined"))
    }
}
