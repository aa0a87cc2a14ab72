// PostgreSQL must not start on a data directory that pg_rewind has only partly replaced.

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

@Suite(.fewAtATime) struct PartialRewindTests {
    /// `old` is stopped, and `new` is a primary on timeline 2.
    private func withDivergedPair(_ body: (_ old: TestMember, _ new: TestMember) async throws -> Void) async throws {
        try await withReplicatingPair { old, new in
            try await new.promote()
            try await old.value("CREATE TABLE diverged ()")
            try await old.stop()
            try await body(old, new)
        }
    }

    private func marker(of member: TestMember) -> PartialRewindMarker {
        PartialRewindMarker(dataDirectory: member.server.files.dataDirectory)
    }

    private func interruptRewind(of member: TestMember) async throws {
        _ = try await marker(of: member).protect(from: Timeline(2)) { () async throws(ProgramError) -> ProgramResult in
            throw .cancelled(executable: "pg_rewind")
        }
    }

    @Test func `a rewind that fails before it copies leaves the data usable`() async throws {
        try await withDivergedPair { old, new in
            let unreadable = new.server.files.dataDirectory.appending("unreadable")
            try FileTree.create(unreadable)
            try FileOwnership.setMode(0, of: unreadable)
            guard case .failed(let reason, _) = await old.rewind.run(from: ServerAddress(new.endpoint), by: soon())
            else { throw JobFailure("the rewind did not fail") }
            #expect(reason.contains("unreadable"))
            #expect(try await marker(of: old).state() == .absent)
            try FileOwnership.setMode(0o700, of: unreadable)
        }
    }

    @Test func `a rewind that fails while it copies prevents a start until the data is replaced`() async throws {
        try await withDivergedPair { old, new in
            // pg_rewind truncates the target's files before it fetches their contents.
            let unreadable = new.server.files.dataDirectory.appending("unreadable")
            try AtomicFile.write(unreadable, "text", mode: 0)
            guard case .failed(let reason, _) = await old.rewind.run(from: ServerAddress(new.endpoint), by: soon())
            else {
                throw JobFailure("the rewind did not fail")
            }
            #expect(reason.contains("unreadable"))
            #expect(
                await old.rewind.recoverInSingleUserMode(by: soon()) == PartialRewindMarker.startFailure.explanation)
            let server = try await old.database().server
            await #expect(throws: PartialRewindMarker.startFailure) {
                try await server.postmaster.start(.standby(.nobody), timeout: .seconds(20))
            }

            try FileTree.remove(unreadable)
            try FileTree.remove(old.server.files.dataDirectory)
            try await old.clone(from: new)
            try await marker(of: old).allowStart()
            #expect(!FileReading.exists(old.server.files.dataDirectory.appendingSuffix(".rewinding")))
        }
    }

    /// `make versions` runs the previous test with the real pg_rewind of that version.
    @Test func `on PostgreSQL 13, the marker still applies after the source's control file was copied`() async throws {
        try await withDivergedPair { old, new in
            try await interruptRewind(of: old)
            let data = old.server.files.dataDirectory
            try AtomicFile.write(data.appending("PG_VERSION"), "13\n")
            try AtomicFile.write(
                data.appending("global/pg_control"),
                try FileReading.bytes(new.server.files.dataDirectory.appending("global/pg_control")))
            await #expect(throws: PartialRewindMarker.startFailure) { try await marker(of: old).allowStart() }
            await #expect(throws: PartialRewindMarker.startFailure) { try await interruptRewind(of: old) }

            try AtomicFile.write(data.appending("backup_label"), "BACKUP METHOD: streamed\n")
            try await marker(of: old).allowStart()
        }
    }

    @Test(arguments: [false, true])
    func `a replica creation method removes the marker only if it replaces the data`(replacesData: Bool) async throws {
        let member = try TestMember("one") { settings in
            let command = replacesData ? "\(settings.binDirectory)/pg_resetwal \(settings.dataDirectory)" : "/bin/true"
            settings.replicaCreationMethods = ["custom"]
            settings.replicaMethodSections = [
                "custom": ["command": .string(command), "keep_data": true, "no_leader": true, "no_params": true]
            ]
        }
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.stop()
            try await interruptRewind(of: member)
            try await member.database().server.bootstrapper.clone(ClonePlan(from: nil))
            if replacesData {
                #expect(!FileReading.exists(member.server.files.dataDirectory.appendingSuffix(".rewinding")))
            } else {
                await #expect(throws: PartialRewindMarker.startFailure) { try await marker(of: member).allowStart() }
            }
        }
    }

    @Test func `the same timeline can complete an interrupted rewind`() async throws {
        try await withDivergedPair { old, new in
            try await interruptRewind(of: old)
            await #expect(throws: PartialRewindMarker.startFailure) { try await marker(of: old).allowStart() }
            #expect(await old.rewind.run(from: ServerAddress(new.endpoint), by: soon()) == .rewound)
            try await marker(of: old).allowStart()
        }
    }

    @Test func `a rewind from another timeline keeps no block of the interrupted one`() async throws {
        try await withDivergedPair { old, new in
            let (data, path) = (old.server.files.dataDirectory, "SELECT pg_relation_filepath('pg_ts_parser')")
            let file = try #require(try await new.value(path))
            let backdate = ["find", data.string, "-type", "f", "-exec", "touch", "-d", "1 hour ago", "{}", "+"]
            try #require(try await ProgramRun(backdate).result(by: soon()).isSuccess)
            try await interruptRewind(of: old)
            // Neither WAL mentions this block.
            try AtomicFile.write(data.appending(file), String(repeating: "x", count: 8192))
            old.takeOwnership(of: [file])
            let untouched = data.appending(try #require(try await new.value("SELECT pg_relation_filepath('pg_am')")))
            let modified = FileReading.modificationTime(untouched)
            try await new.stop()
            try await new.startFollowing(nil)
            try await new.promote()

            #expect(await old.rewind.run(from: ServerAddress(new.endpoint), by: soon()) == .rewound)
            #expect(
                try FileReading.bytes(data.appending(file))
                    == FileReading.bytes(new.server.files.dataDirectory.appending(file)))
            #expect(FileReading.modificationTime(untouched) == modified)
            try await marker(of: old).allowStart()
        }
    }

    @Test func `another timeline cannot complete a rewind that a reboot has interrupted`() async throws {
        try await withDivergedPair { old, new in
            try await interruptRewind(of: old)
            let data = old.server.files.dataDirectory
            let pipe = try #require(try FileReading.entryNames(in: data).first { $0.hasPrefix("patroni.rewinding_") })
            try DurableFile.move(data.appending(pipe), to: data.appending("patroni.rewinding_2_earlier-boot"))
            try await new.stop()
            try await new.startFollowing(nil)
            try await new.promote()
            let outcome = await old.rewind.run(from: ServerAddress(new.endpoint), by: soon())
            #expect(outcome == .failed(PartialRewindMarker.changedSourceFailure.explanation, isFinal: true))
            await #expect(throws: PartialRewindMarker.startFailure) { try await marker(of: old).allowStart() }
        }
    }

    @Test func `an unreadable marker prevents a start and a rewind`() async throws {
        try await withDivergedPair { old, new in
            let path = old.server.files.dataDirectory.appendingSuffix(".rewinding")
            try FileTree.create(path)
            let failure = try await #require(throws: JobFailure.self) { try await marker(of: old).allowStart() }
            #expect(failure.explanation.contains(path.string))
            let outcome = await old.rewind.run(from: ServerAddress(new.endpoint), by: soon())
            #expect(outcome == .failed(failure.explanation, isFinal: true))
        }
    }
}
