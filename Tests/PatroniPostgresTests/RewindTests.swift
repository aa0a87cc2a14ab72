// Old primaries come back: those that lost nothing follow, those that diverged are rewound.
// Facts: HA-077, HA-235, HA-237, HA-240, HA-243.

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

@Suite(.fewAtATime) struct RewindTests {
    private func position(of member: TestMember) async throws -> LocalWALEnd {
        try #require(LocalWALEnd(try await member.control.read(by: soon())))
    }

    @Test func `a primary that handed over everything follows without a rewind`() async throws {
        try await withReplicatingPair { old, new in
            try await old.value("INSERT INTO t VALUES (2)")
            try await old.stop()
            let control = try await old.control.read(by: soon())
            let shutdown = try #require(await old.control.shutdownCheckpoint(control, by: soon()))
            // The replica has the shutdown checkpoint: that is what a handover waits for.
            try await eventually("the checkpoint to arrive") {
                try await new.value("SELECT pg_last_wal_receive_lsn() > '\(shutdown.location)'") == "t"
            }
            try await new.promote()
            // A restartpoint that spans the promotion can recycle an old file under the name of the last segment.
            let name = WALRange(start: shutdown.location, count: 0).segmentFileName(
                on: Timeline(1), segmentSize: 16 << 20)
            try AtomicFile.write(new.server.files.walDirectory.appending(name), [UInt8](repeating: 1, count: 16 << 20))
            new.takeOwnership(of: ["pg_wal/\(name)"])
            #expect(
                await old.rewind.checkDivergence(
                    try await position(of: old), against: ServerAddress(new.endpoint), by: soon())
                    == .notDiverged)
            try await old.startFollowing(new)
            try await old.catchUp(with: new)
        }
    }

    @Test func `a crashed primary with rows of its own is rewound and follows`() async throws {
        try await withReplicatingPair { old, new in
            try await new.stop()
            try await old.value("INSERT INTO t VALUES (2)")
            try await old.crash()
            try await new.startFollowing(nil)
            try await new.promote()
            try await new.value("INSERT INTO t VALUES (3)")

            let crashed = try await old.control.read(by: soon())
            #expect(crashed.state == .inProduction && LocalWALEnd(crashed) == nil)
            #expect(await old.rewind.recoverInSingleUserMode(by: soon(60)) == nil)
            #expect(try await old.control.read(by: soon()).state == .shutDown)
            guard
                case .diverged = await old.rewind.checkDivergence(
                    try await position(of: old), against: ServerAddress(new.endpoint), by: soon())
            else {
                Issue.record("the old primary has a row that the new one never had")
                return
            }
            #expect(try await old.control.read(by: soon()).allowsRewind)
            // An invalid option is not a final failure, and a forbidden one is skipped (NEXT-066, CFG-108, HA-241).
            func rewind(_ options: String...) async -> RewindOutcome {
                var server = old.server
                server.settings.rewindOptions = options.map { CommandLineToolOption($0) }
                return await Rewind(server: server, binaries: old.programs, logger: testLogger).run(
                    from: ServerAddress(new.endpoint), by: soon(60))
            }
            guard case .postponed(let problem) = await rewind("misspelled") else {
                throw JobFailure("the rewind was not postponed")
            }
            #expect(problem.contains("--misspelled"))
            #expect(await rewind("progress", "dry-run") == .rewound)
            try await old.startFollowing(new)
            try await old.catchUp(with: new)
            #expect(try await old.value("SELECT string_agg(id::text, ',' ORDER BY id) FROM t") == "1,3")
        }
    }

    @Test(arguments: [("cp", nil), (nil, "cp"), ("cp", "false"), ("false", "cp")] as [(String?, String?)])
    func `pg_rewind fetches removed WAL with either restore_command`(own: String?, ofSource: String?) async throws {
        try await withReplicatingPair { old, new in
            try await new.promote()
            let segment = try #require(try await old.value("SELECT pg_walfile_name(pg_current_wal_lsn())"))
            for _ in 0..<2 { try await old.value("INSERT INTO t VALUES (2); SELECT pg_switch_wal()") }
            try await old.stop()
            try #require(rename("\(old.server.files.walDirectory)/\(segment)", "\(old.directory)/\(segment)") == 0)
            var server = old.server
            server.settings.recoveryConfiguration["restore_command"] = own.map {
                .string("\($0) \(old.directory)/%f %p")
            }
            server.standbyCluster = ofSource.flatMap {
                StandbyClusterSource(["restore_command": .string("\($0) \(old.directory)/%f %p")])
            }
            let rewind = Rewind(server: server, binaries: old.programs, logger: testLogger)
            #expect(await rewind.run(from: ServerAddress(new.endpoint), by: soon(60)) == .rewound)
        }
    }

    @Test func `a rewound server has not diverged, although its WAL ends before the minimum recovery point`()
        async throws
    {
        try await withReplicatingPair { old, new in
            try await new.stop()
            try await old.value("INSERT INTO t VALUES (2)")
            try await old.stop()
            try await new.startFollowing(nil)
            try await new.promote()
            try await new.value("CREATE TABLE filler AS SELECT generate_series(1, 1000)")
            #expect(await old.rewind.run(from: ServerAddress(new.endpoint), by: soon(60)) == .rewound)

            // The WAL that the source writes while pg_rewind runs is missing from the copy.
            let end = try #require(try await old.control.read(by: soon()).minimumRecoveryEnd)
            let missing = WALRange(start: LSN(end.rawValue - 256), count: 256)
            let segment = missing.segmentFileName(on: Timeline(2), segmentSize: 1 << 24)
            let file = try FileDescriptor.open(old.rewind.server.files.walDirectory.appending(segment), .writeOnly)
            _ = try file.closeAfter {
                try file.writeAll(
                    toAbsoluteOffset: Int64(missing.offsetInSegment(segmentSize: 1 << 24)),
                    [UInt8](repeating: 0, count: missing.count))
            }

            let verdict = await old.rewind.checkDivergence(
                try await position(of: old), isStopped: true, against: ServerAddress(new.endpoint), by: soon())
            #expect(verdict == .notDiverged)
            #expect(await old.rewind.lacksWALForConsistency(by: soon()), "a second rewind would miss pages")
            try await old.startFollowing(new)
            try await old.catchUp(with: new)
            #expect(try await old.value("SELECT count(*) FROM filler") == "1000")
        }
    }

    @Test func `a standby that replayed too much has diverged, running or stopped`() async throws {
        let (one, two, three) = (try TestMember("one"), try TestMember("two"), try TestMember("three"))
        try await withMembers(one, two, three) {
            try await losePrimary(one, stoppedBefore: two, after: three)
            try await two.startFollowing(nil)
            try await two.promote()

            let running = LocalWALEnd.standby(
                Timeline(1), replayed: LSN(try await three.value("SELECT pg_last_wal_replay_lsn()") ?? "") ?? .zero)
            guard
                case .diverged = await three.rewind.checkDivergence(
                    running, against: ServerAddress(two.endpoint), by: soon())
            else {
                Issue.record("the running standby replayed what the new primary never had")
                return
            }
            try await three.stop()
            guard
                case .diverged = await three.rewind.checkDivergence(
                    try await position(of: three), against: ServerAddress(two.endpoint), by: soon())
            else {
                Issue.record("the stopped standby replayed what the new primary never had")
                return
            }
            // Killed as a standby it is one by its files, which no recovery in single user mode accepts.
            try await three.startFollowing(nil)
            try await three.value("CHECKPOINT")
            try await three.crash()
            #expect(try await three.control.read(by: soon()).state == .inArchiveRecovery)
            // A typo is no reason to give the data up.
            let file = three.server.files.baseConfigurationFile
            _ = try await three.programs.run("sh", ["-c", "echo 'shared_bufers = 1' >>'\(file)'"], by: soon())
            guard case .postponed(let why) = await three.rewind.run(from: ServerAddress(two.endpoint), by: soon(60))
            else {
                Issue.record("the rewind failed for good")
                return
            }
            #expect(why.hasPrefix("unrecognized configuration parameter \"shared_bufers\" in file"), "\(why)")
            _ = try await three.programs.run("sed", ["-i", "/shared_bufers/d", file.string], by: soon())
            #expect(await three.rewind.run(from: ServerAddress(two.endpoint), by: soon(60)) == .rewound)
            try await three.startFollowing(two)
            try await three.catchUp(with: two)
        }
    }

    @Test func `two promotions to one timeline are told apart, and pg_rewind refuses`() async throws {
        let (one, two, three) = (try TestMember("one"), try TestMember("two"), try TestMember("three"))
        try await withMembers(one, two, three) {
            try await losePrimary(one, stoppedBefore: two, after: three)
            try await three.promote()
            try await two.startFollowing(nil)
            try await two.promote()
            try await two.value("CREATE TABLE other AS SELECT generate_series(1, 100000)")

            let standby = LocalWALEnd.standby(Timeline(2), replayed: LSN(1))
            try await two.value("CHECKPOINT")
            try await three.stop()
            for local in [standby, try await position(of: three)] {
                guard
                    case .conflictingTimeline = await three.rewind.checkDivergence(
                        local, against: ServerAddress(two.endpoint), by: soon())
                else {
                    Issue.record("\(local): another timeline 2 was taken for the leader's")
                    continue
                }
            }
            guard
                case .failed(_, isFinal: true) = await three.rewind.run(
                    from: ServerAddress(two.endpoint), by: soon(60))
            else {
                Issue.record("pg_rewind did nothing, and that was taken for a success")
                return
            }
        }
    }

    @Test func `two promotions to one timeline at the same place differ in their bytes`() async throws {
        let (one, two, three) = (try TestMember("one"), try TestMember("two"), try TestMember("three"))
        try await withMembers(one, two, three) {
            try await one.bootstrap()
            try await two.clone(from: one)
            try await three.clone(from: one)
            try await two.startFollowing(one)
            try await three.startFollowing(one)
            try await two.catchUp(with: one)
            try await three.catchUp(with: one)
            try await one.stop()
            try await three.promote()
            try await three.stop()
            try await three.startFollowing(nil)
            try await two.promote()
            try await two.value("CREATE TABLE other AS SELECT generate_series(1, 100000)")
            try await two.value("CHECKPOINT")
            let (ours, theirs) = (
                try FileReading.text(HistoryFile.path(of: Timeline(2), in: three.server.files.walDirectory)),
                try FileReading.text(HistoryFile.path(of: Timeline(2), in: two.server.files.walDirectory))
            )
            #expect(ours == theirs, "both left timeline 1 at the same place")

            let end = LSN(try await three.value("SELECT pg_last_wal_replay_lsn()") ?? "") ?? .zero
            let leader = ServerAddress(two.endpoint)
            #expect(await check(three, .standby(Timeline(2), replayed: end), leader) == "forked")
            // The leader goes on to a timeline that says of itself that it comes from ours.
            try await two.stop()
            try await two.startFollowing(nil)
            try await two.promote()
            #expect(await check(three, .standby(Timeline(2), replayed: end), leader) == "forked")
            try await three.stop()
            #expect(await check(three, try await position(of: three), leader) == "forked")
            // Who really comes from there is not taken for another one.
            try FileTree.remove(three.server.files.dataDirectory)
            try await three.clone(from: two)
            try await three.startFollowing(two)
            try await three.catchUp(with: two)
            let copied = LSN(try await three.value("SELECT pg_last_wal_replay_lsn()") ?? "") ?? .zero
            #expect(await check(three, .standby(Timeline(3), replayed: copied), leader) == "same")
        }
    }

    private func check(_ member: TestMember, _ local: LocalWALEnd, _ leader: ServerAddress) async -> String {
        let verdict = await member.rewind.checkDivergence(local, against: leader, by: soon())
        return switch verdict {
        case .conflictingTimeline: "forked"
        case .notDiverged: "same"
        default: "\(verdict)"
        }
    }

    @Test func `a leader that does not answer, or is a standby, answers nothing`() async throws {
        try await withReplicatingPair { old, new in
            let local = LocalWALEnd.standby(Timeline(1), replayed: LSN(1))
            guard
                case .unknown(let why) = await old.rewind.checkDivergence(
                    local, against: ServerAddress(new.endpoint), by: soon())
            else {
                Issue.record("a standby was taken for the leader")
                return
            }
            #expect(!why.isEmpty)
            try await new.stop()
            guard
                case .unknown = await old.rewind.checkDivergence(
                    local, against: ServerAddress(new.endpoint), by: soon())
            else {
                Issue.record("a stopped server was taken for the leader")
                return
            }
            guard case .postponed = await old.rewind.run(from: ServerAddress(new.endpoint), by: soon()) else {
                Issue.record("rewound from a stopped server")
                return
            }
        }
    }

    @Test func `another database is not one that we have diverged from`() async throws {
        let (ours, foreign) = (try TestMember("ours"), try TestMember("foreign"))
        try await withMembers(ours, foreign) {
            try await ours.bootstrap()
            try await foreign.bootstrap(BootstrapSettings())
            try await ours.value("CREATE TABLE t AS SELECT generate_series(1, 10000) AS id")
            try await ours.stop()
            let local = try await position(of: ours)
            func whyUnknown() async -> String? {
                let verdict = await ours.rewind.checkDivergence(
                    local, against: ServerAddress(foreign.endpoint), by: soon())
                return if case .unknown(let why) = verdict { why } else { nil }
            }
            // Any other answer would throw our data away for somebody else's.
            #expect(await whyUnknown()?.contains("system identifier mismatch: ") == true)

            // Nor may it pass for one when nobody can tell which database ours is.
            let control = ours.server.files.dataDirectory.appending("global/pg_control")
            #expect(rename(control.string, control.appendingSuffix(".aside").string) == 0)
            defer { rename(control.appendingSuffix(".aside").string, control.string) }
            #expect(await whyUnknown()?.contains("pg_control") == true)
        }
    }

    @Test func `segments that wait for the archive are saved before a crash recovery`() async throws {
        let member = try TestMember("one") { settings in
            settings.parameters["archive_mode"] = "on"
            // Fails until the directory is there.
            let archive = settings.dataDirectory.appending("../archive")
            settings.parameters["archive_command"] = .string("cp %p \(archive)/%f")
        }
        try await withMembers(member) {
            try await member.bootstrap()
            try await member.value("CREATE TABLE t AS SELECT 1 AS id")
            try await member.value("SELECT pg_switch_wal()")
            try await eventually("a segment that waits") {
                let files = member.server.files
                return
                    !(await OfflineWALArchiver(files: files, binaries: member.programs, logger: testLogger)
                    .pendingFiles())
                    .isEmpty
            }
            try await member.crash()
            let archive = member.directory + "/archive"
            try FileTree.create(FilePath(archive), mode: 0o777)
            try await makeReadable(archive)
            #expect(await member.rewind.recoverInSingleUserMode(by: soon(60)) == nil)
            #expect(!(try FileReading.entryNames(in: FilePath(archive))).isEmpty)
            try await member.startAsPrimary()
            #expect(try await member.value("SELECT id FROM t") == "1")
        }
    }

    /// Two standbys of a primary that dies: one was stopped before its last records, the other has them.
    private func losePrimary(
        _ primary: TestMember, stoppedBefore behind: TestMember, after ahead: TestMember
    ) async throws {
        try await primary.bootstrap()
        try await behind.clone(from: primary)
        try await ahead.clone(from: primary)
        try await behind.startFollowing(primary)
        try await ahead.startFollowing(primary)
        try await behind.catchUp(with: primary)
        try await behind.stop()
        try await primary.value("CREATE TABLE more AS SELECT generate_series(1, 1000)")
        try await ahead.catchUp(with: primary)
        try await primary.stop(.immediate)
    }

    /// The umask may have taken rights away from the directory.
    private func makeReadable(_ path: String) async throws {
        var plain = installedPrograms
        plain.commandPrefix = []
        #expect(try await plain.run("chmod", ["777", path], by: soon()).isSuccess)
    }
}
