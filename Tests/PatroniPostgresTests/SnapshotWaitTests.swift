// A real server that has consistent data after an outage, but cannot accept connections without a primary.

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

@Suite(.fewAtATime) struct SnapshotWaitTests {
    @Test(arguments: [true, false])
    func `a crashed primary that waits for a snapshot without an upstream is promoted`(updatesTitles: Bool) async throws
    {
        try await withWaitingServer(updatesTitles: updatesTitles) { member, database in
            let reservation = TimelineIDReservation(currentTimeline: Timeline(1), in: nil)
            try await database.server.postmaster.promote(reservation, by: soon(60)) {}
            #expect(try await member.value("SELECT string_agg(id::text, ',') FROM t") == "1")
        }
    }

    @Test func `the divergence check waits for a slow WAL scan, but not for a stalled or cancelled one`() async throws {
        try await withWaitingServer { member, database in
            // The server is its own upstream, so a check that completes the scan fails when it connects.
            let upstream = try #require(
                StandbyClusterSource(["host": "127.0.0.1", "port": .int(Int64(member.server.settings.port))]))
            let rewinder = database.server.rewinder
            let afterScan = await rewinder.divergence(from: upstream)

            let slow = try (1...4).map { try BlockedSegment($0, of: member) }
            let check = Task { await rewinder.divergence(from: upstream) }
            for segment in slow {
                try await Task.sleep(for: .seconds(2))
                segment.release()
            }
            #expect(await check.value == afterScan)

            let stalled = try BlockedSegment(1, of: member)
            defer { stalled.release() }
            let failure = "could not determine the end of the local WAL"
            #expect(
                await rewinder.divergence(from: upstream)
                    == .comparisonFailed("\(failure): reading the data directory made no progress for 5 s"))

            let cancelled = Task { await rewinder.divergence(from: upstream) }
            try await Task.sleep(for: .seconds(2))
            cancelled.cancel()
            #expect(await cancelled.value == .comparisonFailed("\(failure): the task was cancelled"))
        }
    }

    @Test func `a replica that lacks WAL before its consistent point stays in the state starting`() async throws {
        let member = try TestMember("only")
        try await withMembers(member) {
            try await member.bootstrap()
            var segments: [String] = []
            for number in 1...3 {
                try await member.value("SELECT pg_switch_wal()")
                try await member.value("CREATE TABLE t\(number) AS SELECT 1")
                segments.append(
                    try #require(try await member.value("SELECT pg_walfile_name(pg_current_wal_flush_lsn())")))
            }
            try await member.crash()
            // The first start sets the consistent point to the end of the WAL, and leaves the checkpoint where it is.
            let server = try await member.database().server
            try await server.postmaster.start(.standby(.nobody), timeout: .seconds(60))
            try await server.postmaster.stop(.immediate, by: soon())
            try DurableFile.remove(member.server.files.walDirectory.appending(segments[0]))

            try await server.postmaster.start(.standby(.nobody), timeout: .seconds(6))
            #expect(await server.monitor.observe(leaderTimeline: nil, by: soon()).status == .starting)
        }
    }

    private func withWaitingServer(
        updatesTitles: Bool = true, _ body: (TestMember, LocalDatabase) async throws -> Void
    ) async throws {
        let member = try TestMember("only")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("ALTER SYSTEM SET update_process_title = \(updatesTitles)")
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
            try await body(member, database)
            await batch.close()
        }
    }
}

/// A FIFO in `pg_wal` that blocks a scan until it is released. Its name sorts before the real segments.
private struct BlockedSegment {
    private let path: String

    init(_ digit: Int, of member: TestMember) throws {
        path = "\(member.server.files.dataDirectory)/pg_wal/\(String(repeating: "0", count: 23))\(digit)"
        try #require(mkfifo(path, 0o600) == 0)
    }

    func release() {
        let descriptor = open(path, O_RDWR | O_CLOEXEC)
        unlink(path)
        close(descriptor)
    }
}
