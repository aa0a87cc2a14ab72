// Slots against settings that don't suit them, and PostgreSQL's own copies of slots against old ones (17 on).

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniSupport

@Suite(.fewAtATime) struct SlotsOnDiskTests {
    @Test func `a server starts with its slots whatever is configured by now`() async throws {
        let one = try TestMember("one") { $0.agentControlledParameters["wal_level"] = "logical" }
        try await withMembers(one) {
            try await one.bootstrap()
            try await one.value("SELECT pg_create_logical_replication_slot('l', 'pgoutput')")
            try await one.value("SELECT pg_create_physical_replication_slot('p')")
            try await one.stop()
            let slots = SlotsOnDisk(one.server.files.dataDirectory)
            #expect(slots == SlotsOnDisk(count: 2, logicalSlotNames: ["l"]))
            var wanted = one.parameters
            wanted["wal_level"] = "replica"
            wanted["max_replication_slots"] = "1"
            let raised = ServerParameters.raisedForSlots(wanted, for: slots, version: 150_000)
            #expect(
                raised.pendingRestart.json == [
                    "max_replication_slots": ["old_value": "2", "new_value": "1"],
                    "wal_level": ["old_value": "logical", "new_value": "replica"],
                ])
            let postmaster = try await Postmaster.start(
                ServerParameters.launchConfiguration(one.server, raised.parameters), binaries: one.programs)
            #expect(await postmaster.waitUntilReady(by: soon()) == .ready)
        }
    }

    @Test func `without slots nothing is raised`() {
        let wanted: Parameters = ["wal_level": "replica", "max_replication_slots": "0"]
        #expect(ServerParameters.raisedForSlots(wanted, for: SlotsOnDisk(), version: 150_000).parameters == wanted)
        #expect(
            ServerParameters.raisedForSlots(wanted, for: SlotsOnDisk("/nowhere"), version: 150_000).pendingRestart
                .isEmpty)
    }

    @Test(.enabled(if: installedVersion >= 170_000, "failover slots came with PostgreSQL 17"))
    func `a former primary drops only the failover slots that the new primary also has`() async throws {
        func member(_ name: MemberName) throws -> TestMember {
            try TestMember(name) { $0.agentControlledParameters["wal_level"] = "logical" }
        }
        let (one, two) = (try member("one"), try member("two"))
        let create = "SELECT pg_create_logical_replication_slot($1, 'pgoutput', false, false, true)"
        try await withMembers(one, two) {
            try await one.bootstrap()
            try await two.clone(from: one)
            try await two.startFollowing(one)
            for name in ["both", "mine"] { try await one.value(create.replacing("$1", with: "'\(name)'")) }
            try await two.catchUp(with: one)
            try await one.stop()
            try await two.promote()
            try await two.value(create.replacing("$1", with: "'both'"))
            try await one.startFollowing(two)
            try await one.catchUp(with: two)
            let connection = try await SQLConnection.open(one.superuser, by: soon())
            func leftovers() async throws -> [String] {
                try await SlotReconciler.reconcile(
                    DesiredSlots(), ignored: IgnoredSlots(Cluster()), isPaused: false, mayCleanHorizons: true,
                    connection,
                    by: soon()
                ).staleFailoverSlots.sorted()
            }
            #expect(try await leftovers() == ["both", "mine"])
            let dropped = try await SlotReconciler.dropStaleFailoverSlots(
                ["both", "mine"], resyncedFrom: two.endpoint, one.server, connection, by: soon())
            #expect(dropped == ["both"])
            #expect(try await leftovers() == ["mine"])
            await connection.close()
        }
    }
}
