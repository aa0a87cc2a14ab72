// Slot maintenance on real servers: slots that users create, and configured slots that do not work.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct SlotUpkeepTests {
    private static func logical(_ database: String) -> JSON {
        ["type": "logical", "database": .string(database), "plugin": "pgoutput"]
    }

    /// One round on `member`, in a cluster that `leader` leads.
    @discardableResult
    private func arrange(
        _ database: LocalDatabase, on member: MemberName, leader: TestMember, slots: JSONObject,
        positions: [String: LSN] = [:], leaderRole: MemberRole = .primary
    ) async -> ServerObservation {
        var cluster = Cluster()
        var primary = Member(name: leader.server.name)
        primary.connectionURL = "postgres://127.0.0.1:\(leader.endpoint.port)/postgres"
        primary.role = leaderRole
        cluster.members = [primary]
        cluster.leader = Leader(name: primary.name)
        cluster.configuration = StoredConfiguration(values: ["slots": .object(slots)], version: KeyVersion(1))
        cluster.status.slots = positions
        let wishes = SlotRequirements(
            cluster: cluster, me: member, tags: Tags(), settings: ClusterSettings(), isLeader: member == primary.name,
            mayDropSlotsHoldingBackVacuum: true)
        await database.server.slots.reconcileSlots(wishes, by: soon())
        return await database.server.monitor.observe(leaderTimeline: nil, by: soon())
    }

    @Test func `a missing database affects only its own slot, and a user's slot is kept`() async throws {
        let one = try TestMember("one") { $0.agentControlledParameters["wal_level"] = "logical" }
        try await withMembers(one) {
            try await one.bootstrap()
            let log = RecordedWarnings()
            let database = try await one.database(logger: log.logger)
            let slots: JSONObject = ["a": Self.logical("absent"), "b": Self.logical("postgres")]
            await arrange(database, on: "one", leader: one, slots: slots)
            try await one.value("SELECT pg_create_logical_replication_slot('capture', 'pgoutput')")
            await arrange(database, on: "one", leader: one, slots: slots)
            let look = await arrange(database, on: "one", leader: one, slots: slots)
            #expect(look.slotLSNs.keys.sorted() == ["b", "capture"])
            #expect(
                Array(look.slotProblems.keys) == ["a"] && look.slotProblems["a"]?.description.contains("absent") == true
            )
            #expect(log.containing("absent").count == 1 && log.containing("\"capture\"").count == 1)

            await arrange(database, on: "one", leader: one, slots: [:])
            #expect(
                log.containing("\"b\" is no longer needed").count == 1 && log.containing("dropped replication").isEmpty)
            let later = await arrange(database, on: "one", leader: one, slots: [:])
            #expect(Array(later.slotLSNs.keys) == ["capture"] && later.slotProblems.isEmpty)
            #expect(log.containing("dropped replication slot \"b\"").count == 1)
        }
    }

    @Test func `a new agent process keeps hot_standby_feedback on until no logical slot needs it`() async throws {
        let one = try TestMember("one") { $0.agentControlledParameters["wal_level"] = "logical" }
        try await withMembers(one) {
            try await one.bootstrap()
            await arrange(try await one.database(), on: "one", leader: one, slots: ["a": Self.logical("postgres")])
            try await one.stop()
            let database = try await one.database()
            try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(60))
            #expect(try await one.value("SHOW hot_standby_feedback") == "on")

            // This agent cannot write the configuration during its first reconciliation, because it has no upstream yet.
            let next = try await one.database()
            await arrange(next, on: "one", leader: one, slots: ["a": Self.logical("postgres")])
            try await next.server.replication.follow(.nobody, restart: false)
            #expect(try await one.configuration.readParameters()["hot_standby_feedback"] == "on")
            await arrange(next, on: "one", leader: one, slots: [:])
            try await eventually("the reload") { try await one.value("SHOW hot_standby_feedback") == "off" }
        }
    }

    @Test func `the creation of a slot outlasts a pass, and is cancelled if the slot is no longer needed`() async throws
    {
        let one = try TestMember("one") { $0.agentControlledParameters["wal_level"] = "logical" }
        try await withMembers(one) {
            try await one.bootstrap()
            let database = try await one.database()
            let transaction = try await SQLConnection.open(one.superuser, by: soon())
            try await transaction.execute("BEGIN; SELECT txid_current()", by: soon())
            let names = "SELECT string_agg(slot_name, ',') FROM pg_replication_slots"
            await arrange(database, on: "one", leader: one, slots: ["a": Self.logical("postgres")])
            try await eventually("the first creation") { try await one.value(names) == "a" }

            let slots: JSONObject = ["b": Self.logical("postgres")]
            try await eventually("the second creation") {
                let observation = await arrange(database, on: "one", leader: one, slots: slots)
                #expect(observation.slotLSNs.isEmpty)
                return observation.slotProblems["b"]?.description.contains("open transactions") == true
            }
            await transaction.close()
            try await eventually("the slot without another pass") {
                try await one.value(names + " WHERE confirmed_flush_lsn IS NOT NULL") == "b"
            }
            let observation = await arrange(database, on: "one", leader: one, slots: slots)
            #expect(Array(observation.slotLSNs.keys) == ["b"] && observation.slotProblems.isEmpty)
        }
    }

    @Test func `a user's slot is kept until another member has completed its promotion`() async throws {
        let (one, two) = (try TestMember("one"), try TestMember("two"))
        try await withMembers(one, two) {
            try await one.bootstrap()
            try await one.value("SELECT pg_create_physical_replication_slot('capture', true)")
            let database = try await one.database()
            for role in [MemberRole.replica, .replica, .promoted] {
                let observation = await arrange(database, on: "one", leader: two, slots: [:], leaderRole: role)
                #expect(observation.slotLSNs["capture"] != nil, "the leader's role is \(role)")
            }
            let observation = await arrange(database, on: "one", leader: two, slots: [:])
            #expect(observation.slotLSNs["capture"] == nil)
        }
    }

    /// Installs a copy of the slot "feed" on a new replica, whose base backup began after three commits in three segments.
    private func cloneAfterSlot(_ two: TestMember, from one: TestMember) async throws -> [String: LSN] {
        try await one.bootstrap()
        try await one.value("CREATE TABLE t (id int); CREATE PUBLICATION p FOR TABLE t")
        let created = try await one.value("SELECT lsn FROM pg_create_logical_replication_slot('feed', 'pgoutput')")
        for id in 1...3 {
            try await one.value("INSERT INTO t VALUES (\(id))")
            try await one.value("SELECT pg_switch_wal()")
        }
        try await two.clone(from: one)
        try two.install(try await LogicalSlotStateFiles.read(["feed"], from: one.endpoint, two.server, by: soon()))
        try await two.startFollowing(one)
        return ["feed": try #require(LSN(created ?? ""))]
    }

    @Test func `a new replica fetches the WAL that its copy of a slot requires`() async throws {
        let one = try TestMember("one") { $0.agentControlledParameters["wal_level"] = "logical" }
        let two = try TestMember("two") { $0.agentControlledParameters["wal_level"] = "logical" }
        try await withMembers(one, two) {
            let positions = try await cloneAfterSlot(two, from: one)
            let database = try await two.database()
            let slots: JSONObject = ["feed": Self.logical("postgres")]
            let first = await arrange(database, on: "two", leader: one, slots: slots, positions: positions)
            #expect(first.slotProblems["feed"]?.description.contains("WAL") == true)
            try await eventually("a usable slot") {
                let observation = await arrange(database, on: "two", leader: one, slots: slots, positions: positions)
                #expect(observation.logicalSlotsToCopy.isEmpty, "a new copy would restart the replica")
                return observation.slotProblems.isEmpty
            }
            two.takeOwnership(of: (1...4).map { "pg_wal/00000001000000000000000\($0)" })
            try await two.promote()
            // The message type 73 is an INSERT.
            let inserts = try await two.value(
                """
                SELECT count(*) FROM pg_logical_slot_peek_binary_changes(
                 'feed', NULL, NULL, 'proto_version', '1', 'publication_names', 'p') WHERE get_byte(data, 0) = 73
                """)
            #expect(inserts == "3")
            let archived = try await two.value(
                """
                SELECT bool_and(name || '.done' IN (SELECT name FROM pg_ls_archive_statusdir()))
                FROM (SELECT name FROM pg_ls_waldir() WHERE name ~ '^00000001' ORDER BY 1 LIMIT 3) AS fetched
                """)
            #expect(archived == "t", "the former primary archives these segments")
        }
    }

    @Test func `a slot is copied again if the primary no longer has the WAL that the copy lacks`() async throws {
        let one = try TestMember("one") {
            $0.agentControlledParameters["wal_level"] = "logical"
            $0.agentControlledParameters["wal_keep_size"] = "16MB"
        }
        let two = try TestMember("two") { $0.agentControlledParameters["wal_level"] = "logical" }
        try await withMembers(one, two) {
            let positions = try await cloneAfterSlot(two, from: one)
            let required = try #require(
                try await one.value("SELECT pg_walfile_name(restart_lsn) FROM pg_replication_slots WHERE plugin <> ''"))
            try await eventually("the removal of the segment") {
                try await one.value("CHECKPOINT")
                try await one.value("SELECT pg_replication_slot_advance('feed', pg_current_wal_lsn())")
                return try await one.value("SELECT count(*) FROM pg_ls_waldir() WHERE name = '\(required)'") == "0"
            }
            let database = try await two.database()
            let slots: JSONObject = ["feed": Self.logical("postgres")]
            try await eventually("the slot to be due for a new copy") {
                let observation = await arrange(database, on: "two", leader: one, slots: slots, positions: positions)
                #expect(observation.slotProblems["feed"]?.description.contains("WAL") == true)
                return observation.logicalSlotsToCopy == ["feed"]
            }
        }
    }
}
