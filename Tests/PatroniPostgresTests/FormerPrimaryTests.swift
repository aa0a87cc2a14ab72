// A real primary that has crashed, and returns after another member was promoted.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite(.fewAtATime) struct FormerPrimaryTests {
    func member(_ server: TestMember) -> Member {
        var member = Member(name: server.server.name)
        member.connectionURL = "postgres://127.0.0.1:\(server.endpoint.port)/postgres"
        return member
    }

    func startAsReplica(_ database: LocalDatabase, following upstream: Upstream = .nobody) async throws {
        try await database.server.postmaster.start(.standby(upstream), timeout: .seconds(100))
        try await finishStart(database, following: upstream)
    }

    /// Does what the rules do for a starting replica.
    private func finishStart(_ database: LocalDatabase, following upstream: Upstream = .nobody) async throws {
        try await eventually("the end of the replay", within: .seconds(100)) {
            if await database.server.monitor.observe(leaderTimeline: nil, by: soon()).status.running != nil {
                return true
            }
            if await database.server.replication.compareRecoverySettings(with: .nobody, by: soon()) == .endsIsolation {
                try await database.server.replication.follow(upstream, restart: true)
            }
            return false
        }
    }

    /// `crashed` fails before its first checkpoint as a primary. With `losesCommit`, it has written a page that `leader`
    /// lacks. Its `restore_command` reads the WAL of `leader`.
    func withFailover(
        losesCommit: Bool, configure: (inout PostgresSettings) -> Void = { _ in },
        _ body: (_ crashed: TestMember, _ leader: TestMember) async throws -> Void
    ) async throws {
        let leader = try TestMember("leader")
        let crashed = try TestMember("crashed") {
            $0.parameters["shared_buffers"] = "1MB"
            $0.recoveryConfiguration["restore_command"] = .string("cp \(leader.server.files.walDirectory)/%f %p")
            configure(&$0)
        }
        try await withMembers(crashed, leader) {
            try await leader.bootstrap()
            try await leader.value("CREATE TABLE t AS SELECT 1 AS id; CREATE TABLE filler (n int, pad text)")
            try await crashed.clone(from: leader)
            try await crashed.startFollowing(leader)
            try await crashed.catchUp(with: leader)
            try await leader.stop()
            let postmaster = try await crashed.postmaster()
            kill(try #require(await postmaster.children().first(where: \.isCheckpointer)).pid, SIGSTOP)
            try await crashed.value("SELECT pg_promote()")
            try await leader.startFollowing(crashed)
            try await leader.catchUp(with: crashed)
            if losesCommit {
                try await leader.stop()
                try await crashed.value("UPDATE t SET id = 2")
                try await crashed.value("INSERT INTO filler SELECT generate_series(1, 3000), repeat('x', 500)")
            }
            try await crashed.crash()
            if losesCommit { try await leader.startFollowing(nil) }
            try await leader.promote()
            try await leader.value("SELECT pg_create_physical_replication_slot('crashed')")
            try await leader.value("CREATE TABLE later AS SELECT 1 AS id")
            try await leader.value("SELECT pg_switch_wal()")
            try await body(crashed, leader)
        }
    }

    @Test func `it does not follow the archive with a lost commit in its pages`() async throws {
        try await withFailover(losesCommit: true) { crashed, leader in
            let database = try await crashed.database()
            try await startAsReplica(database)
            #expect(try await crashed.value("SELECT id FROM t") == "2")
            #expect(try await crashed.value("SHOW restore_command") == "")
            #expect(await database.server.rewinder.divergence(from: member(leader)) == .diverged)

            try await crashed.crash()
            // The killed postmaster might not have been reaped, and pg_rewind removes the other evidence of its PID.
            try DurableFile.remove(FilePath("\(crashed.directory)/.s.PGSQL.\(crashed.endpoint.port).lock"))
            let restarted = try await crashed.database()
            #expect(await restarted.server.rewinder.divergence(from: member(leader)) == .diverged)
            #expect(await restarted.server.rewinder.rewind(from: member(leader)) == .rewound)
            try await startAsReplica(restarted, following: .member(member(leader)))
            try await crashed.catchUp(with: leader)
            #expect(try await crashed.value("SELECT id FROM t") == "1")
        }
    }

    @Test func `it stays isolated if the agent fails before the end of the replay`() async throws {
        try await withFailover(losesCommit: true) { crashed, leader in
            try await crashed.database().server.postmaster.start(.standby(.nobody), timeout: .seconds(100))
            try await crashed.crash()
            let database = try await crashed.database()
            #expect(await database.server.rewinder.divergence(from: member(leader)) == .diverged)
            try await database.server.postmaster.start(.standby(.member(member(leader))), timeout: .seconds(100))
            let settings = "SELECT current_setting('restore_command') || current_setting('primary_conninfo')"
            #expect(try await crashed.value(settings) == "")
        }
    }

    @Test func `the comparison writes no WAL, so a member that lost nothing follows the leader`() async throws {
        try await withFailover(losesCommit: false) { crashed, leader in
            let database = try await crashed.database()
            #expect(await database.server.rewinder.divergence(from: member(leader)) == Divergence.none)
            #expect(try await crashed.control.read(by: soon()).state == .inProduction)
            try await startAsReplica(database)
            try await database.server.replication.follow(.member(member(leader)), restart: false)
            try await crashed.catchUp(with: leader)
        }
    }

    @Test func `a member without a free connection does not get its upstream by a reload`() async throws {
        try await withFailover(losesCommit: true) { crashed, leader in
            let database = try await crashed.database()
            try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(100))
            let login = crashed.superuser
            var clients: [SQLConnection] = []
            while let client = try? await SQLConnection.open(login, by: soon(), time: time) { clients.append(client) }
            try #require(!clients.isEmpty)
            try await finishStart(database)

            let upstream = Upstream.member(member(leader))
            let status = await database.server.replication.compareRecoverySettings(with: upstream, by: soon())
            #expect(status == .endsIsolation)
            for client in clients { await client.close() }
        }
    }

    @Test func `a member records its replay after a crash recovery that has triggered a restartpoint`() async throws {
        let leader = try TestMember("leader")
        let crashed = try TestMember("crashed") { $0.parameters["max_wal_size"] = "32MB" }
        try await withMembers(crashed, leader) {
            try await crashed.bootstrap()
            try await leader.clone(from: crashed)
            try await leader.startFollowing(crashed)
            kill(try #require(await crashed.postmaster().children().first(where: \.isCheckpointer)).pid, SIGSTOP)
            try await crashed.value("CREATE TABLE t AS SELECT repeat('x', 900) FROM generate_series(1, 60000)")
            try await leader.catchUp(with: crashed)
            try await crashed.crash()
            try await leader.promote()
            try await leader.value("SELECT pg_create_physical_replication_slot('crashed')")
            let database = try await crashed.database()
            try #require(await database.server.rewinder.divergence(from: member(leader)) == Divergence.none)
            try await startAsReplica(database, following: .member(member(leader)))
            try await crashed.catchUp(with: leader)
            try await crashed.value("CHECKPOINT")
            let before = try #require(await leader.value("SELECT pg_current_wal_lsn()").flatMap { LSN($0) })
            try await leader.value("INSERT INTO t VALUES ('later')")
            try await crashed.catchUp(with: leader)
            try await crashed.stop()
            #expect(try await crashed.control.read(by: soon()).minimumRecoveryEnd ?? .zero > before)
        }
    }

    @Test func `without a leader, a member that lost nothing is promoted with the WAL of a slow archive`() async throws
    {
        try await withFailover(losesCommit: false) {
            let command = $0.recoveryConfiguration["restore_command"]?.string ?? ""
            $0.recoveryConfiguration["restore_command"] = .string("sleep 0.3; \(command)")
        } _: { crashed, _ in
            try await startAsReplica(crashed.database())
            try await crashed.promote()
            #expect(try await crashed.value("SELECT id FROM later") == "1")
        }
    }

    @Test func `an isolated member notices a timeline that is archived later`() async throws {
        try await withFailover(losesCommit: false) {
            let command = $0.recoveryConfiguration["restore_command"]?.string ?? ""
            $0.recoveryConfiguration["restore_command"] = .string("test -e ../open && \(command)")
        } _: { crashed, _ in
            let database = try await crashed.database()
            try await startAsReplica(database)
            try AtomicFile.write(crashed.server.files.dataDirectory.appending("../open"), "")
            try await eventually("the new timeline") {
                try await finishStart(database)
                return (try? await crashed.value("SELECT id FROM later")) == "1"
            }
        }
    }

    @Test func `a promotion skips an archived timeline from which the member has diverged`() async throws {
        try await withFailover(losesCommit: true) {
            // An archive has the leader's incomplete copy of the last segment only as a `.partial` file.
            let command = $0.recoveryConfiguration["restore_command"]?.string ?? ""
            $0.recoveryConfiguration["restore_command"] = .string("case %f in *.history) \(command);; *) false;; esac")
        } _: { crashed, _ in
            let database = try await crashed.database()
            try await startAsReplica(database)
            // PostgreSQL must be able to read a placeholder that the test writes as root.
            chmod(crashed.server.files.walDirectory.string, 0o2750)
            let reservation = TimelineIDReservation(currentTimeline: Timeline(2), in: nil)
            try await database.server.postmaster.promote(reservation, by: soon(60)) {}
            #expect(try await crashed.value("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)") == "00000004")
        }
    }

    @Test func `the isolation ends without track_activities`() async throws {
        try await withFailover(losesCommit: false) {
            $0.parameters["track_activities"] = "off"
        } _: { crashed, _ in
            try await startAsReplica(crashed.database())
            try await eventually("the new timeline") { (try? await crashed.value("SELECT id FROM later")) == "1" }
        }
    }

    @Test(arguments: [true, false])
    func `a segment that was archived before the crash is set aside if its copy differs`(isComplete: Bool) async throws
    {
        let member = try TestMember("crashed") {
            $0.parameters["archive_mode"] = "on"
            $0.parameters["archive_command"] = "false"
            $0.recoveryConfiguration["restore_command"] = "cp ../%f %p"
        }
        try await withMembers(member) {
            try await member.bootstrap()
            let segment = try #require(await member.value("SELECT pg_walfile_name(pg_create_restore_point('a'))"))
            try await member.value("SELECT pg_switch_wal()")
            try await member.crash()
            let files = member.server.files
            let content = try FileReading.bytes(files.walDirectory.appending(segment), limit: 1 << 24)
            try AtomicFile.write(
                files.dataDirectory.appending("../\(segment)"), isComplete ? content : Array(content.dropLast()))
            member.takeOwnership(of: ["../\(segment)"])
            try await startAsReplica(member.database())
            try await eventually("the end of the backlog", within: .seconds(120)) { !ArchiveBacklog.exists(in: files) }
            let copy = try? FileReading.bytes(files.walDirectory.appending(segment + ".unarchived"), limit: 1 << 24)
            #expect(copy?.count == (isComplete ? nil : content.count))
        }
    }

    @Test func `an outage of the archive does not cause a gap`() async throws {
        let member = try TestMember("crashed") {
            $0.parameters["archive_mode"] = "on"
            $0.parameters["archive_command"] = "test -e ../open && cp %p ../%f"
        }
        try await withMembers(member) {
            try await member.bootstrap()
            let segment = try #require(await member.value("SELECT pg_walfile_name(pg_create_restore_point('a'))"))
            try await member.value("SELECT pg_switch_wal()")
            try await member.crash()
            try await startAsReplica(member.database())
            let files = member.server.files
            try await steadily("the backlog", for: .seconds(50)) { ArchiveBacklog.exists(in: files) }
            try AtomicFile.write(files.dataDirectory.appending("../open"), "")
            try await eventually("the segment") { FileReading.exists(files.dataDirectory.appending("../\(segment)")) }
        }
    }

    @Test func `a diverged member archives only the segments before the fork`() async throws {
        let leader = try TestMember("leader")
        let crashed = try TestMember("crashed") {
            $0.parameters["archive_mode"] = "on"
            $0.parameters["archive_command"] = "test -e ../open && cp %p ../%f"
        }
        try await withMembers(crashed, leader) {
            try await crashed.bootstrap()
            try await leader.clone(from: crashed)
            try await leader.startFollowing(crashed)
            let write = "SELECT pg_walfile_name(pg_create_restore_point('a'))"
            let shared = try #require(await crashed.value(write))
            try await crashed.value("SELECT pg_switch_wal()")
            try await crashed.value("CREATE TABLE t (n int)")
            try await leader.catchUp(with: crashed)
            try await leader.promote()
            let abandoned = try #require(await crashed.value(write))
            try await crashed.value("SELECT pg_switch_wal()")
            try await crashed.crash()
            let archive = crashed.server.files.dataDirectory.removingLastComponent()
            try AtomicFile.write(archive.appending("open"), "")
            let database = try await crashed.database()
            #expect(await database.server.rewinder.divergence(from: member(leader)) == .diverged)
            try await startAsReplica(database)
            try await eventually("the shared segment") { FileReading.exists(archive.appending(shared)) }
            try await steadily("no abandoned segment", for: .seconds(6)) {
                !FileReading.exists(archive.appending(abandoned))
            }
        }
    }

    @Test func `a replica reports a timeline that it has reached from the archive`() async throws {
        try await withFailover(losesCommit: false) { crashed, _ in
            let database = try await crashed.database()
            try await startAsReplica(database)
            try await eventually("the new timeline") { (try? await crashed.value("SELECT id FROM later")) == "1" }
            let status = await database.server.monitor.observe(leaderTimeline: nil, by: soon()).status
            #expect(status.running?.timeline == Timeline(3))
        }
    }

    @Test func `the partial segment of an abandoned promotion does not block the archive`() async throws {
        let member = try TestMember("promoted") {
            $0.parameters["archive_mode"] = "on"
            $0.parameters["archive_command"] = "test ! -f ../%f && cp %p ../%f"
            $0.recoveryConfiguration["restore_command"] = "cp ../%f %p"
        }
        try await withMembers(member) {
            try await member.bootstrap()
            let nextSegment = "SELECT pg_walfile_name(pg_create_restore_point('a'))"
            let archive = member.server.files.dataDirectory.removingLastComponent()
            let last = try #require(await member.value(nextSegment))
            try AtomicFile.write(archive.appending(last + ".partial"), "from another promotion")
            member.takeOwnership(of: ["../\(last).partial"])
            try await member.crash()
            let database = try await member.database()
            try await startAsReplica(database)
            try await member.promote()
            let first = try #require(await member.value(nextSegment))
            try await member.value("SELECT pg_switch_wal()")
            try await eventually("the new timeline's first segment") {
                _ = await database.server.monitor.observe(leaderTimeline: nil, by: soon())
                return FileReading.exists(archive.appending(first))
            }
        }
    }

    @Test func `a replica that has selected an abandoned timeline is restarted`() async throws {
        let (leader, replica) = (try TestMember("leader"), try TestMember("replica"))
        try await withMembers(replica, leader) {
            try await leader.bootstrap()
            try await replica.clone(from: leader)
            try await replica.startFollowing(leader)
            try await replica.catchUp(with: leader)
            let end = try #require(await leader.value("SELECT pg_current_wal_lsn()"))
            try await replica.stop()
            try await leader.stop()
            try await leader.startFollowing(nil)
            // The leader has no restore_command, and rejects a timeline that has branched before its replay LSN.
            for server in [leader, replica] {
                let history = HistoryFile.path(of: Timeline(2), in: server.server.files.walDirectory)
                try AtomicFile.write(history, "1\t\(end)\tno recovery target specified\n")
                server.takeOwnership(of: ["pg_wal/00000002.history"])
            }
            try await leader.promote()
            try await leader.value("SELECT pg_create_physical_replication_slot('replica')")
            let database = try await replica.database()
            try await startAsReplica(database, following: .member(member(leader)))
            let newest = HistoryFile.path(of: Timeline(3), in: replica.server.files.walDirectory)
            try await eventually("the leader's history") { FileReading.exists(newest) }
            for _ in 0..<2 {
                #expect(try await replica.value("SELECT pg_is_in_recovery()") == "t")
                #expect(await database.server.rewinder.divergence(from: member(leader)) == Divergence.none)
            }
            try #require(try await replica.control.read(by: soon()).state == .shutDownInRecovery)
            try await startAsReplica(database, following: .member(member(leader)))
            try await replica.catchUp(with: leader)
        }
    }

    @Test(arguments: [true, false])
    func `commits that cannot be saved are rewound only if the operator has opted out`(hasOptedOut: Bool) async throws {
        try await withFailover(losesCommit: true) {
            $0.lostWAL.maximumTotalSize = hasOptedOut ? 0 : 1000
        } _: { crashed, leader in
            try await leader.value("CHECKPOINT")
            let outcome = await (try crashed.database()).server.rewinder.rewind(from: member(leader))
            if hasOptedOut { return #expect(outcome == .rewound) }
            guard case .refused(let reason) = outcome else { return #expect(outcome == .refused("")) }
            #expect(reason.contains("exceeds postgresql.lost_wal.size"))
        }
    }

    @Test func `the rewind proceeds once the diverged WAL can be saved`() async throws {
        let obstacle = FilePath(try makePostgresDirectory())
        defer { try? FileTree.remove(obstacle) }
        try AtomicFile.write(obstacle.appending("file"), "")
        try await withFailover(losesCommit: true) {
            $0.lostWAL.directory = obstacle.appending("file/lost")
        } _: { crashed, leader in
            try await leader.value("CHECKPOINT")
            let server = try await crashed.database().server
            #expect(await server.rewinder.rewind(from: member(leader)) != .rewound)
            #expect(await server.lostWAL.preserveLostWAL(comparedWith: .member(member(leader))) != nil)
            try DurableFile.remove(obstacle.appending("file"))
            #expect(await server.rewinder.rewind(from: member(leader)) == .rewound)
            #expect(
                await server.lostWAL.divergedWALRecords(by: soon()).map { $0.preservedWALDirectory != nil } == [true])
        }
    }
}
