// The files and processes of a major upgrade, without a database in the directories.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import SystemPackage
import Testing

@testable import PatroniMajorUpgrade
@testable import PatroniPostgres
@testable import PatroniSupport

@Suite struct UpgradeFilesTests {
    /// `data` holds version 15 and the staged directory version 17.
    private func with(_ body: (FilePath, UpgradeLayout) async throws -> Void) async throws {
        var template = Array("/tmp/upgrade-XXXXXX".utf8CString)
        let root = FilePath(String(cString: try #require(mkdtemp(&template))))
        defer { try? FileTree.remove(root) }
        try write(["data/PG_VERSION": "15\n", "data.upgrade-data/PG_VERSION": "17\n"], in: root)
        let layout = UpgradeLayout(dataDirectory: FilePath("\(root)/data/"))
        try layout.workspace.create()
        try await body(root, layout)
    }

    private func write(_ files: [String: String], in root: FilePath) throws {
        for (name, text) in files {
            try FileTree.create(root.appending(name).removingLastComponent())
            try AtomicFile.write(root.appending(name), text)
        }
    }

    private func text(_ root: FilePath, _ name: String) -> String? {
        try? FileReading.text(root.appending(name))
    }

    private func converted(_ root: FilePath, wal: FilePath? = nil) throws -> UpgradedClusterMarker {
        UpgradedClusterMarker(
            systemIdentifier: try #require(SystemIdentifier("7000000000000000002")), oldVersion: 15,
            binDirectory: "/usr/17/bin",
            oldDataDestination: root.appending("data-old-15"), walDirectory: wal, oldDataDeletionScope: .everything)
    }

    @Test func `the directories are siblings of the real data directory`() async throws {
        try await with { root, layout in
            #expect(layout.workspace.path == root.appending("data.upgrade"))
            #expect(layout.blockers(version: 17) == [] && text(root, "data/PG_VERSION") == "15\n")
            try #require(symlink("missing/", "\(root)/link") == 0)
            #expect(
                UpgradeLayout(dataDirectory: FilePath("\(root)/link/")).newClusterStagingDirectory
                    == root.appending("missing.upgrade-data")
            )
        }
    }

    @Test func `layouts that cannot be exchanged are obstacles`() async throws {
        try await with { root, layout in
            try write(
                ["space/PG_17_1/1": "", "data/inner/1": "", "data/pg_tblspc/.keep": "", "a$b/PG_VERSION": ""], in: root)
            for (target, link) in [("space", "pg_tblspc/1"), ("data/inner", "pg_wal"), ("space", "base")] {
                try #require(symlink("\(root)/\(target)", "\(root)/data/\(link)") == 0)
            }
            let found = layout.blockers(version: 17)
            for name in ["space/PG_17_1", "data/inner", "data/base"] {
                #expect(found.contains { $0.message.contains(name) })
            }
            #expect(UpgradeLayout(dataDirectory: FilePath("\(root)/a$b")).blockers(version: 17).count == 1)
        }
    }

    @Test func `links and unknown files are carried over, and initdb's access rules never stay`() async throws {
        try await with { root, layout in
            try write(
                [
                    "rules": "strict", "data/tls/deep/server.key": "key", "data/admins": "alice",
                    "data/patroni.crt": "crt",
                    "data/log/old.log": "", "data/base/1": "", "data/standby.signal": "", "data/patroni.lease": "",
                    "data.upgrade-data/pg_hba.conf": "trust", "data.upgrade-data/pg_ident.conf": "initdb",
                ], in: root)
            try #require(symlink("../rules", "\(root)/data/pg_hba.conf") == 0)
            let files = AuxiliaryFileCopier(
                oldDirectory: layout.dataDirectory, newDirectory: layout.newClusterStagingDirectory,
                logDirectories: [layout.dataDirectory.appending("log")])
            for _ in 0..<2 { try files.copy() }
            #expect(
                try FileReading.entryNames(in: layout.newClusterStagingDirectory)
                    == ["PG_VERSION", "admins", "log", "patroni.crt", "pg_hba.conf", "tls"])
            #expect(FileReading.linkTarget(FilePath("\(layout.newClusterStagingDirectory)/pg_hba.conf")) == "../rules")
            #expect(
                text(layout.newClusterStagingDirectory, "pg_hba.conf") == "strict"
                    && text(layout.newClusterStagingDirectory, "tls/deep/server.key") == "key")
            #expect(
                text(layout.newClusterStagingDirectory, "log/old.log") == nil
                    && text(layout.newClusterStagingDirectory, "PG_VERSION") == "17\n")
        }
    }

    @Test func `only included files inside the new directory are edited`() async throws {
        try await with { root, layout in
            let base = "# gone = 1\r\n  Gone=5\r\ngone_not = 1\ninclude_dir = 'it''s'\ninclude '../outside.conf'\n"
            try write(
                ["base.conf": base, "it's/a.conf": "gone 1", "other.conf": "gone = 1"],
                in: layout.newClusterStagingDirectory)
            try write(["outside.conf": "gone = 1\nalso_gone = 2"], in: root)
            let files = SettingsFiles([layout.newClusterStagingDirectory.appending("base.conf")])
            #expect(files.names == ["gone", "gone_not", "also_gone"])
            #expect(try files.commentOut(["gone", "also_gone"], below: layout.newClusterStagingDirectory) == ["gone"])
            #expect(
                text(layout.newClusterStagingDirectory, "base.conf")
                    == base.replacing("  Gone", with: "# not supported by this PostgreSQL version:   Gone"))
            #expect(
                text(layout.newClusterStagingDirectory, "it's/a.conf")
                    == "# not supported by this PostgreSQL version: gone 1")
            #expect(text(layout.newClusterStagingDirectory, "other.conf") == "gone = 1")
            #expect(text(root, "outside.conf") == "gone = 1\nalso_gone = 2")
        }
    }

    @Test func `the old data directory does not keep the WAL reserve`() async throws {
        try await with { root, layout in
            try write(["pg_wal/pgsql_tmp.reserve": "", "pg_wal/00000002.history": ""], in: layout.dataDirectory)
            let marker = try converted(root, wal: nil)
            try marker.write(in: layout)
            let old = try marker.swapIntoPlace(in: layout, binaries: "/usr/15/bin")
            #expect(try FileReading.entryNames(in: old.appending("pg_wal")) == ["00000002.history"])
        }
    }

    @Test(arguments: 0...4) func `interrupted after any step, the exchange can be repeated`(_ steps: Int) async throws {
        try await with { root, layout in
            let (old, new) = ("000000010000000000000003", "000000020000000000000005")
            try write(["wal/\(old)": "old", "wal/archive_status/\(old).ready": "", "wal/notes": ""], in: root)
            try write(["pg_wal/\(new)": "new"], in: layout.newClusterStagingDirectory)
            try #require(symlink("\(root)/wal", "\(root)/data/pg_wal") == 0)
            let wal = try #require(try ExternalWALDirectory(layout).copyOldWALToWorkspace())
            let (converted, retired) = (try converted(root, wal: wal), root.appending("data-old-15"))
            try converted.write(in: layout)
            #expect(UpgradedClusterMarker.read(in: layout) == converted)
            if steps > 0 { try DurableFile.move(layout.dataDirectory, to: retired) }
            if steps > 1 { try ExternalWALDirectory(layout).replaceOldWALWithNew(in: wal, oldDataDirectory: retired) }
            if steps > 2 {
                try BinDirectoryOverride.write("/usr/17/bin", insteadOf: "/usr/15/bin", for: layout.dataDirectory)
            }
            if steps > 3 { try DurableFile.move(layout.newClusterStagingDirectory, to: layout.dataDirectory) }
            #expect(try converted.swapIntoPlace(in: layout, binaries: "/usr/15/bin") == retired)
            #expect(text(root, "data/PG_VERSION") == "17\n" && text(retired, "PG_VERSION") == "15\n")
            #expect(FileReading.linkTarget(FilePath("\(root)/data/pg_wal")) == wal)
            #expect(try FileReading.entryNames(in: wal) == [new, "notes"] && text(retired, "pg_wal/\(old)") == "old")
            #expect(!FileReading.exists(layout.workspace.path))
            #expect(
                BinDirectoryOverride.read(forDataDirectory: FilePath("\(root)/data"))
                    == BinDirectoryOverride(configuredDirectory: "/usr/15/bin", replacementDirectory: "/usr/17/bin"))
        }
    }

    @Test func `an upgrade that an earlier release has converted is completed`() async throws {
        try await with { root, layout in
            try FileTree.remove(layout.newClusterStagingDirectory)
            let marker = #"{"identifier":"7000000000000000002","old_version":15,"bin_dir":"/usr/17/bin"}"#
            try write(["data/PG_VERSION": "17\n", "converted": marker], in: layout.workspace.path)
            _ = try #require(UpgradedClusterMarker.read(in: layout)).swapIntoPlace(in: layout, binaries: "/usr/15/bin")
            #expect(text(root, "data/PG_VERSION") == "17\n" && text(root, "data-old-15/PG_VERSION") == "15\n")
        }
    }

    @Test func `a withdrawal restores the control file, but never removes a half-exchanged cluster`() async throws {
        try await with { root, layout in
            try write(["data/global/pg_control.old": "old"], in: root)
            try converted(root).write(in: layout)
            try DurableFile.move(layout.dataDirectory, to: FilePath("\(root)/aside"))
            await #expect(throws: (any Error).self) { try await layout.rollBack(time: SystemClock()) }
            #expect(text(layout.newClusterStagingDirectory, "PG_VERSION") == "17\n")
            try DurableFile.move(FilePath("\(root)/aside"), to: layout.dataDirectory)
            try await layout.rollBack(time: SystemClock())
            #expect(try FileReading.entryNames(in: root) == ["data"] && text(root, "data/global/pg_control") == "old")
        }
    }

    @Test func `the cleanup ends the upgrade's processes, and none that only names its directory`() async throws {
        try await with { _, layout in
            let arguments = ["-f", layout.workspace.path.appending(UpgradeWorkspace.hbaFileName).string]
            let reader = try DetachedProcess.start("/usr/bin/tail", arguments, environment: [:])
            defer { _ = try? reader.send(SIGKILL) }
            let tool = try DetachedProcess.start(
                "/usr/bin/tail", arguments,
                environment: [UpgradeWorkspace.processMarkerEnvironmentVariable: layout.workspace.path.string]
            )
            defer { _ = try? tool.send(SIGKILL) }
            try await layout.workspace.terminateProcesses(on: [layout.dataDirectory], time: SystemClock())
            #expect(tool.hasExited && !reader.hasExited)
        }
    }

    @Test func `the configured bin_dir is overridden until somebody changes it`() async throws {
        try await with { root, layout in
            let data = layout.dataDirectory.string
            try BinDirectoryOverride.write("/usr/17/bin", insteadOf: "/usr/15/bin", for: FilePath(data))
            // The second upgrade finds the first one's binaries in use.
            try BinDirectoryOverride.write("/usr/18/bin", insteadOf: "/usr/17/bin", for: FilePath(data))
            func folder(_ configured: String) throws -> String? {
                try write(["patroni.yml": "postgresql: {data_dir: '\(data)', bin_dir: '\(configured)'}\n"], in: root)
                return try ConfigurationLoader(path: "\(root)/patroni.yml", environment: [:]).load()
                    .values["postgresql"]?["bin_dir"]?.string
            }
            #expect(try folder("/usr/15/bin") == "/usr/18/bin")
            #expect(try folder("/usr/19/bin") == "/usr/19/bin")
        }
    }
}
