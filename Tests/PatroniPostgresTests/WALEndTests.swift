// "Nothing was lost" requires that the WAL was read to its known end.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniWAL
@testable import PatroniWALRecovery

@Suite(.fewAtATime) struct WALEndTests {
    private static let largeRecord = "SELECT pg_logical_emit_message(false, 'x', repeat('x', 100000))"

    private func insertPosition(_ member: TestMember) async throws -> LSN {
        try #require(LSN(try await member.value("SELECT pg_current_wal_insert_lsn()") ?? ""))
    }

    private func folder(_ member: TestMember) throws -> WALDirectory {
        try WALDirectory(member.server.files.walDirectory, timelines: [Timeline(1)])
    }

    /// Fills `count` pages with zeros, beginning with the second page after `position`.
    private func erasePages(_ count: Int, after position: LSN, of member: TestMember) throws {
        let wal = try folder(member)
        let page = wal.header.pageSize
        let start = LSN((position.rawValue / page + 2) * page)
        let file = open("\(wal.path)/\(try #require(wal.fileName(of: wal.segment(of: start))))", O_WRONLY)
        defer { close(file) }
        let zeros = [UInt8](repeating: 0, count: count * Int(page))
        #expect(pwrite(file, zeros, zeros.count, off_t(start.rawValue % wal.segmentSize)) == zeros.count)
    }

    @Test func `commits after a record that a crash interrupted are counted`() async throws {
        let member = try TestMember("old")
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("CREATE TABLE t (id int); SELECT pg_switch_wal()")
            try await member.value("CHECKPOINT")
            let fork = try await insertPosition(member)
            try await member.value(Self.largeRecord + ", txid_current()")
            try await member.crash()
            try erasePages(20, after: fork, of: member)
            #expect(await member.rewind.recoverInSingleUserMode(by: soon(60)) == nil)
            try await member.startAsPrimary()
            for id in 1...3 { try await member.value("INSERT INTO t VALUES (\(id))") }

            let reading = DivergedWALScanner(wal: try folder(member), divergenceLSN: fork, deadline: soon(), time: time)
            #expect(reading.mightHaveDivergedTransactions())
            let (rows, problems) = try reading.countRows(from: reading.findScanStart())
            #expect(rows.transactionCount == 3)
            #expect(problems == [])
        }
    }

    @Test(arguments: [false, true])
    func `damaged WAL is kept, and is never reported as no loss`(hasLaterCommit: Bool) async throws {
        let later = hasLaterCommit ? [Self.largeRecord, "INSERT INTO t VALUES (3)"] : []
        var damaged = LSN.zero
        let tests = LostWALTests()
        try await tests.split(
            alone: [],
            then: { old in
                try await old.value("SELECT pg_switch_wal()")
                damaged = try await insertPosition(old)
                for statement in [Self.largeRecord, "INSERT INTO t VALUES (2)"] + later {
                    try await old.value(statement)
                }
            },
            { old, new, fork in
                // The first record has 13 pages, so this erases its end and the commit after it.
                try erasePages(14, after: damaged, of: old)
                let tail = await tests.keeper(old).preserveWAL(
                    after: fork, catalogServer: old.rewind.sourceConnection(ServerAddress(new.endpoint)))
                #expect(tail.lossSummary?.transactionCount == (hasLaterCommit ? 1 : nil))
                #expect(tail.problems.contains { $0.hasPrefix("the WAL is corrupt or missing at") })
                #expect(try #require(tail.endLSN) >= fork.minimumLocalWALEnd)
                #expect(tail.preservedWALDirectory != nil)
            })
    }

    @Test func `a timeout leaves the loss unknown and keeps all of the WAL`() async throws {
        let tests = LostWALTests()
        try await tests.split(alone: ["SELECT pg_switch_wal()", "INSERT INTO t VALUES (2)"]) { old, new, fork in
            var keeper = tests.keeper(old)
            keeper.readTimeout = .zero
            let tail = await keeper.preserveWAL(
                after: fork, catalogServer: old.rewind.sourceConnection(ServerAddress(new.endpoint)))
            #expect(tail.lossSummary == nil)
            let copy = try WALDirectory(FilePath(try #require(tail.preservedWALDirectory)), timelines: tail.timelines)
            let reading = DivergedWALScanner(wal: copy, divergenceLSN: tail.forkLSN, deadline: soon(), time: time)
            #expect(try reading.countRows(from: try #require(tail.preservedStartLSN)).rows.transactionCount == 1)
        }
    }

    @Test func `a large logical message is verified without being retained`() async throws {
        let member = try TestMember("old")
        try await withMembers(member) {
            try await member.bootstrap()
            let start = try await insertPosition(member)
            try await member.value("SELECT pg_logical_emit_message(true, 'x', repeat('x', 6000000))")
            let wal = try folder(member)
            var reader = WALReader(wal.header, wal, from: start)
            var (largest, commits) = (0, 0)
            while let record = reader.next() {
                largest = max(largest, record.bytes.count)
                if record.commitsOrPrepares(reader.format) { commits += 1 }
            }
            #expect(commits == 1)
            #expect((4_000_000..<5_000_000).contains(largest))
        }
    }
}
