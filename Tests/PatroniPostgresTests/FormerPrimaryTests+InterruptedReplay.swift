// A real replica that is rewound after it was stopped during its crash recovery.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

extension FormerPrimaryTests {
    /// pg_rewind replays from the last common checkpoint. The update precedes that checkpoint, and is only in the replica's WAL.
    @Test func `a rewind keeps a change that the replica had lost in a crash and not replayed again`() async throws {
        let (former, leader) = (try TestMember("former"), try TestMember("leader"))
        let replica = try TestMember("replica") {
            $0.parameters["bgwriter_lru_maxpages"] = "0"
            $0.recoveryConfiguration["restore_command"] = "if test -e ../slow-%f; then sleep 100; fi; false"
        }
        try await withMembers(former, leader, replica) {
            try await former.bootstrap()
            try await former.value("CREATE TABLE t AS SELECT 1 AS id; CREATE TABLE dropped ()")
            for standby in [leader, replica] {
                try await standby.clone(from: former)
                try await standby.startFollowing(former)
            }
            kill(try #require(await replica.postmaster().children().first(where: \.isCheckpointer)).pid, SIGSTOP)
            for statement in [
                "INSERT INTO dropped DEFAULT VALUES", "SELECT pg_switch_wal()", "UPDATE t SET id = 2", "CHECKPOINT",
            ] {
                try await former.value(statement)
            }
            let segment = try #require(await former.value("SELECT pg_walfile_name(pg_current_wal_lsn())"))
            try await leader.catchUp(with: former)
            try await leader.promote()
            try await leader.value("SELECT pg_create_physical_replication_slot('replica')")
            try await leader.value("CHECKPOINT")
            // The replay of a dropped table advances the minimum recovery point without writing any page.
            try await former.value("DROP TABLE dropped")
            try await replica.catchUp(with: former)
            try await replica.crash()

            let delay = replica.server.files.dataDirectory.appending("../slow-\(segment)")
            try AtomicFile.write(delay, "")
            let database = try await replica.database()
            try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(1))
            try await eventually("the replay waits for the segment") {
                await database.base.tracker.postmaster?.children().contains {
                    $0.title.contains("waiting for \(segment)")
                } == true
            }
            try await database.server.postmaster.stop(.fast, by: soon(60))
            try DurableFile.remove(delay)
            try #require(await replica.control.read(by: soon()).state == .shutDownInRecovery)

            #expect(await database.server.rewinder.divergence(from: member(leader)) == .diverged)
            #expect(await database.server.rewinder.rewind(from: member(leader)) == .rewound)
            try await startAsReplica(database, following: .member(member(leader)))
            try await replica.catchUp(with: leader)
            #expect(try await replica.value("SELECT id FROM t") == "2")
        }
    }
}
