// The WAL samples and the pg_waldump output that a divergence check uses.

import PatroniClusterModel
import PatroniHA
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

@Suite(.fewAtATime) struct WalDumpTextTests {
    private let line =
        "rmgr: XLOG        len (rec/tot):    114/   114, tx:          0, lsn: 0/0182E220, prev 0/0182E1E8, desc: "
        + "CHECKPOINT_SHUTDOWN redo 0/182E220; tli 1; prev tli 1; fpw true; xid 0:734; oid 13013; shutdown"

    @Test(arguments: [
        "pg_waldump: error: error in WAL record at 0/182E220: invalid record length at 0/182E298: wanted 24, got 0",
        "pg_waldump: error: error in WAL record at 0/182E220: invalid record length at 0/182E298: "
            + "expected at least 24, got 0",
        "pg_waldump: fatal: error in WAL record at 0/182E220: record with incorrect prev-link 0/1000028 at 0/182E298",
        "pg_waldump: error: error in WAL record at 0/0182E220: invalid record length at 0/0182E298: "
            + "expected at least 24, got 0",
        "pg_waldump: error: error in WAL record at 0/182E220: invalid magic number 0000 in WAL segment "
            + "000000010000000000000001, LSN 0/182E298, offset 8544920",
    ])
    func `the end of the last record is where pg_waldump stops`(_ complaint: String) {
        let end = WALDump.end(ofLastRecord: LSN("0/182E220") ?? .zero, output: line + "\n", errors: complaint + "\n")
        #expect(end == LSN("0/182E298"))
    }

    @Test func `a complaint that names no end, or is about another record, tells nothing`() {
        for complaint in [
            "pg_waldump: error: error in WAL record at 0/182E220: out of memory",
            "pg_waldump: error: error in WAL record at 0/182E2F0: invalid record length at 0/182E298: wanted 24, got 0",
        ] {
            let end = WALDump.end(ofLastRecord: LSN("0/182E220") ?? .zero, output: line + "\n", errors: complaint)
            #expect(end == nil)
        }
    }

    @Test func `a record that is not the last has no end that counts`() {
        let end = WALDump.end(ofLastRecord: LSN("0/182E220") ?? .zero, output: line + "\n" + line + "\n", errors: "")
        #expect(end == nil)
    }
}
