// A rewind or a clone is complete only when its files are on disk. A valid control file does not prove that.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniSupport

@Suite(.fewAtATime) struct UnsyncedRewindTests {
    /// Runs `body` after pg_rewind has written all files of `old`, and has been cancelled before its final sync.
    private func withUnsyncedRewind(_ body: (_ old: TestMember, _ new: TestMember) async throws -> Void) async throws {
        try await withReplicatingPair { old, new in
            try await new.promote()
            try await old.value("CREATE TABLE diverged ()")
            try await old.stop()
            let source = "host=\(new.directory) port=\(new.endpoint.port) user=admin dbname=postgres"
            let arguments = ["--no-sync", "-D", old.server.files.dataDirectory.string, "--source-server", source]
            _ = try await marker(of: old).protect(from: Timeline(2)) { () async throws(ProgramError) -> ProgramResult in
                let result = try await old.programs.run(.rewind, arguments, by: soon(120))
                #expect(result.isSuccess, "\(result.errorOutput)")
                #expect(!markerFiles(of: old).isEmpty, "the data directory's parent might be read-only")
                throw .cancelled(executable: "pg_rewind")
            }
            try await body(old, new)
        }
    }

    private func marker(of member: TestMember) -> PartialRewindMarker {
        PartialRewindMarker(dataDirectory: member.server.files.dataDirectory)
    }

    private func markerFiles(of member: TestMember) -> [String] {
        ((try? FileReading.entryNames(in: member.server.files.dataDirectory)) ?? []).filter {
            $0.hasPrefix("patroni.rewinding")
        }
    }

    /// Makes the marker look as if it had been written before a reboot.
    private func simulateReboot(of member: TestMember) throws {
        let data = member.server.files.dataDirectory
        for name in markerFiles(of: member) where name != "patroni.rewinding" {
            try DurableFile.move(data.appending(name), to: data.appending(name + "0"))
        }
    }

    @Test(arguments: [false, true])
    func `after a reboot, the data is not used`(hasOnlyUnremovableMarker: Bool) async throws {
        try await withUnsyncedRewind { old, new in
            let data = old.server.files.dataDirectory
            try simulateReboot(of: old)
            if hasOnlyUnremovableMarker {
                try DurableFile.remove(data.appendingSuffix(".rewinding"))
                try DurableFile.remove(data.appending("patroni.rewinding"))
                try AtomicFile.write(data.appending("backup_label"), "")
            }
            await #expect(throws: PartialRewindMarker.startFailure) { try await marker(of: old).allowStart() }

            // A divergence and a final failure allow the rules to reinitialize the member.
            let end = try #require(LocalWALEnd(try await old.control.read(by: soon())))
            let leader = ServerAddress(new.endpoint)
            let verdict = await old.rewind.checkDivergence(end, isStopped: true, against: leader, by: soon())
            #expect(verdict == .diverged(because: "the last rewind did not complete"))
            let outcome = await old.rewind.run(from: leader, by: soon())
            #expect(outcome == .failed(PartialRewindMarker.startFailure.explanation, isFinal: true))
        }
    }

    @Test func `without a reboot, the agent completes the rewind`() async throws {
        try await withUnsyncedRewind { old, new in
            try await marker(of: old).allowStart()
            #expect(markerFiles(of: old).isEmpty)
            #expect(!FileReading.exists(old.server.files.dataDirectory.appendingSuffix(".rewinding")))
            try await new.value("INSERT INTO t VALUES (2)")
            try await old.startFollowing(new)
            try await old.catchUp(with: new)
        }
    }
}

@Suite struct UnsyncedCloneTests {
    private static let currentBoot = ((try? FileReading.text("/proc/sys/kernel/random/boot_id")) ?? "").trimmed

    @Test(arguments: [
        ("boot earlier\n", [], true),
        ("boot earlier\n", ["backup_label", "backup_manifest"], true),
        // A server has run there, so the data might be the only copy.
        ("boot earlier\n", ["postmaster.opts"], false),
        // The tool has outlived its agent.
        ("boot \(currentBoot)\n", ["backup_label"], false),
        // Earlier releases do not record the boot ID.
        ("", ["backup_label"], false),
    ])
    func `a clone with a control file is discarded if a reboot has interrupted it`(
        marker: String, files: [String], isDiscarded: Bool
    ) throws {
        let root = FilePath(try makePostgresDirectory())
        defer { try? FileTree.remove(root) }
        let data = root.appending("data")
        try FileTree.create(data.appending("global"))
        for name in files + ["global/pg_control"] { try AtomicFile.write(data.appending(name), "x", policy: .unsynced) }
        try AtomicFile.write(CloneMarker.path(data), marker, policy: .unsynced)
        #expect(IncompleteDataDirectory.isAbandoned(data) == isDiscarded)
    }

    @Test(arguments: [("", false), ("data/global", true)])
    func `a manual restore after the reboot is not taken for the interrupted clone`(
        alsoFromEarlierBoot: String, isDiscarded: Bool
    ) throws {
        let root = FilePath(try makePostgresDirectory())
        defer { try? FileTree.remove(root) }
        let data = root.appending("data")
        try FileTree.create(data.appending("global"))
        try AtomicFile.write(data.appending("global/pg_control"), "x", policy: .unsynced)
        try AtomicFile.write(CloneMarker.path(data), "boot earlier\n", policy: .unsynced)
        for path in [CloneMarker.path(data), root.appending(alsoFromEarlierBoot)] {
            var beforeBoot = utimbuf(actime: 1, modtime: 1)
            try #require(utime(path.string, &beforeBoot) == 0)
        }
        #expect(IncompleteDataDirectory.isAbandoned(data) == isDiscarded)
    }

    @Test(arguments: [false, true])
    func `the marker has the boot ID while a custom method runs`(isBootstrap: Bool) async throws {
        func method(_ settings: PostgresSettings) -> JSON {
            let data = settings.dataDirectory
            // The command might run as a user who cannot read the marker.
            let script = "mv \(data).copying \(data).seen"
            return ["command": .string("/bin/sh -c '\(script)'"), "no_leader": true, "no_params": true]
        }
        let member = try TestMember("one") { settings in
            settings.replicaCreationMethods = ["custom"]
            settings.replicaMethodSections = ["custom": method(settings)]
        }
        try await withMembers(member) {
            if isBootstrap {
                var settings = BootstrapSettings()
                settings.method = "custom"
                settings.customMethodSections = ["custom": method(member.server.settings)]
                _ = try? await Bootstrap(server: member.server, settings: settings, binaries: member.programs).run()
            } else {
                _ = try? await ReplicaCreation(member.server, member.programs, logger: testLogger).create(from: nil)
            }
            let data = member.server.files.dataDirectory
            let marker = try FileReading.text(data.appendingSuffix(".seen"))
            #expect(marker.contains("boot \(Self.currentBoot)\n"))
        }
    }
}

@Suite struct CopyTimeoutTests {
    /// Keepalives are not sent while the client has unacknowledged data.
    @Test func `pg_basebackup and pg_rewind get a TCP user timeout`() async throws {
        let member = try TestMember("one") { $0.binaryNames = ["pg_rewind": "echo"] }
        try await withMembers(member) {
            let creation = ReplicaCreation(member.server, member.programs, logger: testLogger)
            #expect(creation.baseBackupArguments("host=h").contains { $0.contains("tcp_user_timeout=90000") })

            let data = member.server.files.dataDirectory
            try FileTree.create(data.appending("global"))
            try AtomicFile.write(data.appending("global/pg_control"), "x")
            var programs = PostgresBinaries(binDirectory: "/bin")
            programs.programNames = member.server.settings.binaryNames
            let rewind = Rewind(server: member.server, binaries: programs, logger: testLogger)
            let run = try await rewind.runPgRewind(from: ["host": "127.0.0.1"], on: Timeline(2), by: soon())
            #expect(try run.get().output.contains("tcp_user_timeout=90000"))
        }
    }
}
