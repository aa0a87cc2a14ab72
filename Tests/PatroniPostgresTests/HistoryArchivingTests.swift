// Which histories the archive gets after a promotion that has left numbers out, and what a restore makes of them.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniSupport

@Suite("Histories in the archive", .fewAtATime) struct HistoryArchivingTests {
    /// Archives through a library where there is one: no program but the server can do that.
    private func member(_ name: MemberName, _ archive: String, restores: Bool = true) throws -> TestMember {
        try TestMember(name) { settings in
            settings.parameters["archive_mode"] = "on"
            if InstalledServer.version >= 15 {
                settings.parameters["archive_library"] = "basic_archive"
                settings.parameters["basic_archive.archive_directory"] = .string(archive)
            } else {
                settings.parameters["archive_command"] = .string("test ! -f \(archive)/%f && cp %p \(archive)/%f")
            }
            if restores { settings.recoveryConfiguration["restore_command"] = .string("cp \(archive)/%f %p") }
        }
    }

    /// Takes over from `old`, and leaves out the numbers up to `last`. `meanwhile`: between the one's end and the promotion.
    private func promote(
        _ new: TestMember, after old: TestMember, leavingOutUntil last: UInt32,
        _ meanwhile: () async throws -> Void = {}
    ) async throws {
        try await new.startFollowing(old)
        try await new.catchUp(with: old)
        // As long as it streams it looks at no history: as root, tests write what it may not read for a moment.
        let (wal, skipped) = (new.server.files.walDirectory, (2...last).map { Timeline($0) })
        try SkippedTimelines.writePlaceholders(for: skipped, parentTimeline: Timeline(1), in: wal)
        for timeline in skipped { giveToServer(HistoryFile.path(of: timeline, in: wal).string) }
        try await old.stop()
        try await meanwhile()
        try await new.promote()
    }

    private func archiving(_ member: TestMember) async throws -> TimelineHistoryArchiver {
        let archiver = TimelineHistoryArchiver.ArchiverCallbacks(try await member.postmaster(), member.superuser)
        return TimelineHistoryArchiver(member.server, member.programs, archiver, logger: testLogger)
    }

    private func giveToServer(_ path: String) {
        if geteuid() == 0, let user = SystemUser.named("postgres") { _ = chown(path, user.id, gid_t.max) }
    }

    private func histories(in archive: String) throws -> [String] {
        try FileReading.entryNames(in: FilePath(archive)).filter(OfflineWALArchiver.isHistoryFileName)
    }

    @Test func `a restore to the latest timeline gets past the numbers that were left out`() async throws {
        let archive = try makePostgresDirectory()
        defer { try? FileTree.remove(FilePath(archive)) }
        let (old, new, restored) = (
            try member("old", archive), try member("new", archive), try member("restored", archive)
        )
        try await withMembers(old, new, restored) {
            try await old.bootstrap()
            try await new.clone(from: old)
            try await restored.clone(from: old)
            try await promote(new, after: old, leavingOutUntil: 3)
            try await new.value("CREATE TABLE t AS SELECT 1 AS id")
            try await archiving(new).run(Timeline(4))
            let found = try histories(in: archive)
            #expect(found == ["00000002.history", "00000003.history", "00000004.history"])
            let order = found.map { FileReading.modificationTime(FilePath("\(archive)/\($0)"))?.microseconds ?? 0 }
            #expect(order == order.sorted(by: >), "at no time one of them was the last")

            try await new.value("SELECT pg_switch_wal()")
            try await restored.startFollowing(nil)
            try await eventually("the new timeline's rows") {
                try await restored.value("SELECT id FROM t") == "1"
            }
            // A predecessor that died before it had archived its history left the same gap.
            #expect(unlink("\(archive)/00000003.history") == 0)
            try await archiving(new).run(Timeline(4))
            #expect(try histories(in: archive) == found)
        }
    }

    @Test func `an archive that is configured after the promotion keeps its history files`() async throws {
        let archive = try makePostgresDirectory()
        defer { try? FileTree.remove(FilePath(archive)) }
        let (old, new) = (try TestMember("old"), try TestMember("new") { $0.parameters["archive_mode"] = "on" })
        try await withMembers(old, new) {
            try await old.bootstrap()
            try await new.clone(from: old)
            let (path, other) = ("\(archive)/00000003.history", "1\t0/2000000\tanother promotion\n")
            try AtomicFile.write(FilePath(path), other)
            giveToServer(path)
            try await promote(new, after: old, leavingOutUntil: 3)
            let server = try await new.database().server
            _ = await server.monitor.observe(leaderTimeline: nil, by: soon())

            // Like pgBackRest, this command overwrites a history file.
            var settings = new.server.settings
            settings.parameters["archive_command"] = .string("cp %p \(archive)/%f")
            settings.recoveryConfiguration["restore_command"] = .string("cp \(archive)/%f %p")
            await server.configuration.apply(settings, cluster: ClusterSettings(), force: false)
            try await eventually("the new timeline's file") { try histories(in: archive).contains("00000004.history") }
            // The next HA cycle does not follow at once.
            try await Task.sleep(for: .seconds(2))
            try await eventually("the missing file") {
                _ = await server.monitor.observe(leaderTimeline: nil, by: soon())
                return try histories(in: archive).contains("00000002.history")
            }
            #expect(try FileReading.text(FilePath(path)) == other)
        }
    }

    @Test(arguments: [true, false])
    func `a history that the archive has already stays, and holds up nothing`(_ canLook: Bool) async throws {
        let archive = try makePostgresDirectory()
        defer { try? FileTree.remove(FilePath(archive)) }
        let (old, new) = (try member("old", archive), try member("new", archive, restores: canLook))
        try await withMembers(old, new) {
            try await old.bootstrap()
            try await new.clone(from: old)
            let (path, other) = ("\(archive)/00000002.history", "1\t0/2000000\tanother promotion\n")
            try await promote(new, after: old, leavingOutUntil: 2) {
                try AtomicFile.write(FilePath(path), other)
                giveToServer(path)
            }
            var archiving = try await archiving(new)
            (archiving.maximumAttempts, archiving.failureTimeout) = (1, .milliseconds(500))
            await archiving.run(Timeline(3))
            #expect(try FileReading.text(FilePath(path)) == other)
            #expect(HistoryArchiveStatus.read(Timeline(2), in: new.server.files.archiveStatusDirectory) != .ready)
            let segment = try #require(try await new.value("SELECT pg_walfile_name(pg_current_wal_lsn())"))
            try await new.value("CREATE TABLE t AS SELECT 1 AS id")
            try await new.value("SELECT pg_switch_wal()")
            try await eventually("\(segment) in the archive") { FileReading.exists(FilePath("\(archive)/\(segment)")) }
        }
    }
}

@Suite("Files that wait for the archive") struct WaitingFileTests {
    private let data = "/tmp/patroni-waiting.\(UInt64.random(in: 0...UInt64.max))"
    private let history = "00000002.history"
    private let segment = "000000010000000000000003"

    private func withWaitingFiles(_ body: (OfflineWALArchiver) async throws -> Void) async throws {
        defer { try? FileTree.remove(FilePath(data)) }
        try FileTree.create(FilePath(data + "/pg_wal/archive_status"))
        for name in [history, segment] {
            try AtomicFile.write(FilePath("\(data)/pg_wal/\(name)"), "x")
            try AtomicFile.write(FilePath("\(data)/pg_wal/archive_status/\(name).ready"), "")
        }
        let settings = PostgresSettings(
            listenAddresses: "", port: 0, connectAddress: Endpoint(host: "", port: 0), dataDirectory: FilePath(data),
            passfile: ""
        )
        let programs = PostgresBinaries(binDirectory: "")
        try await body(OfflineWALArchiver(files: ServerFiles(settings), binaries: programs, logger: testLogger))
    }

    private func marks() throws -> [String] {
        try FileReading.entryNames(in: FilePath(data + "/pg_wal/archive_status"))
    }

    @Test func `an archive that does not answer is not waited for again`() async throws {
        try await withWaitingFiles { archiving in
            var archiving = archiving
            archiving.baseTimeout = .milliseconds(300)
            await archiving.archiveReadyFiles(command: "touch asked.%f; exec sleep 3600", by: .distantFuture)
            let asked = try FileReading.entryNames(in: FilePath(data)).filter { $0.hasPrefix("asked.") }
            let marks = try marks()
            #expect(asked == ["asked." + history])
            #expect(marks == [segment + ".ready", history + ".ready"].sorted())
        }
    }

    @Test(arguments: [true, false])
    func `a copy that has begun outlasts a timeout and a cancellation`(isCancelled: Bool) async throws {
        try await withWaitingFiles { archiving in
            var archiving = archiving
            archiving.baseTimeout = isCancelled ? .seconds(60) : .seconds(1)
            let copy = FilePath("\(data)/archived.\(history)")
            let task = Task { [archiving] in
                await archiving.archiveReadyFiles(
                    command: "(sleep 2; cat) < %p > archived.%f", by: .distantFuture)
            }
            try await eventually("the copy has begun") { FileReading.exists(copy) }
            if isCancelled { task.cancel() }
            await task.value
            let (contents, marks) = (try FileReading.text(copy), try marks())
            #expect(contents == "x")
            #expect(marks.contains(history + ".done"))
        }
    }

    @Test func `histories wait for the archive as segments do, and are not forgotten`() async throws {
        try await withWaitingFiles { archiving in
            #expect(await archiving.pendingFiles() == [history, segment])
            await archiving.clearArchiveStatus()
            var marks = try marks()
            #expect(marks == [history + ".ready"])
            await archiving.archiveReadyFiles(command: "cp %p archived.%f", by: soon())
            marks = try self.marks()
            #expect(marks == [history + ".done"])
            #expect(FileReading.exists(FilePath("\(data)/archived.\(history)")))
        }
    }
}
