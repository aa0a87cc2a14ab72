// Copies that broke: what they have left goes wholly, wherever it is, and nothing of others.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniPostgres

/// Files with their folders below a new directory; `a -> b` is a link.
private func layOut(_ entries: [String]) throws -> String {
    let root = try makePostgresDirectory()
    for entry in entries {
        let parts = entry.split(separator: " -> ").map(String.init)
        let path = "\(root)/\(parts[0])"
        if parts.count == 2 {
            try FileTree.create(FilePath(path).parent)
            #expect(symlink(parts[1].hasPrefix("..") ? parts[1] : "\(root)/\(parts[1])", path) == 0)
        } else if path.hasSuffix("/") {
            try FileTree.create(FilePath(String(path.dropLast())))
        } else {
            try FileTree.create(FilePath(path).parent)
            try AtomicFile.write(FilePath(path), path.hasSuffix("PG_VERSION") ? "15\n" : "x")
        }
    }
    return root
}

@Suite struct UnfinishedCopyTests {
    @Test(arguments: [
        ([], false),
        (["data.copying"], false),
        // pg_basebackup, killed in a tablespace, in the data directory, and while it flushed.
        (["data/pg_wal/1"], false),
        (["data/pg_wal/1", "data.copying"], true),
        (["data/backup_label", "data/base/1/1"], true),
        (["data/backup_label", "data/global/pg_control", "data/backup_manifest.tmp"], true),
        // Complete.
        (["data/backup_label", "data/global/pg_control", "data/backup_manifest"], false),
        (["data/backup_label", "data/global/pg_control"], false),
        // A server was started there: what it lacks only an operator can judge.
        (["data/backup_label", "data/base/1/1", "data/postmaster.opts", "data.copying"], false),
        (["data/backup_label", "data/global/pg_control", "data/backup_manifest.tmp", "data/postmaster.opts"], false),
        // A removal that was killed.
        (["data/global/pg_control.removed", "data/postmaster.opts"], true),
        (["data/global/pg_control.removed", "data/global/pg_control"], false),
    ]) func `what is no database yet gives way to the next copy`(_ files: [String], _ isUnfinished: Bool) async throws {
        let root = try layOut(files)
        #expect(IncompleteDataDirectory.isAbandoned(FilePath("\(root)/data")) == isUnfinished)
        if isUnfinished {
            let reader = ControlDataReader(dataDirectory: FilePath("\(root)/data"), binaries: installedPrograms)
            #expect(await reader.inspect(by: soon()) == .empty)
            #expect(try await DataDirectoryRemoval.remove(FilePath("\(root)/data")) == .removed)
            #expect(try FileReading.entryNames(in: FilePath(root)) == [])
        }
        try FileTree.remove(FilePath(root))
    }
}

@Suite struct FilledDirectoryTests {
    /// By the name on its command line, or by a file that is open for writing.
    @Test(arguments: ["sleep 600; :' x --datadir=DATA", "exec sleep 600' >DATA/base/2"])
    func `what a restore still fills is nobody's to take`(_ command: String) async throws {
        let root = try layOut(["data/backup_label", "data/base/1"])
        let data = "\(root)/data"
        #expect(IncompleteDataDirectory.isAbandoned(FilePath(data)))
        let script = "sh -c '\(command.replacing("DATA", with: data))"
        try AtomicFile.write(FilePath("\(root)/restore"), script)
        let restore = try DetachedProcess.start("/bin/sh", ["\(root)/restore"], environment: ["PATH": "/usr/bin:/bin"])
        try await eventually("the restore runs") { !IncompleteDataDirectory.isAbandoned(FilePath(data)) }
        kill(-restore.pid, SIGKILL)
        try await eventually("it is gone") { IncompleteDataDirectory.isAbandoned(FilePath(data)) }
        try FileTree.remove(FilePath(root))
    }
}

@Suite struct OutsideFolderTests {
    @Test func `a tablespace that another database uses stays`() async throws {
        let root = try layOut([
            "data/PG_VERSION", "data/pg_tblspc/1 -> space", "other/PG_VERSION", "other/pg_tblspc/1 -> space",
            "space/PG_15_1/5/1",
        ])
        let place = try #require(FileReading.realPath(FilePath("\(root)/other")))
        #expect(
            try await DataDirectoryRemoval.remove(FilePath("\(root)/data"))
                == .removedLeavingOtherFiles([
                    "not removing the files in \"\(root)/space\": they are used by the data directory \"\(place)\""
                ]))
        #expect(
            FileReading.exists(FilePath("\(root)/space/PG_15_1/5/1")) && !FileReading.exists(FilePath("\(root)/data")))
        try FileTree.remove(FilePath(root))
    }

    @Test(arguments: [("space", true), ("private", false)])
    func `a server in another mount namespace uses the directory that it sees`(source: String, isKept: Bool)
        async throws
    {
        let root = try layOut([
            "data/PG_VERSION", "data/pg_tblspc/1 -> space", "other/PG_VERSION", "other/pg_tblspc/1 -> space",
            "space/PG_15_1/5/1", "private/",
        ])
        // The user namespace has no access to the files of other users.
        try #require(chown(root, geteuid(), getegid()) == 0)
        let script = "mount --bind \(root)/\(source) \(root)/space && cd \(root)/other && touch ready && exec sleep 600"
        let server = try DetachedProcess.start(
            try #require(SystemInfo.findExecutable("unshare")), ["--map-root-user", "--mount", "sh", "-c", script],
            environment: ["PATH": "/usr/bin:/bin"])
        defer { _ = try? server.send(SIGKILL) }
        try await eventually("the server runs") { FileReading.exists(FilePath("\(root)/other/ready")) }
        _ = try await DataDirectoryRemoval.remove(FilePath("\(root)/data"))
        #expect(FileReading.exists(FilePath("\(root)/space/PG_15_1")) == isKept)
        try FileTree.remove(FilePath(root))
    }

    @Test func `only what a cluster of this version has written goes`() async throws {
        let root = try layOut([
            "data/PG_VERSION", "data/pg_tblspc/1 -> space", "data/pg_wal -> ../wal", "space/PG_14_1/1",
            "space/PG_15_1/1",
            "space/mine", "wal/000000010000000000000001", "wal/00000002.history", "wal/archive_status/", "wal/notes",
            "wal/pgsql_tmp.reserve",
        ])
        let outcome = try await DataDirectoryRemoval.remove(FilePath("\(root)/data"))
        #expect(outcome.warnings.count == 2, "\(outcome)")
        #expect(try FileReading.entryNames(in: FilePath("\(root)/space")) == ["PG_14_1", "mine"])
        #expect(try FileReading.entryNames(in: FilePath("\(root)/wal")) == ["notes"])
        try FileTree.remove(FilePath(root))
    }

    @Test func `what a broken copy has written down goes with it`() async throws {
        let root = try layOut(["data/pg_wal/1", "space/PG_15_1/5/1", "far/PG_15_1/5/1"])
        try CloneMarker(directories: [ExternalDirectory(kind: .tablespace, path: FilePath("\(root)/space"))]).write(
            FilePath("\(root)/data"))
        #expect(try await DataDirectoryRemoval.remove(FilePath("\(root)/data")) == .removed)
        #expect(try FileReading.entryNames(in: FilePath("\(root)/space")) == [])
        #expect(FileReading.exists(FilePath("\(root)/far/PG_15_1/5/1")), "of that one nothing was said")
        #expect(try FileReading.entryNames(in: FilePath(root)) == ["far", "space"])
        try FileTree.remove(FilePath(root))
    }
}

/// Five seconds between two attempts are an operator's; these tests have other things to do.
private struct BrieflySleepingTime: TimeSource {
    private let real = SystemClock()
    var now: Moment { real.now }
    var wallTime: WallTime { real.wallTime }
    func sleep(until deadline: Moment) async {}
    func alarm(at deadline: Moment, _ ring: @escaping @Sendable () -> Void) -> Alarm { real.alarm(at: deadline, ring) }
}

@Suite(.fewAtATime) struct BrokenCopyTests {
    @Test func `a copy that breaks within a tablespace is made again`() async throws {
        let far = try makePostgresDirectory()
        let one = try TestMember("one")
        let two = try TestMember("two") { settings in
            let mapping = "\(far)=\(settings.dataDirectory)-far"
            settings.replicaMethodSections["basebackup"] = .array([["tablespace-mapping": .string(mapping)]])
        }
        let here = two.server.files.dataDirectory.appendingSuffix("-far")
        try await withMembers(one, two) {
            try await one.bootstrap()
            try await one.value("CREATE TABLESPACE far LOCATION '\(far)'")
            try await one.value("CREATE TABLE t TABLESPACE far AS SELECT generate_series(1, 100) AS id")
            // The first attempt ends as a lost connection ends it: with a file in the tablespace, and a clean data directory.
            let script = two.directory + "/pg_basebackup"
            let left = "\(here)/PG_\(InstalledServer.version)_1/5"
            try AtomicFile.write(
                FilePath(script),
                """
                #!/bin/sh
                if [ ! -e \(here) ]; then mkdir -p \(left); echo x > \(left)/1; echo 'error: gone' >&2; exit 1; fi
                exec \(two.programs.path(.baseBackup)) "$@"
                """, mode: 0o755)
            var programs = two.programs
            programs.programNames["pg_basebackup"] = String(repeating: "../", count: 20) + script.dropFirst()
            let creation = ReplicaCreation(two.server, programs, logger: testLogger, time: BrieflySleepingTime())
            #expect(try await creation.create(from: one.endpoint) == "basebackup")
            #expect(
                !FileReading.exists(FilePath(left))
                    && !FileReading.exists(CloneMarker.path(two.server.files.dataDirectory)))
            try await two.startFollowing(one)
            try await two.catchUp(with: one)
            #expect(try await two.value("SELECT count(*) FROM t") == "100")
        }
        try FileTree.remove(FilePath(far))
    }

    @Test func `config_dir may be missing, here and on a replica`() async throws {
        let one = try TestMember("one") { $0.configDirectory = $0.dataDirectory.appendingSuffix("-etc") }
        let two = try TestMember("two") { $0.configDirectory = $0.dataDirectory.appendingSuffix("-etc") }
        try await withMembers(one, two) {
            try await one.bootstrap(BootstrapSettings())
            #expect(try await one.value("SHOW config_file") == one.server.files.mainConfigurationFile.string)
            try await two.clone(from: one)
            try await two.startFollowing(one)
            try await two.catchUp(with: one)
            #expect(try await two.value("SHOW hba_file") == two.server.files.hbaFile.string)
            // Somebody has emptied it: the data directory has copies.
            try await two.stop()
            try FileTree.remove(two.server.files.configurationDirectory)
            try await two.startFollowing(one)
        }
    }

    @Test func `who may connect is written without asking the server`() async throws {
        let one = try TestMember("one")
        try await withMembers(one) {
            try await one.bootstrap()
            #expect(try await one.configuration.applyAuthenticationFiles(one.parameters) == false)
            var other = one.server
            other.settings.hbaLines = ["local all all trust"]
            other.settings.identLines = ["m a b"]
            #expect(try await ServerConfiguration(other).applyAuthenticationFiles(one.parameters))
            #expect(try FileReading.text(other.files.hbaFile).hasSuffix("!\nlocal all all trust\n"))
            #expect(try FileReading.text(other.files.identFile).hasSuffix("!\nm a b\n"))
        }
    }
}
