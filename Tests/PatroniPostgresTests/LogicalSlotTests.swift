// Permanent logical slots with real servers: made on the primary, copied to a standby, moved on there.
// Facts: HA-271, HA-273.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniSupport

@Suite(.fewAtATime) struct LogicalSlotTests {
    @Test func `bytes are read from their digits`() {
        func bytes(_ text: String) -> [UInt8]? { SQLRow(columns: ["state"], values: [text]).hexDecodedBytes("state") }
        #expect(bytes("00ffA7") == [0, 255, 0xA7])
        #expect(bytes("0") == nil)
        #expect(bytes("0x") == nil)
        #expect(bytes("") == [])
    }

    @Test func `a slot of the primary goes on where it was on a standby`() async throws {
        let one = try TestMember("one") { $0.agentControlledParameters["wal_level"] = "logical" }
        let two = try TestMember("two") { $0.agentControlledParameters["wal_level"] = "logical" }
        try await withMembers(one, two) {
            try await one.bootstrap()
            try await two.clone(from: one)
            try await two.startFollowing(one)
            try await two.catchUp(with: one)
            var wanted = DesiredSlots()
            wanted.logical = ["l": LogicalSlot(database: "postgres", plugin: "pgoutput")]
            #expect(try await keep(wanted, one).slotLSNs["l"] != nil)
            #expect(try await keep(wanted, one).performedActions == [])
            #expect(try await keep(wanted, two).slotsToCopy == [])

            // The leader tells where its slot is: only then there is something to copy.
            let position = try await self.position(one)
            wanted.logical["l"]?.position = position
            try await two.catchUp(with: one)
            #expect(try await keep(wanted, two).slotsToCopy == ["l"])
            let copy = try await LogicalSlotStateFiles.read(["l", "x"], from: one.endpoint, two.server, by: soon())
            #expect(copy.slots.map(\.name) == ["l"] && copy.slots.first?.plugin == "pgoutput")
            let horizons = try await LogicalSlotStateFiles.catalogXmins(
                of: ["l", "x"], on: one.endpoint, two.server, by: soon())
            let horizon = TransactionID(
                try await one.value("SELECT catalog_xmin FROM pg_replication_slots WHERE slot_name = 'l'"))
            #expect(horizon != nil && horizons == ["l": horizon])
            try await two.stop()
            try two.install(copy)
            try await two.startFollowing(one)
            #expect(try await self.position(two) == position)
            let round = try await keep(wanted, two)
            #expect(round.slotsToCopy == [] && round.catalogXmins["l"] == horizon)

            // The consumer goes on, and so does the copy.
            try await one.value("CREATE TABLE t AS SELECT generate_series(1, 100) AS id")
            try await one.value("SELECT pg_replication_slot_advance('l', pg_current_wal_lsn())")
            try await two.catchUp(with: one)
            let next = try await self.position(one)
            #expect(next > position)
            wanted.logical["l"]?.position = next
            try await eventually("the copy to be moved on") {
                _ = try await self.keep(wanted, two)
                return try await self.position(two) == next
            }
        }
    }

    @Test func `a copy delivers the commits that follow a restart_lsn with an open transaction`() async throws {
        let one = try TestMember("one") { $0.agentControlledParameters["wal_level"] = "logical" }
        let two = try TestMember("two") { $0.agentControlledParameters["wal_level"] = "logical" }
        try await withMembers(one, two) {
            try await one.bootstrap()
            try await one.value("CREATE TABLE t (id int)")
            try await two.clone(from: one)
            try await two.startFollowing(one)
            try await one.value("SELECT pg_create_logical_replication_slot('l', 'test_decoding')")
            let restartLSN = "SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = 'l'"
            let initial = try await one.value(restartLSN)

            // A transaction that has an ID but no changes does not hold restart_lsn back.
            let session = try await SQLConnection.open(one.superuser, by: soon())
            _ = try await session.execute("BEGIN; SELECT pg_current_xact_id()", by: soon())
            let opened = try #require(try await one.value("SELECT pg_current_wal_insert_lsn()"))
            try await eventually("a restart_lsn within the transaction") {
                try await one.value("CHECKPOINT")
                try await one.value("SELECT pg_replication_slot_advance('l', pg_current_wal_flush_lsn())")
                return try await one.value("SELECT (\(restartLSN)) >= '\(opened)'") == "t"
            }
            #expect(try await one.value(restartLSN) != initial)

            let copy = try await LogicalSlotStateFiles.read(["l"], from: one.endpoint, two.server, by: soon())
            try await one.value("INSERT INTO t VALUES (1)")
            await session.close()
            try await two.stop()
            try two.install(copy)
            try await two.startFollowing(one)
            try await two.catchUp(with: one)
            try await two.promote()
            let changes = "SELECT data FROM pg_logical_slot_peek_changes('l', NULL, NULL) WHERE data LIKE 'table%'"
            #expect(try await two.value(changes) == "table public.t: INSERT: id[integer]:1")
        }
    }

    @Test func `a promoted replica reports a consumer that resumes after the fork, and a copy without its WAL`()
        async throws
    {
        let one = try TestMember("one") { $0.agentControlledParameters["wal_level"] = "logical" }
        let two = try TestMember("two") { $0.agentControlledParameters["wal_level"] = "logical" }
        try await withMembers(one, two) {
            try await one.bootstrap()
            var wanted = DesiredSlots()
            for name in ["old", "ahead", "behind", "late"] {
                if name == "ahead" { try await two.clone(from: one) }
                try await one.value("SELECT pg_create_logical_replication_slot('\(name)', 'test_decoding')")
                wanted.logical[name] = LogicalSlot(database: "postgres", plugin: "test_decoding")
            }
            try two.install(
                try await LogicalSlotStateFiles.read(
                    Array(wanted.logical.keys), from: one.endpoint, two.server, by: soon()))
            try await two.startFollowing(one)
            try await two.catchUp(with: one)
            var connection = try await SQLConnection.open(two.superuser, by: soon())
            let files = two.server.files
            let promoted = try await DivergedConsumerDetector().updated(
                after: keep(wanted, two), files, connection, by: soon())
            let shared = try #require(try await two.value("SELECT pg_last_wal_replay_lsn()"))
            try await two.promote()

            let late = try #require(try await two.value("SELECT pg_current_wal_flush_lsn()"))
            await connection.close()
            try await two.stop()
            try await two.startFollowing(one)
            try await two.promote()
            connection = try await SQLConnection.open(two.superuser, by: soon())
            let restarted = try await DivergedConsumerDetector().updated(
                after: keep(wanted, two), files, connection, by: soon())

            let consumers = ["ahead": "1/0", "behind": shared, "late": late].map { slot, start in
                let login = two.superuser.text
                let command = [
                    two.programs.binDirectory.appending("pg_recvlogical").string, "-d", login, "-S", slot, "--start",
                    "-I", start, "-f", "-",
                ]
                return Task { try await ProgramRun(command).result(by: time.now + .seconds(600)) }
            }
            defer { for consumer in consumers { consumer.cancel() } }
            try await eventually("the consumers are connected") {
                try await two.value("SELECT count(active_pid) FROM pg_replication_slots") == "3"
            }
            let round = try await keep(wanted, two)
            // The consumers connected before the first pass of the first detector, as they can while the agent is down.
            for previous in [DivergedConsumerDetector(), promoted, restarted] {
                let detector = try await previous.updated(after: round, files, connection, by: soon())
                #expect(Array(detector.problemsBySlotName.keys) == ["ahead"])
                #expect(detector.warnings.map { $0.contains("\"late\"") } == [true])
            }
            let later = try await DivergedConsumerDetector().updated(after: round, files, connection, by: soon())
            #expect(later.problemsBySlotName.isEmpty, "only the first connection of a consumer is checked")
            await connection.close()
            #expect(Array(round.problemsBySlotName.keys) == ["old"])
        }
    }

    private func keep(_ wanted: DesiredSlots, _ member: TestMember) async throws -> SlotReconciliationResult {
        let superuser = member.superuser
        let connection = try await SQLConnection.open(superuser, by: soon())
        let round = try await SlotReconciler.reconcile(
            wanted, ignored: IgnoredSlots(Cluster()), isPaused: false, mayCleanHorizons: true, connection, by: soon(),
            worker: await LogicalSlotWorker(time: time) { database throws(SQLError) in
                var there = superuser
                there["dbname"] = database
                return try await SQLConnection.open(there, by: soon())
            })
        await connection.close()
        #expect(round.failures == [])
        return round
    }

    private func position(_ member: TestMember) async throws -> LSN {
        let text = try await member.value(
            "SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = 'l'")
        return LSN(text ?? "") ?? .zero
    }
}
