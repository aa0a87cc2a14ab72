// Numbers that a promotion leaves out: what lies in pg_wal, and what is cleared away when nothing came of it.

import Glibc
import PatroniClusterModel
import PatroniPlatform
import SystemPackage
import Testing

@testable import PatroniPostgres

@Suite("Skipped timelines") struct SkippedTimelinesTests {
    private let wal = "/tmp/patroni-skipped.\(UInt64.random(in: 0...UInt64.max))"

    @Test func `a promotion that did not take place leaves nothing that keeps a standby from starting`() throws {
        try withFolder {
            try SkippedTimelines.writePlaceholders(
                for: [Timeline(4), Timeline(5)], parentTimeline: Timeline(3), in: FilePath(wal))
            #expect(names == ["00000003.history", "00000004.history", "00000005.history"])
            #expect(ready.isEmpty, "the archive must not get them before the new timeline's own")
            try AtomicFile.write(FilePath(wal + "/archive_status/00000004.history.ready"), "")
            #expect(HistoryFile.newest(in: FilePath(wal))?.timeline == Timeline(3), "nobody can follow the others")
            #expect(try SkippedTimelines.removeUnusedPlaceholders(in: FilePath(wal)) == [Timeline(5), Timeline(4)])
            #expect(names == ["00000003.history"])
            #expect(ready.isEmpty)
        }
    }

    @Test func `after the promotion they stay, for who comes from an older timeline`() throws {
        try withFolder {
            try SkippedTimelines.writePlaceholders(for: [Timeline(4)], parentTimeline: Timeline(3), in: FilePath(wal))
            try AtomicFile.write(FilePath(wal + "/00000005.history"), "3\t0/5000000\tno recovery target specified\n")
            #expect(HistoryFile.newest(in: FilePath(wal))?.timeline == Timeline(5))
            #expect(try SkippedTimelines.removeUnusedPlaceholders(in: FilePath(wal)).isEmpty)
            #expect(names == ["00000003.history", "00000004.history", "00000005.history"])
            #expect(ready.isEmpty)
        }
    }

    private var names: [String] {
        ((try? FileReading.entryNames(in: FilePath(wal))) ?? []).filter { $0 != "archive_status" }.sorted()
    }
    private var ready: [String] {
        ((try? FileReading.entryNames(in: FilePath(wal + "/archive_status"))) ?? []).sorted()
    }

    private func withFolder(_ body: () throws -> Void) throws {
        defer { try? FileTree.remove(FilePath(wal)) }
        #expect(mkdir(wal, 0o700) == 0 && mkdir(wal + "/archive_status", 0o700) == 0)
        try AtomicFile.write(FilePath(wal + "/00000003.history"), "2\t0/3000000\tno recovery target specified\n")
        try body()
    }
}
