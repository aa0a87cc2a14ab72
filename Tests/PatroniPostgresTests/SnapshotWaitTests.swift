// A real server that has consistent data after an outage, but cannot accept connections without a primary.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct SnapshotWaitTests {
    @Test func `a crashed primary that waits for a snapshot without an upstream is promoted`() async throws {
        let member = try TestMember("only")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("CREATE TABLE t (id int)")
            let batch = try await SQLConnection.openAsApplication(member.superuser, by: soon())
            let savepoints = String(repeating: "SAVEPOINT s; INSERT INTO t VALUES (0);", count: 70)
            try await batch.execute("BEGIN; " + savepoints, by: soon())
            try await member.value("CHECKPOINT")
            try await member.value("INSERT INTO t VALUES (1)")
            let end = try #require(try await member.value("SELECT pg_current_wal_flush_lsn()").flatMap { LSN($0) })
            try await member.crash()

            let database = try await member.database()
            @Sendable func status() async -> RunningServer? {
                await database.server.monitor.observe(leaderTimeline: nil, by: soon()).status.running
            }
            try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(60))
            try await eventually("the LSN") { await status()?.position ?? .zero >= end }
            #expect(await status()?.loginRefusal == .awaitingSnapshot)
            let reservation = TimelineIDReservation(currentTimeline: Timeline(1), in: nil)
            try await database.server.postmaster.promote(reservation, by: soon(60)) {}
            #expect(try await member.value("SELECT string_agg(id::text, ',') FROM t") == "1")
            await batch.close()
        }
    }
}
