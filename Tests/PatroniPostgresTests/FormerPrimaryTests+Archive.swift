// A real former primary and its archive, and a backup that looks like such a primary.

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

extension FormerPrimaryTests {
    @Test(arguments: [true, false])
    func `a restore_command in an included file is used before an election`(canLogIn: Bool) async throws {
        try await withFailover(losesCommit: false) {
            $0.recoveryConfiguration["restore_command"] = nil
        } _: { crashed, leader in
            let included = crashed.server.files.baseConfigurationFile
            let line = "restore_command = 'cp \(leader.server.files.walDirectory)/%f %p'\n"
            try AtomicFile.write(included, FileReading.text(included) + line)
            crashed.takeOwnership(of: [included.fileName])
            try await startAsReplica(crashed.database { if !canLogIn { $0.superuser.username = "unknown" } })
            try await eventually("the new timeline") { (try? await crashed.value("SELECT id FROM later")) == "1" }
        }
    }

    @Test(arguments: [false, true]) func `a primary that has crashed during a backup rejoins`(isFirst: Bool)
        async throws
    {
        let (crashed, leader) = (try TestMember("crashed"), try TestMember("leader"))
        try await withMembers(crashed, leader) {
            try await crashed.bootstrap()
            try await leader.clone(from: crashed)
            try await leader.startFollowing(crashed)
            let isExclusive = crashed.server.version < 150_000
            try await crashed.value("SELECT \(isExclusive ? "pg_start_backup" : "pg_backup_start")('nightly', true)")
            try await leader.catchUp(with: crashed)
            try await crashed.crash()
            try await leader.promote()
            try await leader.value("SELECT pg_create_physical_replication_slot('crashed'); CHECKPOINT")
            let database = try await crashed.database()
            if isFirst { try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(2)) }
            let divergence = await database.server.rewinder.divergence(from: member(leader))
            try await database.server.postmaster.stop(.fast, by: soon(60))
            if divergence == .diverged {
                #expect(await database.server.rewinder.rewind(from: member(leader)) == .rewound)
            }
            try await startAsReplica(database, following: .member(member(leader)))
            try await database.server.replication.follow(.member(member(leader)), restart: false)
            try await crashed.catchUp(with: leader)
        }
    }

    @Test(.enabled(if: installedVersion < 150_000), arguments: [false, true])
    func `a copy from an exclusive backup is not taken for a crashed primary`(isFirst: Bool) async throws {
        let (leader, copy) = (try TestMember("leader"), try TestMember("copy"))
        try await withMembers(leader, copy) {
            try await leader.bootstrap()
            try await leader.value("SELECT pg_create_physical_replication_slot('copy', true)")
            try await leader.value("SELECT pg_start_backup('copy', true)")
            let data = copy.server.files.dataDirectory
            let line = "cp -a \(leader.server.files.dataDirectory) \(data); rm \(data)/postmaster.pid"
            _ = try await ProgramRun.runInForeground("/bin/sh", ["-c", line], environment: ["PATH": "/usr/bin:/bin"])
            try await leader.value("SELECT pg_stop_backup()")
            let database = try await copy.database()
            if isFirst { try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(2)) }
            _ = await database.server.rewinder.divergence(from: member(leader))
            try await database.server.postmaster.stop(.fast, by: soon(60))
            try await startAsReplica(database, following: .member(member(leader)))
            try await copy.catchUp(with: leader)
        }
    }

    @Test func `an incomplete copy in the archive does not replace the last segment`() async throws {
        let crashed = try TestMember("crashed") { $0.recoveryConfiguration["restore_command"] = "cp ../%f %p" }
        try await withMembers(crashed) {
            try await crashed.bootstrap()
            let segment = try #require(await crashed.value("SELECT pg_walfile_name(pg_create_restore_point('a'))"))
            let (wal, data) = (crashed.server.files.walDirectory, crashed.server.files.dataDirectory)
            try AtomicFile.write(
                data.parent.appending(segment), FileReading.bytes(wal.appending(segment), limit: 1 << 25), mode: 0o644)
            try await crashed.value("CREATE TABLE later AS SELECT 1 AS id")
            try await crashed.crash()
            let database = try await crashed.database()
            try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(100))
            try await eventually("the end of the start") {
                await database.server.monitor.observe(leaderTimeline: nil, by: soon()).status.running != nil
            }
            let reservation = TimelineIDReservation(currentTimeline: Timeline(1), in: nil)
            try await database.server.postmaster.promote(reservation, by: soon(60)) {}
            try await crashed.value("CHECKPOINT; INSERT INTO later VALUES (2)")
            #expect(try await crashed.value("SELECT sum(id) FROM later") == "3")
        }
    }

    @Test(arguments: [1, 255])
    func `an empty or failing archive causes no second replay`(status: Int) async throws {
        try await withFailover(losesCommit: false) { _ in
        } _: { crashed, _ in
            let database = try await crashed.database {
                $0.recoveryConfiguration["restore_command"] = .string("exit \(status)")
            }
            try await database.server.postmaster.start(.standby(.nobody), timeout: .seconds(100))
            try await eventually("the end of the start") {
                await database.server.monitor.observe(leaderTimeline: nil, by: soon()).status.running != nil
            }
        }
    }

    @Test(arguments: [true, false])
    func `a stop waits for the file being archived, unless a start follows`(isRestart: Bool) async throws {
        let member = try TestMember("crashed") {
            $0.parameters["archive_mode"] = "on"
            $0.parameters["archive_command"] =
                "test -e ../open && cp %p ../begun && while test -e ../open; do sleep 0.1; done; test -e ../begun"
        }
        try await withMembers(member) {
            let directory = FilePath(member.directory)
            try await member.bootstrap()
            try await member.value("SELECT pg_create_restore_point('a'), pg_switch_wal()")
            try await member.crash()
            try await startAsReplica(member.database())
            try AtomicFile.write(directory.appending("open"), "")
            try await eventually("the copy") { FileReading.exists(directory.appending("begun")) }

            let postmaster = try await member.database(adoptsServer: isRestart).server.postmaster
            if isRestart { postmaster.limitArchiver(skipping: .backlog) }
            let stopped = PendingValue<Bool>()
            Task { stopped.resolve((try? await postmaster.stop(.fast, by: nil)) != nil) }
            #expect(await stopped.value(by: soon(isRestart ? 30 : 5), time: time) == (isRestart ? true : nil))
            try DurableFile.remove(directory.appending("open"))
            #expect(await stopped.value(by: soon(30), time: time) == true)
        }
    }
}
