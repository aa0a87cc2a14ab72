// Comparisons and rewinds of real servers in which a file is incomplete or missing.

import Glibc
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

extension RewindTests {
    /// A replica that crosses a timeline switch through the archive restores that segment from the new timeline.
    @Test(arguments: [false, true])
    func `an incomplete segment of the old timeline is no conflict`(isLocal: Bool) async throws {
        try await withReplicatingPair { old, new in
            try await old.value("INSERT INTO t VALUES (3)")
            let received = try #require(await old.value("SELECT pg_current_wal_lsn()").flatMap { LSN($0) })
            try await old.value("INSERT INTO t VALUES (2)")
            try await new.catchUp(with: old)
            let end = try #require(await old.value("SELECT pg_current_wal_flush_lsn()").flatMap { LSN($0) })
            try await old.crash()
            try await new.promote()
            try await old.startFollowing(new)
            try await old.catchUp(with: new)

            let range = WALRange(start: received, count: 0)
            let name = range.segmentFileName(on: Timeline(1), segmentSize: 16 << 20)
            let file = (isLocal ? old : new).server.files.walDirectory.appending(name).string
            try #require(truncate(file, off_t(range.offsetInSegment(segmentSize: 16 << 20))) == 0)
            try #require(truncate(file, 16 << 20) == 0)
            let comparison = await old.rewind.compareWAL(
                of: TimelineRange(timeline: Timeline(1), begin: .zero, end: end), ours: [Timeline(2)],
                theirs: [Timeline(2)], ServerAddress(new.endpoint), by: soon())
            #expect(comparison == .equal)
        }
    }

    /// After a timeline switch, a replica streams the segment of the fork again from its start.
    @Test func `an interrupted transfer of the new timeline's first segment loses no commit`() async throws {
        let (old, new, replica) = (try TestMember("old"), try TestMember("new"), try TestMember("replica"))
        try await withMembers(old, new, replica) {
            try await old.bootstrap()
            for standby in [new, replica] {
                try await standby.clone(from: old)
                try await standby.startFollowing(old)
            }
            try await old.value("CREATE TABLE t (id int)")
            let cut = try #require(await old.value("SELECT pg_current_wal_lsn()").flatMap { LSN($0) })
            try await old.value("INSERT INTO t SELECT generate_series(1, 1000)")
            for standby in [new, replica] { try await standby.catchUp(with: old) }
            try await old.crash()
            try await replica.crash()
            try await new.promote()

            let range = WALRange(start: cut, count: 0)
            let names = ["00000002.history", range.segmentFileName(on: Timeline(2), segmentSize: 16 << 20)]
            let files = names.map(replica.server.files.walDirectory.appending)
            for (name, file) in zip(names, files) {
                try AtomicFile.write(
                    file, FileReading.bytes(new.server.files.walDirectory.appending(name), limit: 32 << 20))
            }
            replica.takeOwnership(of: names.map { "pg_wal/\($0)" })
            try #require(truncate(files[1].string, off_t(range.offsetInSegment(segmentSize: 16 << 20))) == 0)
            try #require(truncate(files[1].string, 16 << 20) == 0)

            try await replica.database().server.postmaster.start(.standby(.nobody), timeout: .seconds(100))
            try await replica.promote()
            #expect(try await replica.value("SELECT count(*) FROM t") == "1000")
        }
    }

    /// The pg_rewind of PostgreSQL 13 copies no `PG_VERSION`.
    @Test func `a rewind brings back a database that only the former primary has dropped`() async throws {
        try await withReplicatingPair { old, new in
            try await old.value("CREATE DATABASE shop")
            let oid = try #require(await old.value("SELECT oid FROM pg_database WHERE datname = 'shop'"))
            try await old.value("CHECKPOINT")
            try await new.catchUp(with: old)
            try await new.promote()
            try await old.value("DROP DATABASE shop")
            try await old.stop()
            #expect(await old.rewind.run(from: ServerAddress(new.endpoint), by: soon(60)) == .rewound)
            let version = try FileReading.text(old.server.files.dataDirectory.appending("base/\(oid)/PG_VERSION"))
            #expect(version == "\(installedVersion / 10000)\n")
        }
    }
}
