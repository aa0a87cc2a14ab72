// Promotes real replicas that are busy with queries, or that accept no connections yet.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct BusyReplicaTests {
    private func status(_ database: LocalDatabase) async -> RunningServer? {
        await database.server.monitor.observe(leaderTimeline: nil, by: soon()).status.running
    }

    private func promote(_ database: LocalDatabase) async throws {
        let reservation = TimelineIDReservation(currentTimeline: Timeline(1), in: nil, wasStandbyCluster: false)
        try await database.server.postmaster.promote(reservation, by: soon(60)) {}
    }

    @Test(arguments: [
        ("BEGIN; SELECT * FROM t", ["ALTER TABLE t ADD other int"]),
        ("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1", ["DELETE FROM t", "VACUUM (TRUNCATE off) t"]),
        (
            "BEGIN; DECLARE c CURSOR FOR SELECT * FROM t; FETCH c",
            ["BEGIN; INSERT INTO t VALUES (9); ROLLBACK", "VACUUM t"]
        ),
    ])
    func `a query that blocks the replay is reported, and the promotion terminates only that`(
        query: String, conflicting: [String]
    ) async throws {
        try await withReplicatingPair { old, new in
            try await new.value("ALTER SYSTEM SET max_standby_streaming_delay = -1")
            try await new.value("SELECT pg_reload_conf()")
            let database = try await new.database()
            let blocking = try await SQLConnection.openAsApplication(new.superuser, by: soon())
            let idle = try await SQLConnection.openAsApplication(new.superuser, by: soon())
            try await blocking.execute(query, by: soon())
            #expect(try #require(await status(database)?.standby).isReplayBlocked == nil)
            for statement in conflicting + ["INSERT INTO t VALUES (2)"] { try await old.value(statement) }
            try await eventually("the conflict") { await status(database)?.standby?.isReplayBlocked == true }
            try await old.stop()

            try await promote(database)
            #expect(try await idle.execute("SELECT max(id) FROM t", by: soon()).first?[0] == "2")
            await #expect(throws: SQLError.self) { try await blocking.execute("SELECT 1", by: soon()) }
        }
    }

    @Test func `a replica that waits for a snapshot reports its LSN, and is promoted with all commits`() async throws {
        let (old, new) = (try TestMember("old"), try TestMember("new"))
        try await withMembers(old, new) {
            try await old.bootstrap()
            try await old.value("CREATE TABLE t (id int)")
            let batch = try await SQLConnection.openAsApplication(old.superuser, by: soon())
            let savepoints = String(repeating: "SAVEPOINT s; INSERT INTO t VALUES (0);", count: 70)
            try await batch.execute("BEGIN; " + savepoints, by: soon())
            try await new.clone(from: old)
            let recovery = RecoveryConfiguration.following(old.endpoint, new.server, useSlots: false)
            _ = try await new.configuration.apply(DesiredConfiguration(parameters: new.parameters, recovery: recovery))
            _ = try await Postmaster.start(
                ServerParameters.launchConfiguration(new.server, new.parameters), binaries: new.programs)
            try await eventually("streaming") {
                try await old.value("SELECT state FROM pg_stat_replication") == "streaming"
            }
            let database = try await new.database()

            try await old.value("INSERT INTO t VALUES (1)")
            let end = try #require(try await old.value("SELECT pg_current_wal_flush_lsn()").flatMap { LSN($0) })
            try await eventually("the LSN") { await status(database)?.position ?? .zero >= end }
            #expect(await status(database)?.loginRefusal == .awaitingSnapshot)
            try await old.crash()
            #expect(await status(database)?.position ?? .zero >= end)

            // The setting cannot take effect while the checkpointer is stalled.
            let names = SynchronousStandbyNamesSource.managedByAgent("ANY 1 (other)")
            let commit = database.server.synchronousCommit
            try await database.server.replication.follow(.nobody, restart: false)
            let children = await database.base.tracker.postmaster?.children()
            let checkpointer = try #require(children?.first { $0.isCheckpointer }).pid
            kill(checkpointer, SIGSTOP)
            await #expect(throws: JobFailure.self) { try await commit.setSynchronousNames(names, by: soon(2)) }
            kill(checkpointer, SIGCONT)
            try await commit.setSynchronousNames(names, by: soon())

            try await promote(database)
            #expect(try await new.value("SELECT string_agg(id::text, ',') FROM t") == "1")
            let writer = try await SQLConnection.openAsApplication(new.superuser, by: soon())
            let insert = Task { try await writer.execute("INSERT INTO t VALUES (2)", by: soon()) }
            defer { insert.cancel() }
            try await eventually("the commit waits for a standby") {
                try await new.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") == "1"
            }
            await batch.close()
        }
    }
}
