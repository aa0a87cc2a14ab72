// Recovers real backups next to a running server.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniBackup
@testable import PatroniPostgres

@Suite("Isolated recovery", .enabled(if: ArchivingServer.isAvailable)) struct IsolatedRecoveryTests {
    private func expectError(_ words: String, _ body: () async throws -> some Sendable) async {
        let error = await #expect(throws: BackupError.self) { _ = try await body() }
        #expect(error?.description.contains(words) == true, "\(error?.description ?? "")")
    }

    @Test func `each kind of target has exactly the earlier rows, and a gap is refused`() async throws {
        try await withServer { server in
            let live = try await ArchivingServer(server)
            let tooEarly = try await live.insert(1)
            await time.sleep(until: time.now + .seconds(1))
            try await live.backUp()
            try await live.sql("INSERT INTO t VALUES (2)", "SELECT pg_create_restore_point('it''s')")
            try await live.insert(3)
            let lsn = try #require(try await live.sql("SELECT pg_current_wal_insert_lsn()").flatMap { LSN($0) })
            try await live.insert(4)
            try await live.backUp()
            #expect(try await live.rows(at: .name("it's")) == [1, 2])
            #expect(try await live.rows(at: .lsn(lsn)) == [1, 2, 3])
            // No transaction follows this time until the plan makes the primary commit one.
            #expect(try await live.rows(at: try await live.insert(5)) == [1, 2, 3, 4, 5])
            await expectError("the oldest backup finished at") { try await live.plan(tooEarly) }
            await expectError("could not find restore point") { try await live.plan(.name("other")) }
            await expectError("is in the future") {
                try await live.plan(.time(ScheduledTime(time.wallTime + .seconds(3600))))
            }

            let beforeGap = try await live.insert(6)
            try await live.insert(7)
            _ = try await live.plan(.latest)
            let afterGap = try await live.insert(8)
            let lost = try #require(try await live.sql("SELECT pg_walfile_name(pg_current_wal_insert_lsn())"))
            _ = try await live.plan(.latest)
            try await live.shell("rm repo/archive/test/*/*/\(lost)-*")
            await expectError("\(lost) is missing") { try await live.plan(afterGap) }
            await expectError("\(lost) is missing") { try await live.plan(.latest) }
            #expect(try await live.rows(at: beforeGap) == [1, 2, 3, 4, 5, 6])
            let database = try #require(try await live.repository.info().currentDatabase)
            #expect(try await live.repository.archivedWAL(of: database).historyFiles.isEmpty, "nothing was archived")
        }
    }

    @Test func `a time selects the branch that was live, across a failover and a restore`() async throws {
        try await withServer { server in
            let live = try await ArchivingServer(server)
            try await live.backUp()
            let first = try await live.insert(1)
            try await live.stop()
            try await live.promote()
            let second = try await live.insert(2)
            let third = try await live.insert(3)
            let recovery = live.recovery()
            let result = try await recovery.run(
                try await live.plan(second), minimumTimeline: Timeline(4)
            ) { _ in
                // The test can run as root, unlike the agent, which writes this placeholder.
                let placeholder = recovery.directory.appending("pg_wal/00000003.history")
                try? FileOwnership.setMode(0o644, of: placeholder)
            }
            #expect(result.timeline == Timeline(4) && result.databases == ["postgres", "template1"])
            #expect(result.lastTransaction != nil)
            try await recovery.server().execute(["CREATE ROLE isolated"])
            let whileStaged = try await live.insert(4)
            try await live.stop()
            try await live.shell("rm -r data")
            try await recovery.moveResult(to: FilePath(server.data))
            _ = try await server.start()
            let fifth = try await live.insert(5)
            try await live.stop()
            try await live.promote()
            try await live.insert(6)
            #expect(try await live.rows(at: fifth) == [1, 2, 5])
            #expect(try await live.rows(at: whileStaged) == [1, 2, 3, 4])
            #expect(try await live.plan(first).timeline == Timeline(2))
            #expect(try await live.plan(third).timeline == Timeline(2))
            // The first two bounds lack the restore to timeline 4. The others take precedence over the archive.
            for (target, bounds, expected) in [
                (third, TimelineBounds(newest: Timeline(5)), Timeline(2)),
                (fifth, TimelineBounds(oldest: Timeline(2)), Timeline(5)),
                (fifth, TimelineBounds(newest: Timeline(2)), Timeline(2)),
                (whileStaged, TimelineBounds(oldest: Timeline(4)), Timeline(5)),
            ] {
                let plan = try await live.recovery().plan(to: target, liveTimelines: bounds, primary: live.connection)
                #expect(plan.timeline == expected, "\(bounds)")
            }
        }
    }

    @Test func `a time or a timeline selects the commits that a failover has lost, and a foreign history is refused`()
        async throws
    {
        try await withServer { server in
            let live = try await ArchivingServer(server)
            try await live.backUp()
            try await live.insert(1)
            try await live.stop()
            try await live.shell("cp -a data replica")
            _ = try await server.start()
            let lost = try await live.insert(2)
            try await live.insert(3)
            try await live.stop()
            try await live.shell("rm -r data; mv replica data")
            try await live.promote()
            let later = try await live.insert(4)

            let recovery = live.recovery()
            #expect(try await live.rows(at: lost) == [1, 2])
            #expect(try await live.rows(at: later) == [1, 4])
            for (target, expected) in [(lost, Timeline(1)), (later, Timeline(2))] {
                let plan = try await recovery.plan(
                    to: target, liveTimelines: TimelineBounds(oldest: Timeline(1)), primary: live.connection)
                #expect(plan.timeline == expected)
            }
            for (target, timeline, rows) in [(lost, Timeline(2), ["1"]), (later, Timeline(1), ["1", "2", "3"])] {
                let plan = try await recovery.plan(to: target, timeline: timeline, primary: live.connection)
                _ = try await recovery.run(plan) { _ in }
                #expect(
                    try await recovery.server().query("SELECT n::text FROM public.t ORDER BY 1", in: "postgres") == rows
                )
            }

            try await live.shell("sed -i -E 's,(/[0-9A-F]*)[0-9A-F]{2},\\1F8,' repo/archive/test/*/00000002.history")
            await expectError("another cluster has archived") { try await live.plan(.latest) }
        }
    }

    @Test func `a target before DROP DATABASE has the database, and a target during it is refused`() async throws {
        try await withServer { server in
            let live = try await ArchivingServer(server)
            try await live.sql("CREATE DATABASE sales")
            try await live.backUp()
            let beforeDrop = RestoreTarget.time(ScheduledTime(time.wallTime))
            try await live.sql("DROP DATABASE sales")
            #expect(try await live.recovery().run(try await live.plan(beforeDrop)) { _ in }.databases.contains("sales"))

            // A restore point cannot be created during the statement, so this sets the mark that the statement sets.
            try await live.sql("CREATE DATABASE hr", "UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'hr'")
            let beforeInsert = time.wallTime
            let duringDrop = try await live.insert(1)
            let alreadyInvalid = try await live.recovery().run(try await live.plan(duringDrop)) { _ in }
            #expect(try #require(alreadyInvalid.lastTransaction) > beforeInsert)
            #expect(alreadyInvalid.summary.contains("\"hr\" is unusable"))
            try await live.sql("DROP DATABASE hr")
            await expectError("\"hr\" is unusable") { try await live.rows(at: duringDrop) }
        }
    }

    @Test func `a subtransaction selects its commit, and a damaged backup is replaced by an older one`() async throws {
        try await withServer { server in
            let live = try await ArchivingServer(server)
            try await live.backUp()
            try await live.insert(1)
            try await live.backUp(["--type=full"])
            try await live.sql("BEGIN", "SAVEPOINT s", "INSERT INTO t VALUES (2)", "COMMIT", "INSERT INTO t VALUES (3)")
            let xid = try #require(try await live.sql("SELECT xmin FROM t WHERE n = 2").flatMap { UInt64($0) })
            let labels = try await live.repository.info().backups.map(\.label)
            try await live.shell("find repo/backup/test/\(labels[1]) -type f ! -name 'backup.manifest*' -delete")
            #expect(try await live.rows(at: .transaction(xid, isIncluded: true)) == [1, 2])
            #expect(try await live.rows(at: .transaction(xid, isIncluded: false)) == [1])
            let only = try await live.recovery().plan(to: .latest, backup: labels[1], primary: live.connection)
            await expectError("restore failed") { try await live.recovery().run(only) { _ in } }
            await expectError("could not find a commit") {
                try await live.plan(.transaction(xid + 1000, isIncluded: true))
            }
            await expectError("another epoch") { try await live.plan(.transaction(xid + 1 << 32, isIncluded: true)) }

            try await live.shell("echo damaged > repo/backup/test/\(labels[1])/backup.manifest")
            #expect(try await live.plan(.latest).notices.contains { $0.contains("an older backup will be used") })
            var verification = live.recovery()
            verification.usesFallbacks = false
            await expectError("could not parse the manifest") { try await verification.plan(to: .latest, primary: nil) }
        }
    }

    @Test func `a copy survives an unreadable record, and a failed start reports its cause`() async throws {
        try await withServer { server in
            let live = try await ArchivingServer(server)
            try await live.backUp()
            let copy = RestoredCopy(recovery: live.recovery())
            _ = try await copy.recovery.run(try await live.plan(.latest)) { _ in }
            var record = RestoredCopy.Record(request: RestoreRequest(to: .latest), summary: "", settings: [:])
            try await copy.keep(record, database: "postgres")
            #expect(try await !copy.removeIfIncomplete())

            try AtomicFile.write(copy.recovery.workspace.path.appending("copy"), "{")
            await expectError("--delete-copy") { try await copy.removeIfIncomplete() }
            #expect(try await copy.start(record, user: "postgres").contains("psql"))
            try await copy.recovery.workspace.terminateProcesses()
            record.settings = ["shared_preload_libraries": "missing"]
            await expectError("could not access file") { try await copy.start(record, user: "postgres") }
            try await copy.remove()
            #expect(!FileReading.exists(copy.recovery.directory))
        }
    }

    @Test func `the live tablespaces and WAL directory are never written`() async throws {
        try await withServer { server in
            let move = "cd \"$0\"; mkdir a b c; mv data/pg_wal wal; ln -s \"$0/wal\" data/pg_wal"
            #expect(try await server.programs.run("sh", ["-ec", move, server.directory], by: soon()).isSuccess)
            let live = try await ArchivingServer(server)
            func location(_ name: String) -> String { "\(name) LOCATION '\(server.directory)/\(name)'" }
            try await live.sql(
                "CREATE TABLESPACE \(location("a"))", "CREATE TABLESPACE \(location("b"))",
                "ALTER TABLE t SET TABLESPACE a")
            try await live.backUp()
            try await live.sql("DROP TABLESPACE b")
            let beforeCreation = try await live.insert(1)
            try await live.sql("CREATE TABLESPACE \(location("c"))", "ALTER TABLE t SET TABLESPACE c")
            let afterCreation = try await live.insert(2)
            try await live.sql("TRUNCATE t", "INSERT INTO t VALUES (3)", "CHECKPOINT")
            let listing = "find a b c -type f -exec cksum {} + | sort; find a b c | sort"
            try await live.shell("(\(listing)) > before")

            let recovery = live.recovery()
            #expect(try await live.rows(at: beforeCreation) == [1])
            let external = try ExternalDirectory.all(of: recovery.directory).map(\.path)
            #expect(external == [live.directory.appending("a").appending(recovery.directory.fileName)])
            await expectError("a tablespace was created") { try await live.plan(afterCreation) }
            try await recovery.remove()
            try await live.shell("(\(listing)) | diff before - >&2")
            // A tablespace that no longer exists is noticed only by the replay.
            try await live.sql("ALTER TABLE t SET TABLESPACE a", "DROP TABLESPACE c", "CHECKPOINT")
            try await live.shell("(\(listing)) > before")
            await expectError("a tablespace was created") { try await live.rows(at: afterCreation) }
            try await recovery.remove()
            let onNewNode = live.recovery(isNextToLiveData: false)
            await expectError("is not empty") { try await onNewNode.plan(to: beforeCreation, primary: nil) }
            try await onNewNode.remove()
            try await live.shell("(\(listing)) | diff before - >&2")
            #expect(!FileReading.exists(recovery.directory) && !FileReading.exists(recovery.workspace.path))

            // Without live data, the original locations are used, even for a tablespace that the WAL creates.
            try await live.stop()
            try await live.shell("rm -r a b c")
            #expect(try await live.rows(at: afterCreation, using: onNewNode) == [1, 2])
        }
    }

    @Test func `an operator's directories are neither used nor removed`() async throws {
        try await withServer { server in
            let live = try await ArchivingServer(server)
            try await live.backUp()
            let (recovery, plan) = (live.recovery(), try await live.plan(.latest))
            for directory in [recovery.directory, recovery.workspace.path] {
                let content = directory.appending("scan")
                try await recovery.workspace.shell(#"mkdir -p "$1""#, [content.string])
                _ = try? await live.plan(.latest)
                await expectError("was not created by Patroni") {
                    try await recovery.run(plan) { _ in }
                }
                try await recovery.remove()
                #expect(FileReading.exists(content))
                try FileTree.remove(directory)
            }
        }
    }

    @Test func `a rejected login has a hint, and the replay survives a repository outage`() async throws {
        try await withServer { server in
            let live = try await ArchivingServer(server)
            try await live.backUp()
            try await live.insert(1)
            let recovery = live.recovery()
            let rejected: ConnectionString = ["host": server.directory, "port": "\(server.settings.port)", "user": "x"]
            await expectError("--member") { try await recovery.plan(to: .latest, primary: rejected) }

            let (archive, away) = (server.directory + "/repo/archive", server.directory + "/away")
            _ = try await recovery.run(try await live.plan(.latest)) { line in
                if line == "replaying the WAL" { _ = rename(archive, away) }
                if line.contains("retrying") { _ = rename(away, archive) }
            }
            #expect(FileReading.exists(FilePath(archive)))
            #expect(try await recovery.server().query("SELECT n::text FROM public.t", in: "postgres") == ["1"])
        }
    }

    @Test func `limits that were raised after the backup do not stop the replay`() async throws {
        try await withServer { server in
            let live = try await ArchivingServer(server)
            try await live.backUp()
            try await live.stop()
            _ = try await server.start([("max_prepared_transactions", "2"), ("max_connections", "40")])
            try await live.sql("BEGIN", "INSERT INTO t VALUES (1)", "PREPARE TRANSACTION 'p'")
            try await live.sql(
                "SELECT pg_replication_origin_create('o')", "SELECT pg_replication_origin_session_setup('o')",
                "INSERT INTO t VALUES (2)")
            #expect(try await live.rows(at: .latest) == [2])
            #expect(try await live.recovery().server().query("SELECT gid FROM pg_prepared_xacts") == ["p"])
            let source = try await live.recovery().run(try await live.plan(.latest)) { _ in }.sourceParameters
            #expect(source["max_connections"] == "40" && source["track_commit_timestamp"] == "off")
        }
    }

    @Test func `the parameters of an earlier recovery are not reported as the source's`() async throws {
        try await withServer { server in
            let live = try await ArchivingServer(server)
            try await live.backUp()
            let original = try await live.recovery().run(try await live.plan(.latest)) { _ in }.sourceParameters
            var recorded = try await live.recovery().server().parameters(recordedIn: live.recovery().directory)
            #expect(recorded != original)
            recorded["max_locks_per_transaction"] = "99"
            try await live.stop()
            _ = try await server.start(recorded.map { ($0.key, $0.value) })
            try await live.sql("INSERT INTO t VALUES (1)")
            let source = try await live.recovery().run(try await live.plan(.latest)) { _ in }.sourceParameters
            #expect(source == original.merging(["max_locks_per_transaction": "99"]) { $1 })
        }
    }
}
