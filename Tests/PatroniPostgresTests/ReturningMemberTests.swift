// Real servers whose WAL, databases or configuration files are in an unusual state when the leader changes.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct ReturningMemberTests {
    private let formerPrimary = FormerPrimaryTests()

    private func withPair(_ body: (_ first: TestMember, _ second: TestMember) async throws -> Void) async throws {
        let (first, second) = (try TestMember("first"), try TestMember("second"))
        try await withMembers(first, second) {
            try await first.bootstrap()
            try await second.clone(from: first)
            try await second.startFollowing(first)
            try await first.value("CREATE TABLE t AS SELECT generate_series(1, 10) AS id")
            try await second.catchUp(with: first)
            try await body(first, second)
        }
    }

    @Test func `a former primary reports the part of its last record that it has flushed`() async throws {
        try await withPair { primary, _ in
            let session = try await SQLConnection.open(primary.superuser, by: soon(), time: time)
            let flushed = try await eventually("a flush inside a record") { () -> LSN? in
                let insert = "BEGIN; SELECT pg_logical_emit_message(true, 'test', repeat('x', 100000))"
                _ = try await session.execute(insert, by: soon())
                await time.sleep(until: time.now + .seconds(1))
                let lsn = try await primary.value("SELECT pg_current_wal_flush_lsn()").flatMap { LSN($0) }
                return lsn.flatMap { $0.rawValue % 8192 == 0 ? $0 : nil }
            }
            try await primary.crash()
            await session.close()

            let database = try await primary.database()
            try await formerPrimary.startAsReplica(database)
            let status = await database.server.monitor.observe(leaderTimeline: nil, by: soon()).status
            let progress = try #require(status.running?.standby)
            #expect(try #require(progress.endOfWrittenWAL) >= flushed || progress.replayed > flushed)
        }
    }

    @Test func `an incomplete copy of a segment is not a conflicting timeline`() async throws {
        try await withPair { leader, replica in
            let end = try #require(await replica.value("SELECT pg_last_wal_replay_lsn()").flatMap { LSN($0) })
            try await replica.value("SELECT pg_wal_replay_pause()")
            let tail = WALRange(start: LSN(end.rawValue - 24), count: 24)
            let file = tail.segmentFileName(on: Timeline(1), segmentSize: 16 << 20)
            try DurableFile.overwrite(
                replica.server.files.walDirectory.appending(file), at: tail.offsetInSegment(segmentSize: 16 << 20),
                with: [UInt8](repeating: 0, count: tail.count))

            let database = try await replica.database()
            #expect(await database.server.rewinder.divergence(from: formerPrimary.member(leader)) == Divergence.none)
        }
    }

    @Test func `a crashed primary without template1 is rewound`() async throws {
        try await withPair { crashed, leader in
            try await crashed.value("ALTER DATABASE template1 RENAME TO renamed")
            try await crashed.value("CHECKPOINT")
            try await leader.catchUp(with: crashed)
            try await leader.promote()
            try await leader.value("CHECKPOINT")
            try await crashed.value("INSERT INTO t VALUES (11)")
            try await crashed.crash()

            let database = try await crashed.database()
            #expect(await database.server.rewinder.rewind(from: formerPrimary.member(leader)) == .rewound)
        }
    }

    @Test func `a tool outlives the reader of its progress`() async throws {
        let tool = OrphanedTool.shellArguments(running: "/bin/sh", ["-c", "sleep 0.2; echo progress; echo done >&2"])
        let run = ProgramRun(["/bin/sh", "-c", #""$@" | true"#, "sh", "/bin/sh"] + tool)
        #expect(try await run.result(by: soon()).errorOutput.contains("done"))
    }

    @Test func `a standby that ignores reloads does not confirm that it has stopped replicating`() async throws {
        try await withPair { _, standby in
            let replication = try await standby.database().server.replication
            let file = standby.server.files.baseConfigurationFile
            let original = try FileReading.text(file)
            try DurableFile.overwrite(file, at: original.utf8.count, with: Array("misspelled = 1\n".utf8))
            #expect(await !replication.canReload(by: soon()))
            await #expect(throws: JobFailure.self) { try await replication.stopWALReceiver(by: time.now + .seconds(1)) }

            try DurableFile.overwrite(file, at: original.utf8.count, with: Array("#".utf8))
            #expect(await replication.canReload(by: soon()))
            try await replication.stopWALReceiver(by: soon())
        }
    }
}
