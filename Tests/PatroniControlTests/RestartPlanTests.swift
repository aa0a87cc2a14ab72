// The order of the steps in a rolling restart, and the cases in which it is refused.

import PatroniClusterModel
import PatroniSupport
import Testing

@testable import PatroniControl

@Suite struct RestartPlanTests {
    struct Row: Sendable, CustomTestStringConvertible {
        var testDescription: String
        var cluster: RestartCluster
        var selection: RestartSelection
        var expected: Result<[RestartPlan.Step], RestartPlan.Refusal>

        init(
            _ name: String, _ cluster: RestartCluster, _ selection: RestartSelection = RestartSelection(),
            steps: [RestartPlan.Step] = [], refusal: RestartPlan.Refusal? = nil
        ) {
            (testDescription, self.cluster, self.selection) = (name, cluster, selection)
            expected = refusal.map { .failure($0) } ?? .success(steps)
        }
    }

    static let healthy = RestartCluster()
    static let strict: JSONObject = ["synchronous_mode": true, "synchronous_mode_strict": true]
    static let raise: JSON = ["max_connections": RestartCluster.raised]
    static let lower: JSON = ["max_connections": RestartCluster.lowered]
    static let limit: Set<String> = ["max_connections"]
    static let replicas: [RestartPlan.Step] = [.restartReplica("pg2"), .restartReplica("pg3")]
    static let usual = replicas + [.switchOver(from: "pg1")]
    static let reversed: [RestartPlan.Step] = [
        .restartReplica("pg3"), .restartReplica("pg2"), .switchOver(from: "pg1"),
    ]
    static let noCandidate = RestartPlan.Step.restartLeader("pg1", because: .noCandidate)
    static let lowering = [RestartPlan.Step.restartLeader("pg1", because: .loweredLimits(limit))] + replicas
    static let twice: [RestartPlan.Step] =
        [.restartReplica("pg2", keeping: limit), .restartReplica("pg3", keeping: limit)] + lowering

    @Test(
        arguments: [
            JSON.null, ["configured": ["10.0.0.10/24"], "assigned": []],
            ["configured": ["10.0.0.11/24"], "assigned": [], "service": ["updated_at": 1]],
            [
                "configured": ["10.0.0.10/24"], "assigned": [],
                "service": ["updated_at": 1, "errors": ["no interface"]],
            ],
        ] as [JSON])
    func `a replica that cannot hold the virtual IP is not a candidate`(report: JSON) throws {
        let working: JSON = ["configured": ["10.0.0.10/24"], "assigned": [], "service": ["updated_at": 1]]
        var cluster = Self.healthy
        for name in cluster.pages.keys {
            cluster.whyPages[name] = ["recent": [], "virtual_ip": name == "pg2" ? report : working]
        }
        #expect(try cluster.survey().possibleCandidates.map(\.name) == ["pg3"])
    }

    @Test func `the switchover waits for a replica that has the failover slots`() throws {
        var cluster = Self.healthy
        cluster.whyPages["pg1"] = ["recent": [], "failover_slots": ["cdc"]]
        #expect(throws: RestartObstacle.failoverSlotsMissing("pg2", ["cdc"])) {
            try cluster.survey().requireFailoverSlots()
        }
        cluster.whyPages["pg3"] = cluster.whyPages["pg1"]
        try cluster.survey().requireFailoverSlots()
        #expect(try cluster.survey().candidate?.name == "pg3")
    }

    static let selections: [Row] = [
        Row("all members", healthy, steps: usual),
        Row("nothing is pending", healthy, .pending),
        Row("only replicas", healthy, RestartSelection(role: .replica), steps: replicas),
        Row("only the primary", healthy, RestartSelection(role: .primary), steps: [.switchOver(from: "pg1")]),
        Row("one name", healthy, RestartSelection(names: ["pg3"]), steps: [.restartReplica("pg3")]),
        Row("a misspelt name", healthy, RestartSelection(names: ["pg3", "pg4"]), refusal: .unknownMember("pg4")),
        Row(
            "a minor update that was interrupted", healthy.setting("server_version", 170_003, on: "pg2"),
            RestartSelection(minimumVersion: 170_003), steps: Array(usual.dropFirst())),
        Row(
            "a member is absent", healthy.with { $0.cluster.status.retainedSlots = ["pg1", "pg4"] },
            refusal: .absentMembers(["pg4"])),
        Row(
            "a member is absent, and the others are named", healthy.with { $0.cluster.status.retainedSlots = ["pg4"] },
            RestartSelection(names: ["pg1", "pg2", "pg3"]), steps: usual),
        Row(
            "a member is listed in removed_members",
            RestartCluster(["removed_members": "PG-4"]).with { $0.cluster.status.retainedSlots = ["pg_4"] },
            steps: usual),
        Row(
            "a member has left",
            healthy.with { $0.cluster.status.retainedSlots = ["pg_4"] }.reportingDeparture(of: "PG-4", by: "pg2"),
            steps: usual),
        Row(
            "only the newest report of departures applies",
            healthy.with { $0.cluster.status.retainedSlots = ["pg4", "pg5"] }
                .reportingDeparture(of: "pg5", by: "pg1", at: "2027-01-01T11:00:00+00:00")
                .reportingDeparture(of: "pg4", by: "pg2"),
            refusal: .absentMembers(["pg5"])),
    ]

    static let limits: [Row] = [
        Row("a raised limit", healthy.pending(raise), .pending, steps: usual),
        Row("a lowered limit", healthy.pending(lower), .pending, steps: lowering),
        Row("a lowered limit and possibly new binaries", healthy.pending(lower), steps: twice),
        Row("resumed after the primary", healthy.pending(lower, on: "pg2", "pg3"), .pending, steps: replicas),
        Row(
            "one limit raised and one lowered",
            healthy.pending(["max_connections": RestartCluster.lowered, "max_wal_senders": RestartCluster.raised]),
            .pending, steps: twice),
        Row(
            "other settings are tested on the replicas first",
            healthy.pending(["max_connections": RestartCluster.lowered, "shared_buffers": RestartCluster.lowered]),
            .pending, steps: twice),
        Row(
            "a lowered value that is not such a limit",
            healthy.pending(["max_replication_slots": RestartCluster.lowered]), .pending, steps: usual),
        Row(
            "a replica is left out of a raise", healthy.pending(raise), RestartSelection(names: ["pg1", "pg2"]),
            refusal: .replicaMustGoFirst("pg3", raised: limit)),
        Row(
            "the primary is left out of a lowering", healthy.pending(lower), RestartSelection(role: .replica),
            refusal: .primaryMustGoFirst("pg1", lowered: limit)),
        Row(
            "a replica with a pending restart is not promoted", healthy.pending(lower, on: "pg2", "pg3"),
            RestartSelection(role: .leader), steps: [noCandidate]),
    ]

    static let topologies: [Row] = [
        Row("a single node", RestartCluster(size: 1), steps: [noCandidate]),
        Row("nofailover", healthy.setting("tags", ["nofailover": true]), steps: replicas + [noCandidate]),
        Row("a delayed replica is last", healthy.delaying("pg2"), steps: reversed),
        Row("so is an archive-fed one", healthy.setting("tags", ["nostream": true], on: "pg2"), steps: reversed),
        Row(
            "a delayed replica is not promoted", RestartCluster(size: 2).delaying("pg2"),
            steps: [.restartReplica("pg2"), noCandidate]),
        Row(
            "a standby cluster", RestartCluster(["standby_cluster": ["host": "remote"]]).pending(lower), .pending,
            steps: replicas + [.restartLeader("pg1", because: .standbyCluster)]),
        Row(
            "nosync", RestartCluster(["synchronous_mode": true]).setting("tags", ["nosync": true]),
            steps: replicas + [noCandidate]),
    ]

    static let strictMode: [Row] = [
        Row("the synchronous standby is last", RestartCluster(strict, synchronous: ["pg2"]), steps: reversed),
        Row(
            "one standby", RestartCluster(size: 2, strict, synchronous: ["pg2"]),
            refusal: .lastSynchronousStandby("pg2")),
        Row(
            "one standby, which is not promoted either", RestartCluster(size: 2, strict, synchronous: ["pg2"]),
            RestartSelection(role: .primary), steps: [noCandidate]),
        Row(
            "one standby without strict mode",
            RestartCluster(size: 2, ["synchronous_mode": true], synchronous: ["pg2"]),
            steps: [.restartReplica("pg2"), .switchOver(from: "pg1")]),
        Row(
            "the other replica is nosync",
            RestartCluster(strict, synchronous: ["pg2"]).setting("tags", ["nosync": true], on: "pg3"),
            refusal: .lastSynchronousStandby("pg2")),
        Row(
            "the other replica cascades",
            RestartCluster(strict, synchronous: ["pg2"]).setting("tags", ["replicatefrom": "pg2"], on: "pg3"),
            refusal: .lastSynchronousStandby("pg2")),
        Row(
            "synchronous_standby_names is set manually", RestartCluster(synchronous: ["pg3"]),
            refusal: .lastSynchronousStandby("pg3")),
    ]

    @Test(arguments: [selections, limits, topologies, strictMode].flatMap(\.self))
    func `the plan has the expected steps`(_ row: Row) throws {
        let survey = try row.cluster.survey()
        let result = Result { () throws(RestartPlan.Refusal) in try RestartPlan(survey, row.selection).steps }
        #expect(result == row.expected)
    }

    @Test func `a selection that keeps the leader has no switchover`() throws {
        let steps = try RestartPlan(Self.healthy.survey(), RestartSelection(keepsLeader: true)).steps
        #expect(steps.last == .restartLeader("pg1", because: .requested))
    }

    @Test(arguments: [
        "max_prepared_transactions", "max_locks_per_transaction", "max_worker_processes", "max_wal_senders",
    ])
    func `the primary is first for every limit that replicas inherit`(_ name: String) throws {
        let survey = try Self.healthy.pending(.object([name: RestartCluster.lowered])).survey()
        #expect(try RestartPlan(survey, .pending).steps.first == .restartLeader("pg1", because: .loweredLimits([name])))
    }
}
