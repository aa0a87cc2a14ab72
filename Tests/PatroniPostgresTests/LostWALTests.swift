// What a server had committed alone is counted from its WAL, and kept before it is thrown away.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import SystemPackage
import TestSupport
import Testing

@testable import PatroniHA
@testable import PatroniPostgres
@testable import PatroniSupport
@testable import PatroniWAL
@testable import PatroniWALRecovery

@Suite(.fewAtATime) struct LostWALTests {
    /// What the server has committed since `fork`, with the names of its own catalogue.
    private func loss(of server: TestServer, since fork: LSN) async throws -> (LossSummary, CommittedChangesSummary) {
        let wal = try WALDirectory(FilePath(server.data + "/pg_wal"), timelines: [Timeline(1)])
        #expect(wal.header.format.majorVersion == InstalledServer.version)
        let reading = DivergedWALScanner(wal: wal, divergenceLSN: fork, deadline: soon(), time: time)
        let (rows, problems) = try reading.countRows(from: reading.findScanStart())
        #expect(problems == [])
        let names = await TableNames.fetch(connection(server), for: rows, by: soon(), time: time)
        #expect(names.problems == [])
        return (LossSummary(rows, names), rows)
    }

    private func connection(_ server: TestServer) -> ConnectionString {
        ["host": server.directory, "port": String(server.settings.port), "user": "postgres", "dbname": "postgres"]
    }

    private func run(_ server: TestServer, _ sql: String) async throws -> String? {
        let open = try await SQLConnection.openAsApplication(connection(server), by: soon())
        let rows = try await open.execute(sql, by: soon())
        await open.close()
        return rows.first?[0]
    }

    private func position(_ server: TestServer) async throws -> LSN {
        try #require(LSN(try await run(server, "SELECT pg_current_wal_insert_lsn()") ?? ""))
    }

    private func lines(_ loss: LossSummary) -> [String] {
        loss.tables.map { rows in
            "\(rows.database) \(rows.table) \(rows.inserted) \(rows.updated) \(rows.deleted)"
                + (rows.tableEvent.map { " \($0.rawValue)" } ?? "")
        }
    }

    @Test(arguments: ["replica", "logical"])
    func `committed rows are counted by table`(_ level: String) async throws {
        try await withServer { server in
            _ = try await server.start([
                ("wal_level", level), ("max_prepared_transactions", "5"), ("autovacuum", "off"),
            ])
            _ = try await run(
                server,
                """
                CREATE TABLE t (id int PRIMARY KEY, note text);
                CREATE TABLE "Odd name" (id int); CREATE TABLE gone (id int); CREATE TABLE emptied (id int);
                INSERT INTO emptied SELECT generate_series(1, 10);
                """)
            // Open at the fork: half of its rows are written before.
            let early = try await SQLConnection.openAsApplication(connection(server), by: soon())
            _ = try await early.execute("BEGIN; INSERT INTO t VALUES (100), (101)", by: soon())
            _ = try await run(server, "INSERT INTO t VALUES (1)")
            let fork = try await position(server)
            _ = try await early.execute("INSERT INTO t VALUES (102); COMMIT", by: soon())
            await early.close()

            _ = try await run(server, "INSERT INTO t SELECT n, 'x' FROM generate_series(2, 11) n")
            _ = try await run(server, "UPDATE t SET note = 'y' WHERE id BETWEEN 2 AND 4")
            _ = try await run(server, "DELETE FROM t WHERE id = 5")
            // A value too large for its row is no row of its own.
            _ = try await run(
                server, "INSERT INTO t SELECT 50, string_agg(md5(n::text), '') FROM generate_series(1, 2000) n")
            _ = try await run(server, "BEGIN; INSERT INTO t VALUES (60); ROLLBACK")
            _ = try await run(
                server,
                """
                BEGIN; INSERT INTO t VALUES (61); SAVEPOINT a; INSERT INTO t VALUES (62); ROLLBACK TO a;
                SAVEPOINT b; INSERT INTO t VALUES (63); RELEASE b; COMMIT
                """)
            _ = try await run(server, "INSERT INTO t VALUES (63), (64) ON CONFLICT DO NOTHING")
            _ = try await run(server, "BEGIN; INSERT INTO \"Odd name\" VALUES (1); PREPARE TRANSACTION 'one'")
            _ = try await run(server, "COMMIT PREPARED 'one'")
            _ = try await run(server, "BEGIN; INSERT INTO \"Odd name\" VALUES (1); PREPARE TRANSACTION 'two'")
            _ = try await run(server, "COPY (SELECT generate_series(1, 500)) TO '\(server.directory)/rows'")
            _ = try await run(server, "COPY \"Odd name\" FROM '\(server.directory)/rows'")
            _ = try await run(server, "TRUNCATE emptied")
            _ = try await run(server, "CREATE ROLE somebody")
            _ = try await run(server, "SELECT pg_switch_wal()")
            _ = try await run(server, "CREATE TABLE late AS SELECT generate_series(1, 7) AS id")

            let (loss, rows) = try await loss(of: server, since: fork)
            // This server's catalogue no longer knows the file that TRUNCATE has replaced; the cluster's does.
            let emptied = level == "logical" ? ["postgres public.emptied 0 0 0 truncated"] : []
            #expect(
                lines(loss) == ["postgres public.\"Odd name\" 501 0 0"] + emptied + [
                    "postgres public.late 7 0 0", "postgres public.t 17 3 1",
                ])
            #expect(loss.transactionCount == 11)
            #expect(loss.preparedTransactionCount == 1)
            #expect(loss.catalogChangeCount == 1)
            let (first, last) = (try #require(loss.firstCommit), try #require(loss.lastCommit))
            #expect(first < last && last <= time.wallTime + .seconds(1) && last - first < .seconds(600))
            #expect(rows.endOfWAL <= (try await position(server)))

            let none = try await self.loss(of: server, since: try await position(server)).0
            #expect(none.isEmpty)
        }
    }

    /// A primary that goes on for a while when its standby has been cut off and promoted.
    func split(
        _ change: @escaping (inout PostgresSettings) -> Void = { _ in }, before: [String] = [], alone sql: [String],
        then look: (TestMember) async throws -> Void = { _ in },
        _ body: (_ old: TestMember, _ new: TestMember, _ fork: DivergencePoint) async throws -> Void
    ) async throws {
        let (old, new) = (try TestMember("old", change), try TestMember("new"))
        try await withMembers(old, new) {
            try await old.bootstrap()
            try await old.value("CREATE TABLE t AS SELECT 1 AS id; CREATE TABLE emptied AS SELECT 1 AS id")
            try await old.value("CREATE TABLE gone AS SELECT 1 AS id")
            for statement in before { try await old.value(statement) }
            try await new.clone(from: old)
            try await new.startFollowing(old)
            try await new.catchUp(with: old)
            try await new.stop()
            for statement in sql { try await old.value(statement) }
            try await look(old)
            try await old.crash()
            try await new.startFollowing(nil)
            try await new.promote()
            #expect(await old.rewind.recoverInSingleUserMode(by: soon(60)) == nil)
            guard
                case .diverged(let fork) = await old.rewind.findDivergencePoint(
                    from: ServerAddress(new.endpoint), by: soon())
            else {
                Issue.record("the histories part")
                return
            }
            try await body(old, new, fork)
        }
    }

    func keeper(_ member: TestMember) -> DivergedWALPreserver {
        DivergedWALPreserver(server: member.server, logger: testLogger, time: time)
    }

    @Test func `what pg_rewind throws away is named and kept`() async throws {
        let alone = [
            "INSERT INTO t VALUES (2), (3)", "TRUNCATE emptied", "DROP TABLE gone",
            "CREATE TABLE late AS SELECT generate_series(1, 7) AS id", "SELECT pg_switch_wal()",
            "DELETE FROM t WHERE id = 2", "SELECT pg_switch_wal()", "SELECT txid_current()",
        ]
        // The checkpoint after the crash recovery would recycle these files.
        try await split({ $0.agentControlledParameters["wal_keep_size"] = "0" }, alone: alone) { old, new, fork in
            let names = old.rewind.sourceConnection(ServerAddress(new.endpoint))
            let tail = await keeper(old).preserveWAL(after: fork, catalogServer: names)
            #expect(tail.problems == [])
            let loss = try #require(tail.lossSummary)
            #expect(loss.transactionCount == 5)
            #expect(
                lines(loss) == [
                    "postgres public.emptied 0 0 0 replaced", "postgres public.gone 0 0 0 dropped",
                    "postgres public.late 7 0 0 made", "postgres public.t 2 0 1",
                ])
            let folder = try #require(tail.preservedWALDirectory)
            #expect(folder.hasPrefix("\(old.server.files.dataDirectory).lost/"))
            // Another attempt finds that it is done.
            #expect(await keeper(old).preserveWAL(after: fork, catalogServer: names) == tail)

            #expect(await old.rewind.run(from: ServerAddress(new.endpoint), by: soon(60)) == .rewound)
            let kept = LostWALRepository(
                data: old.server.files.dataDirectory, wal: old.server.files.walDirectory, directory: nil)
            #expect(kept.storedRecords().map(\.tail) == [tail])
            let copy = try WALDirectory(FilePath(folder), timelines: tail.timelines)
            let reading = DivergedWALScanner(wal: copy, divergenceLSN: tail.forkLSN, deadline: soon(), time: time)
            let again = try reading.countRows(from: try #require(tail.preservedStartLSN)).rows
            #expect(again.transactionCount == 5)
            #expect(again.endOfWAL == tail.endLSN)
        }
    }

    @Test func `a member that lost nothing keeps nothing and says so`() async throws {
        try await split(alone: ["SELECT 1"]) { old, new, fork in
            let tail = await keeper(old).preserveWAL(
                after: fork, catalogServer: old.rewind.sourceConnection(ServerAddress(new.endpoint)))
            #expect(tail.lossSummary?.isEmpty == true)
            #expect(tail.preservedWALDirectory == nil)
            #expect(tail.summary == "nothing was lost: all transactions on old were replicated")
        }
    }

    @Test func `a long transaction before the fork does not keep a lost commit from being saved`() async throws {
        try await withReplicatingPair { old, new in
            let batch = try await SQLConnection.openAsApplication(old.superuser, by: soon())
            try await batch.execute("BEGIN", by: soon())
            for _ in 1...4 { try await batch.execute("INSERT INTO t VALUES (0); SELECT pg_switch_wal()", by: soon()) }
            try await old.value("INSERT INTO t VALUES (1)")
            try await new.catchUp(with: old)
            try await new.promote()
            try await old.value("INSERT INTO t VALUES (2)")
            try await old.crash()
            await batch.close()
            #expect(await old.rewind.recoverInSingleUserMode(by: soon(60)) == nil)
            let leader = ServerAddress(new.endpoint)
            guard case .diverged(let fork) = await old.rewind.findDivergencePoint(from: leader, by: soon()) else {
                Issue.record("the timelines have not diverged")
                return
            }
            var server = old.server
            server.settings.lostWAL.maximumTotalSize = 40 << 20
            let saved = await DivergedWALPreserver(server: server, logger: testLogger, time: time).preserveWAL(
                after: fork, catalogServer: old.rewind.sourceConnection(leader))
            #expect(saved.lossSummary?.rowCount == 1 && saved.preservedWALDirectory != nil)
            #expect(saved.problems.contains { $0.contains("because it does not fit") })
        }
    }

    @Test func `where nothing can be kept the loss is named all the same`() async throws {
        try await split({ $0.lostWAL.maximumTotalSize = 1000 }, alone: ["INSERT INTO t VALUES (2)"]) { old, new, fork in
            let names = old.rewind.sourceConnection(ServerAddress(new.endpoint))
            let small = await keeper(old).preserveWAL(after: fork, catalogServer: names)
            #expect(small.lossSummary?.rowCount == 1)
            #expect(small.preservedWALDirectory == nil)
            #expect(small.problems.contains { $0.contains("exceeds postgresql.lost_wal.size (1000 bytes)") })

            var server = old.server
            server.settings.lostWAL.directory = FilePath(old.directory + "/log/no folder")
            let nowhere = await DivergedWALPreserver(server: server, logger: testLogger, time: time).preserveWAL(
                after: fork, catalogServer: names)
            #expect(nowhere.lossSummary?.rowCount == 1)
            #expect(!nowhere.isPersisted)
            #expect(nowhere.problems.contains { $0.contains("could not save the diverged WAL or its summary") })
        }
    }
}
