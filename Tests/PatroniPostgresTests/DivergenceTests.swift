// The WAL samples of a divergence check, and members that it must not refuse.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite struct WALSampleTests {
    private static func lsn(_ text: String) -> LSN { LSN(text) ?? .zero }

    @Test func `the first record and the last page are sampled, each within its own file`() {
        let size: UInt64 = 0x100_0000
        func pieces(_ begin: String, _ end: String) -> [WALRange] {
            WALRange.samples(from: Self.lsn(begin), to: Self.lsn(end), segmentSize: size)
        }
        #expect(
            pieces("0/5000028", "2/6000100") == [
                WALRange(start: Self.lsn("0/5000028"), count: 1024), WALRange(start: Self.lsn("2/6000000"), count: 256),
            ])
        #expect(
            pieces("0/5FFFFF0", "0/6000000") == [
                WALRange(start: Self.lsn("0/5FFFFF0"), count: 16), WALRange(start: Self.lsn("0/5FFFFF0"), count: 16),
            ])
        #expect(pieces("0/0", "0/2800000") == [WALRange(start: Self.lsn("0/27FE000"), count: 8192)])
        #expect(pieces("0/2", "0/2").isEmpty)
        let piece = WALRange(start: Self.lsn("2/6000100"), count: 1)
        #expect(piece.segmentFileName(on: Timeline(18), segmentSize: size) == "000000120000000200000006")
        #expect(piece.offsetInSegment(segmentSize: size) == 256)
        #expect(piece.segmentFileName(on: Timeline(1), segmentSize: 0x4000_0000) == "000000010000000200000000")
    }
}

@Suite(.fewAtATime) struct UndivergedMemberTests {
    private func verdict(on member: TestMember, endingAt end: LocalWALEnd, against leader: TestMember) async
        -> DivergenceVerdict
    {
        await member.rewind.checkDivergence(end, against: ServerAddress(leader.endpoint), by: soon())
    }

    private func flushedLSN(of member: TestMember) async throws -> LSN {
        try #require(try await member.value("SELECT pg_current_wal_flush_lsn()").flatMap { LSN($0) })
    }

    @Test func `the comparison succeeds although the leader refuses SQL sessions`() async throws {
        try await withReplicatingPair { leader, replica in
            let end = LocalWALEnd.standby(Timeline(1), replayed: try await flushedLSN(of: leader))
            try await leader.value("UPDATE pg_database SET datallowconn = false")
            #expect(await verdict(on: replica, endingAt: end, against: leader) == .notDiverged)
        }
    }

    @Test func `a snapshot of the leader can follow it, unless it has written WAL of its own`() async throws {
        try await withReplicatingPair { copy, leader in
            try await copy.stop()
            try await leader.promote()
            try await leader.value("INSERT INTO t VALUES (2)")
            let end = try await flushedLSN(of: leader)
            let last = WALRange(start: LSN(end.rawValue - 1), count: 1)
            let name = last.segmentFileName(on: Timeline(2), segmentSize: 1 << 24)
            var bytes = try FileReading.readRange(
                of: leader.server.files.walDirectory.appending(name), from: 0, count: 1 << 24)
            try await leader.value("INSERT INTO t VALUES (3)")
            for isPrefix in [true, false] {
                if !isPrefix { bytes[last.offsetInSegment(segmentSize: 1 << 24)] ^= 1 }
                try AtomicFile.write(copy.server.files.walDirectory.appending(name), bytes)
                let result = await verdict(on: copy, endingAt: .formerPrimary(Timeline(2), end: end), against: leader)
                #expect((result == .notDiverged) == isPrefix, "\(result)")
            }
        }
    }

    @Test func `the archive shows that a snapshot is a copy of the leader`() async throws {
        try await withReplicatingPair { leader, copy in
            try await leader.value("INSERT INTO t VALUES (2)")
            let part = TimelineRange(timeline: Timeline(1), begin: .zero, end: try await flushedLSN(of: leader))
            try await copy.catchUp(with: leader)
            let wal = leader.server.files.walDirectory
            for (command, isContinued) in [
                ("cp \(wal)/%f %p", true), ("head -c 16M /dev/zero > %p", false), ("false", false),
            ] {
                var server = copy.server
                server.settings.recoveryConfiguration["restore_command"] = .string(command)
                let rewind = Rewind(server: server, binaries: copy.programs, logger: testLogger)
                #expect(await rewind.isContinuedInArchive(part) == isContinued, "\(command)")
            }
        }
    }

    @Test func `old pages after a segment switch are not compared`() async throws {
        try await withReplicatingPair { leader, replica in
            try await leader.value("INSERT INTO t VALUES (2)")
            let name = try #require(try await leader.value("SELECT pg_walfile_name(pg_switch_wal())"))
            try await leader.value("INSERT INTO t VALUES (3)")
            try await replica.catchUp(with: leader)
            let path = replica.server.files.walDirectory.appending(name)
            let start = try FileReading.readRange(of: path, from: 0, count: (1 << 24) - 8192)
            try AtomicFile.write(path, start + start.prefix(8192))
            let end = LSN(try #require(LSN(startOfSegment: name, size: 1 << 24)).rawValue + 1 << 24)
            #expect(
                await verdict(on: replica, endingAt: .standby(Timeline(1), replayed: end), against: leader)
                    == .notDiverged)
        }
    }
}
