// Making a new cluster on a real PostgreSQL.
// Facts: HA-047, HA-049, HA-051, HA-055, HA-074, CFG-125, CFG-126, CFG-130, HA-311, CFG-132.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniPostgres
@testable import PatroniSupport

@Suite(.fewAtATime) struct BootstrapTests {
    @Test func `a bootstrap creates the roles, their privileges and the configuration files`() async throws {
        let member = try TestMember("one")
        try await withMembers(member) {
            var settings = BootstrapSettings()
            settings.initdbOptions = [
                CommandLineToolOption("data-checksums"), CommandLineToolOption("no-sync"),
                CommandLineToolOption("encoding", "'UTF8'"), CommandLineToolOption("auth-host", "scram-sha-256"),
            ]
            let hook = member.directory + "/hook"
            try AtomicFile.write(
                FilePath(hook),
                "#!/bin/sh\necho \"$1|$2\" > \(member.directory)/hooked\ncat $PGPASSFILE >> \(member.directory)/hooked",
                mode: 0o755)
            settings.postBootstrapCommand = "\(hook) 'first word'"
            try await member.bootstrap(settings)

            #expect(try await member.value("SHOW data_checksums") == "on")
            let roles = try await member.value(
                """
                SELECT string_agg(rolname || rolsuper || rolreplication || rolcanlogin, ' ' ORDER BY rolname)
                FROM pg_roles WHERE rolname IN ('admin', 'replicator', 'rewinder')
                """)
            #expect(roles == "admintruetruetrue replicatorfalsetruetrue rewinderfalsefalsetrue")
            #expect(
                try await member.value(
                    "SELECT has_function_privilege('rewinder', 'pg_read_binary_file(text)', 'execute')") == "t")
            let hooked = try FileReading.text(FilePath(member.directory + "/hooked"))
            #expect(
                hooked == """
                    first word|dbname=postgres user=admin host=127.0.0.1 port=\(member.endpoint.port)
                    127.0.0.1:\(member.endpoint.port):*:admin:se'cr\\:et

                    """)
            let files = member.server.files
            for path in [files.mainConfigurationFile, files.baseConfigurationFile, files.hbaFile] {
                #expect(FileReading.exists(path) && FileReading.exists(files.backupPath(of: path)), "\(path)")
                #expect(ServerFileWriter.permissions(path) == 0o600)
            }
            #expect(!FileReading.exists(member.server.settings.passfile.appendingSuffix(".initdb")))
        }
    }

    @Test func `applying the same configuration again writes nothing`() async throws {
        let member = try TestMember("one")
        try await withMembers(member) {
            try await member.bootstrap(BootstrapSettings())
            let wanted = DesiredConfiguration(parameters: member.parameters)
            #expect(try await member.configuration.apply(wanted).changedFiles.isEmpty)
            #expect(!(try await member.configuration.apply(wanted).needsReload))
            var other = wanted
            other.parameters["work_mem"] = "5MB"
            #expect(try await member.configuration.apply(other).changedFiles == [.configuration])
        }
    }

    @Test func `options that would break the bootstrap are refused`() async throws {
        let member = try TestMember("one")
        try await withMembers(member) {
            var settings = BootstrapSettings()
            settings.initdbOptions = [
                CommandLineToolOption("pgdata", "/elsewhere"), CommandLineToolOption("pwfile", "/etc/passwd"),
            ]
            await #expect(throws: BootstrapError.forbiddenOptions(tool: "initdb", ["pgdata", "pwfile"])) {
                try await Bootstrap(server: member.server, settings: settings, binaries: member.programs).run(
                    by: soon())
            }
            settings.initdbOptions = [CommandLineToolOption("encoding", "nonsense")]
            do {
                try await Bootstrap(server: member.server, settings: settings, binaries: member.programs).run(
                    by: soon())
                Issue.record("initdb accepted nonsense")
            } catch let error as BootstrapError {
                #expect(error.description.contains("initdb failed with exit code 1"))
                #expect(error.description.contains("nonsense"))
            }
        }
    }

    @Test func `a custom method gets its arguments and its directory is taken over`() async throws {
        let source = try TestMember("source")
        let member = try TestMember("restored")
        try await withMembers(source, member) {
            try await source.bootstrap(BootstrapSettings())
            try await source.value("CREATE TABLE kept AS SELECT 1 AS id")
            try await source.stop()
            let script = member.directory + "/restore"
            try AtomicFile.write(
                FilePath(script),
                """
                #!/bin/sh
                echo "$@" > \(member.directory)/arguments
                cp -a \(source.server.files.dataDirectory) \(member.server.files.dataDirectory)
                """, mode: 0o755)
            var settings = BootstrapSettings()
            settings.method = "restore"
            settings.customMethodSections = [
                "restore": ["command": .string(script), "label": "x y", "no_params": false]
            ]
            let bootstrap = Bootstrap(server: member.server, settings: settings, binaries: member.programs)
            #expect(bootstrap.plan.isCustom)
            try await bootstrap.run(by: soon())
            #expect(
                try FileReading.text(FilePath(member.directory + "/arguments"))
                    == "--scope=test --datadir=\(member.server.files.dataDirectory) --label=x y\n")

            // Nobody knows the restored cluster's passwords: local trust, until they have been set.
            let first = bootstrap.firstStartConfiguration(member.parameters)
            _ = try await member.configuration.apply(first)
            let postmaster = try await Postmaster.start(
                ServerParameters.launchConfiguration(member.server, member.parameters), binaries: member.programs)
            #expect(await postmaster.waitUntilReady(by: soon()) == .ready)
            var trusted = member.superuser
            trusted["password"] = nil
            try await BootstrapUsers(server: member.server, binaries: member.programs).createRoles(
                on: trusted, postBootstrapScript: nil, by: soon())
            try await member.configuration.saveBackupCopies(member.parameters)
            let change = try await bootstrap.writeFinalConfiguration(member.parameters)
            #expect(change.changedFiles.contains(.hostBasedAuthentication) && change.needsReload)
            try postmaster.reload()
            #expect(try await member.value("SELECT id FROM kept") == "1")
            // What the restored cluster had is what the configuration says here; the open door is nowhere left.
            let files = member.server.files
            for path in [files.hbaFile, files.backupPath(of: files.hbaFile)] {
                let text = try FileReading.text(path)
                #expect(text.contains("scram-sha-256") && !text.contains("samehost"), "\(path)")
            }
        }
    }

    @Test func `every value that a real server has passes the rules`() async throws {
        let member = try TestMember("one")
        try await withMembers(member) {
            try await member.bootstrap(BootstrapSettings())
            let connection = try await SQLConnection.open(member.superuser, by: soon())
            let version = await connection.serverVersion
            let rows = try await connection.query(
                "SELECT name, boot_val, unit, min_val, max_val FROM pg_settings WHERE context <> 'internal'", by: soon()
            )
            #expect(rows.count > 300)
            let known = await OfflineSettingsReader.supportedSettings(member.programs, by: soon())
            for row in rows {
                guard let name = row[0], let value = row[1], !ParameterRules.isRecoverySetting(name) else { continue }
                // Some have no value that one may write before the server has started.
                if value.isEmpty || ["wal_sync_method", "shared_memory_type"].contains(name) { continue }
                let checked = ParameterRules.check(name, value, version: version, isKnownToServer: known.contains)
                #expect(checked == .accepted(value) || name.hasPrefix("debug_"), "\(name) = \(value): \(checked)")
            }
            await connection.close()
            #expect(known.contains("debug_print_plan") && known.contains("max_connections"))
        }
    }
}

@Suite(.fewAtATime) struct DataDirectoryRemovalTests {
    /// A directory whose WAL and one tablespace are elsewhere.
    private func spread() throws -> (root: String, data: String) {
        let root = try makePostgresDirectory()
        for path in ["data/base", "data/pg_tblspc", "wal", "space/PG_15_202209061", "space/other"] {
            try FileTree.create(FilePath("\(root)/\(path)"))
        }
        try AtomicFile.write(FilePath("\(root)/wal/000000010000000000000001"), "x")
        try AtomicFile.write(FilePath("\(root)/space/other/mine"), "x")
        #expect(symlink("\(root)/wal", "\(root)/data/pg_wal") == 0)
        #expect(symlink("\(root)/space", "\(root)/data/pg_tblspc/16384") == 0)
        return (root, "\(root)/data")
    }

    @Test func `links are followed, and nothing of others is touched`() async throws {
        let (root, data) = try spread()
        #expect(
            try await DataDirectoryRemoval.remove(FilePath(data))
                == .removedLeavingOtherFiles([
                    """
                    not removing "\(root)/space/other": the agent removes only files that belong to this member's data \
                    directory
                    """
                ]))
        #expect(!FileReading.exists(FilePath(data)))
        #expect(try FileReading.entryNames(in: FilePath("\(root)/wal")) == [])
        #expect(try FileReading.entryNames(in: FilePath("\(root)/space")) == ["other"])
        try FileTree.remove(FilePath(root))
    }

    @Test func `WAL in the root of a volume is moved aside on that volume`() async throws {
        let (root, data) = try spread()
        try FileTree.create(FilePath("\(root)/wal/lost+found"))
        _ = try await DataDirectoryRemoval.moveAside(FilePath(data))
        #expect(FileReading.linkTarget(FilePath("\(data).failed/pg_wal"))?.string == "\(root)/wal/.failed")
        #expect(FileReading.exists(FilePath("\(data).failed/pg_wal/000000010000000000000001")))
        #expect(try FileReading.entryNames(in: FilePath("\(root)/wal")).sorted() == [".failed", "lost+found"])
        try FileTree.remove(FilePath(root))
    }

    @Test func `putting aside moves the whole cluster and replaces an older one`() async throws {
        let (root, data) = try spread()
        try FileTree.create(FilePath("\(data).failed/old"))
        #expect(try await DataDirectoryRemoval.moveAside(FilePath(data)).string == "\(data).failed")
        #expect(!FileReading.exists(FilePath("\(data).failed/old")))
        #expect(FileReading.linkTarget(FilePath("\(data).failed/pg_wal"))?.string == "\(root)/wal.failed")
        #expect(FileReading.exists(FilePath("\(data).failed/pg_wal/000000010000000000000001")))
        #expect(FileReading.exists(FilePath("\(data).failed/pg_tblspc/16384/PG_15_202209061")))
        #expect(try FileReading.entryNames(in: FilePath("\(root)/space")) == ["other"])
        try FileTree.remove(FilePath(root))
    }

    @Test(arguments: ["/pgdata", "/pgdata/", "/var/lib", "/data/./pg"])
    func `a volume mounted directly below the root may hold the data`(_ path: String) {
        #expect(DataDirectoryRemoval.isPathSafeToRemove(FilePath(path)))
    }

    @Test(arguments: ["/", "//", "/.", "/etc", "/var/", "/./usr", "data", "/a/../etc", ""])
    func `what cannot be a data directory is not removed`(_ path: String) async {
        await #expect(throws: RemovalError.notADataDirectory(FilePath(path))) {
            try await DataDirectoryRemoval.remove(FilePath(path))
        }
    }
}
