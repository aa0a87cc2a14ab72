// The directory swap of a restore, without a database in the directories.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniMajorUpgrade
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniBackup
@testable import PatroniPostgres

@Suite struct StagedDataTests {
    /// Creates live and staged data, each with a tablespace. The live data has a WAL directory of its own.
    private func withDirectories(_ body: (FilePath) throws -> Void) throws {
        var template = Array("/tmp/restore-XXXXXX".utf8CString)
        let root = FilePath(String(cString: try #require(mkdtemp(&template))))
        defer { try? FileTree.remove(root) }
        let segment = "000000010000000000000002"
        for (name, text) in [
            "data/PG_VERSION": "15\n", "data/base/1": "live", "space/PG_15_1/2": "live", "wal/\(segment)": "live",
            "data.restore-data/PG_VERSION": "15\n", "data.restore-data/base/1": "staged",
            "space/data.restore-data/PG_15_1/2": "staged", "data.restore-data/pg_wal/\(segment)": "staged",
        ] {
            try FileTree.create(root.appending(name).parent)
            try AtomicFile.write(root.appending(name), text)
        }
        for (link, target) in [
            "data/pg_tblspc/9": "space", "data/pg_wal": "wal",
            "data.restore-data/pg_tblspc/9": "space/data.restore-data",
        ] {
            try FileTree.create(root.appending(link).parent)
            try #require(symlink(root.appending(target).string, root.appending(link).string) == 0)
        }
        try body(root)
    }

    private func stage(_ directory: String, in root: FilePath) throws -> StagedData {
        let layout = UpgradeLayout(restoring: root.appending("data"), staged: directory)
        try layout.workspace.create()
        try OwnershipMarker(of: layout.workspace.path).create()
        return StagedData(
            timeline: Timeline(2), directory: directory,
            walDirectory: try ExternalWALDirectory(layout).copyOldWALToWorkspace()?.string)
    }

    private func contents(of directory: FilePath) throws -> Set<String> {
        Set(
            try ["base/1", "pg_tblspc/9/PG_15_1/2", "pg_wal/000000010000000000000002"].map {
                try FileReading.text(directory.appending($0))
            })
    }

    @Test(arguments: [false, true]) func `pg_rewind cannot reach the kept files of a tablespace`(isInterrupted: Bool)
        throws
    {
        try withDirectories { root in
            let (data, link) = (root.appending("data"), root.appending("data/pg_tblspc/9"))
            let tablespaces = RewindTablespaces(dataDirectory: data)
            #expect(tablespaces.hasOtherFiles())
            try tablespaces.isolate()
            #expect(try FileReading.entryNames(in: link) == ["PG_15_1"])
            try FileTree.create(link.appending("data-timeline-7"))
            if isInterrupted {
                unlink(link.string)
                try #require(symlink(root.appending("space").string, link.string) == 0)
            }
            try tablespaces.restore()
            #expect(try contents(of: data) == ["live"] && FileReading.linkTarget(link) == root.appending("space"))
            #expect(try FileReading.entryNames(in: link).sorted() == ["PG_15_1", "data.restore-data"])
        }
    }

    @Test func `a change to the previous data is detected`() throws {
        try withDirectories { root in
            var staged = try stage("data.restore-data", in: root)
            let previous = PreviousData(
                path: try staged.swap(with: root.appending("data"), keepingAs: "data-timeline-1"))
            #expect(previous.fileChangedSinceItWasKept == nil)
            let file = root.appending("space/data-timeline-1/PG_15_1/2")
            let later = timespec(tv_sec: Int(time.wallTime.secondsSince1970) + 60, tv_nsec: 0)
            try #require(utimensat(AT_FDCWD, file.string, [later, later], 0) == 0)
            #expect(previous.fileChangedSinceItWasKept == file)
        }
    }

    @Test func `the slot history of an earlier release is read, and a change is stored`() throws {
        try withDirectories { root in
            let (file, path) = (SlotHistoryFile(dataDirectory: root), root.appending("patroni.suspended_slots"))
            #expect(try file.update(.init(), configured: ["a"]) { _ in }.names.isEmpty)
            try AtomicFile.write(path, "*\n")
            #expect(try file.update(.init(), configured: ["a", "b"]) { _ in }.names == ["a", "b"])
            _ = try file.update(.init(), configured: ["a", "b", "c"]) { $0.names.remove("a") }
            #expect(try FileReading.text(path) == "b\n")
        }
    }

    @Test func `the space for a base backup is compared with the size of the restored data`() async throws {
        var template = Array("/tmp/space-XXXXXX".utf8CString)
        let root = FilePath(String(cString: try #require(mkdtemp(&template))))
        defer { try? FileTree.remove(root) }
        try FileTree.create(root.appending("data/base"))
        let layout = UpgradeLayout(restoring: root.appending("data"))
        let capacity = try StagingSpace(in: layout).capacity
        #expect(try StagingSpace(in: layout).shortage() == nil)
        #expect(try StagingSpace(in: layout).shortage(forDatabaseBytes: capacity * 2) != nil)

        // A sparse file stands for a table that the restore removes.
        try AtomicFile.write(root.appending("data/base/1"), "")
        try #require(truncate(root.appending("data/base/1").string, Int(capacity * 2)) == 0)
        #expect(try StagingSpace(in: layout).shortage() != nil)
        #expect(try StagingSpace(in: layout).shortage(forDatabaseBytes: capacity / 2) == nil)
    }

    @Test(arguments: [true, false]) func `only the primary removes the files of a failed backup`(isPrimary: Bool)
        async throws
    {
        var template = Array("/tmp/repository-XXXXXX".utf8CString)
        let root = FilePath(String(cString: try #require(mkdtemp(&template))))
        defer { try? FileTree.remove(root) }
        let backups = root.appending("backup/shop")
        for name in [
            "20261F/backup.manifest", "20262F/pg_data", "backup.history/2026/20262F.manifest.zst", "20263F/pg_data",
        ] {
            try FileTree.create(backups.appending(name))
        }
        await #expect(throws: BackupError.self) {
            try await RepositoryDirectory(path: root, stanza: "shop") { isPrimary }.guardBackup(needing: .zero) {
                () throws(BackupError) in throw BackupError("failed", exitStatus: 1)
            }
        }
        let remaining = try FileReading.entryNames(in: backups).sorted()
        #expect(remaining == ["20261F", "20262F"] + (isPrimary ? [] : ["20263F"]) + ["backup.history"])
    }

    /// Each obstacle makes one step of the swap fail, which leaves the same state as a crash before that step.
    @Test(arguments: ["space/data-timeline-1/PG_15_1/x", "data.restore/link/x", "data.restore/new-wal/x"])
    func `an interrupted swap is completed from its record`(obstacle: String) throws {
        try withDirectories { root in
            let data = root.appending("data")
            var staged = try stage("data.restore-data", in: root)
            try FileTree.create(root.appending(obstacle))
            #expect(throws: FileError.self) { try staged.swap(with: data, keepingAs: "data-timeline-1") }
            #expect(!FileReading.exists(data))
            try FileTree.remove(root.appending(obstacle).parent)

            var recorded = try #require(try StagedData.read(in: UpgradeLayout(restoring: data)))
            let previous = try recorded.swap(with: data, keepingAs: "unused")
            #expect(previous == root.appending("data-timeline-1"))
            #expect(try contents(of: data) == ["staged"] && contents(of: previous) == ["live"])
            #expect(try FileReading.entryNames(in: root).sorted() == ["data", "data-timeline-1", "space", "wal"])
            #expect(try FileReading.entryNames(in: root.appending("space")).sorted() == ["PG_15_1", "data-timeline-1"])
        }
    }

    @Test(arguments: [false, true]) func `the WAL reserve is neither copied nor kept`(isWALExternal: Bool) throws {
        try withDirectories { root in
            let (data, reserve) = (root.appending("data"), "pg_wal/pgsql_tmp.reserve")
            if !isWALExternal {
                try DurableFile.remove(data.appending("pg_wal"))
                try DurableFile.move(root.appending("wal"), to: data.appending("pg_wal"))
            }
            try AtomicFile.write(data.appending(reserve), "")
            var staged = try stage("data.restore-data", in: root)
            let workspace = UpgradeLayout(restoring: data).workspace.path
            for name in try FileReading.entryNames(in: workspace) {
                #expect(!FileReading.exists(workspace.appending("\(name)/pgsql_tmp.reserve")))
            }
            let previous = try staged.swap(with: data, keepingAs: "data-timeline-1")
            #expect(try contents(of: previous) == ["live"] && !FileReading.exists(previous.appending(reserve)))
        }
    }

    @Test func `an undo swaps the previous data back, and keeps the restored data`() throws {
        try withDirectories { root in
            let data = root.appending("data")
            var restore = try stage("data.restore-data", in: root)
            _ = try restore.swap(with: data, keepingAs: "data-timeline-1")
            let layout = UpgradeLayout(restoring: data)
            #expect(try PreviousData.all(in: layout).map(\.path.fileName) == ["data-timeline-1"])
            var undo = try stage("data-timeline-1", in: root)
            let previous = try undo.swap(with: data, keepingAs: "data-timeline-2")
            #expect(try contents(of: data) == ["live"] && contents(of: previous) == ["staged"])
            #expect(FileReading.linkTarget(data.appending("pg_wal")) == root.appending("wal"))
            #expect(FileReading.linkTarget(data.appending("pg_tblspc/9")) == root.appending("space"))
        }
    }

    @Test(arguments: ["data.restore", "data.restore-data", "space/data.restore-data"])
    func `an operator's directory is neither used nor removed`(name: String) throws {
        try withDirectories { root in
            for staged in ["data.restore-data", "space/data.restore-data"] {
                try FileTree.remove(root.appending(staged))
            }
            let workspace = RestoreWorkspace(UpgradeLayout(restoring: root.appending("data")))
            try FileTree.create(root.appending("\(name)/base"))
            let error = #expect(throws: BackupError.self) { try workspace.create() }
            #expect(error?.message.contains(name) == true && !workspace.isOwned)
            try workspace.remove()
            #expect(FileReading.exists(root.appending("\(name)/base")))

            try FileTree.remove(root.appending(name))
            try workspace.create()
            #expect(workspace.isOwned)
            try workspace.remove()
            #expect(!FileReading.exists(root.appending("data.restore")))
        }
    }

    @Test(arguments: ["space/data-timeline-1", "space/data-timeline-1/PG_15_1"])
    func `previous data without its tablespace is detected`(removed: String) throws {
        try withDirectories { root in
            var restore = try stage("data.restore-data", in: root)
            let previous = try restore.swap(with: root.appending("data"), keepingAs: "data-timeline-1")
            try StagedData.requireTablespaceFiles(of: previous)
            #expect(PreviousData(path: previous).hasTablespaceFiles)
            try FileTree.remove(root.appending(removed))
            #expect(throws: FileError.self) { try StagedData.requireTablespaceFiles(of: previous) }
        }
    }

    @Test func `an operator's pgBackRest configuration is not overwritten`() throws {
        try withDirectories { root in
            let configuration = try PgBackRestConfiguration(
                repository: .directory("/repo"), stanza: "s", credentials: .init(), dataDirectory: "/data",
                workDirectory: root)
            try AtomicFile.write(configuration.file, "[global]\n")
            #expect(throws: BackupError.self) { try configuration.write() }
            #expect(try FileReading.text(configuration.file) == "[global]\n")
        }
    }

    @Test func `only the agent's own directories count as previous data`() throws {
        try withDirectories { root in
            for name in ["1", "1-2", "1.work", "1-copy", "x", ""] {
                try FileTree.create(root.appending("data-timeline-\(name)"))
                try OwnershipMarker(of: root.appending("data-timeline-\(name)")).create()
            }
            try FileTree.create(root.appending("data-timeline-3"))
            let found = try PreviousData.all(in: UpgradeLayout(restoring: root.appending("data")))
            #expect(found.map(\.path.fileName) == ["data-timeline-1", "data-timeline-1-2"])
        }
    }
}
