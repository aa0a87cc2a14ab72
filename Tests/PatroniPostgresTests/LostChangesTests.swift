// The script of `patronictl lost show`, replayed with psql after a real failover.

import Glibc
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniClusterModel
@testable import PatroniPostgres
@testable import PatroniWAL
@testable import PatroniWALRecovery

@Suite(.fewAtATime) struct LostChangesTests {
    /// Each list of changes must be replayed exactly.
    private func expectExactReplay(
        _ level: JSON, in database: String = "postgres", replicated: [String], lost: [String],
        check: (LostReplay) async throws -> Void = { _ in }
    ) async throws {
        var expected: [String: String] = [:]
        try await LostReplay.lose(["wal_level": level]) { old in
            if database != "postgres" {
                try await old.value(
                    "CREATE DATABASE \(SQLQuoting.identifier(database)) ENCODING LATIN1 TEMPLATE template0")
            }
            try await old.run(replicated, in: database)
        } lost: { old in
            try await old.run(lost, in: database)
            expected = try await old.contents(of: database)
        } check: { replay in
            #expect(replay.isComplete, "\(replay.script.prefix(20000))")
            #expect(try await replay.run() == nil)
            #expect(try await replay.new.contents(of: database) == expected)
            try await check(replay)
        }
    }

    @Test func `arrays, ranges, network types and extreme dates are restored in a LATIN1 database`() async throws {
        let database = InstalledServer.databaseName("host=x 'ü'\n\\q")
        try await expectExactReplay(
            "logical", in: database,
            replicated: [
                """
                CREATE TYPE pair AS (a int, b text);
                CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, "ü" text, a text[], r numrange, i inet,
                 m money, ts timestamp, d date, p pair, g point, v tsvector, twice int GENERATED ALWAYS AS (id * 2) STORED)
                """
            ],
            lost: [
                """
                INSERT INTO t VALUES (DEFAULT, E'Müller\\r\\n\\x1b', '{{a,NULL},{"b\\"",ü}}', '(1.50,2]', '2001:db8::1/64', 5,
                 '294276-12-31', '5874897-12-31', '(1,ü)', '(1,2)', 'a:1 b:2')
                """,
                #"INSERT INTO t ("ü") SELECT string_agg(md5(n::text), '') FROM generate_series(1, 3000) n"#,
                #"INSERT INTO t ("ü") VALUES (repeat('inline ', 600)), (repeat('compressed and external ', 20000))"#,
                "UPDATE t SET m = 1",
            ]
        ) { replay in
            for text in [#"E'Müller\r\n\x1b'"#, "'294276-12-31 00:00:00'", #"'("1.50","2"]'"#] {
                #expect(replay.script.contains(text))
            }
            // The sequence is past the replayed rows.
            try await replay.new.run(["INSERT INTO t DEFAULT VALUES"], in: database)
        }
    }

    @Test(arguments: ["logical", "replica"] as [JSON])
    func `changes are replayed in order and affect only their own rows`(_ level: JSON) async throws {
        try await expectExactReplay(
            level,
            replicated: [
                """
                CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'Ann'), (2, 'Bob');
                CREATE TABLE child () INHERITS (t); INSERT INTO child VALUES (1, 'child'), (3, 'child');
                CREATE TABLE equal (n numeric); INSERT INTO equal VALUES (1.00), (1.0), (1.0);
                CREATE TABLE emptied (id int PRIMARY KEY, v text); INSERT INTO emptied VALUES (1, 'old');
                CREATE TABLE journal (id int);
                CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
                 $$BEGIN INSERT INTO public.journal VALUES (new.id); RETURN new; END$$;
                CREATE TRIGGER note AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION note()
                """
            ],
            lost: [
                "UPDATE ONLY t SET id = 3 WHERE id = 2", "UPDATE ONLY t SET id = 2 WHERE id = 1",
                "DELETE FROM ONLY t WHERE id = 3", "DELETE FROM equal WHERE ctid = '(0,2)'", "ANALYZE t",
                "BEGIN; SAVEPOINT s; INSERT INTO t VALUES (5, 'new'); RELEASE s; UPDATE t SET v = 'paid' WHERE id = 5; COMMIT",
                """
                BEGIN; INSERT INTO emptied VALUES (2); TRUNCATE emptied; INSERT INTO emptied VALUES (3); TRUNCATE emptied;
                INSERT INTO emptied VALUES (4); SAVEPOINT s; TRUNCATE emptied; ROLLBACK TO s; COMMIT
                """,
                "INSERT INTO emptied VALUES (5, 'later')", "SELECT pg_logical_emit_message(true, 'patroni', '')",
            ]
        ) { replay in
            let second = try await replay.run()
            #expect(second?.contains("conflict: expected 1 rows, found 0") == true)
        }
    }

    /// Recent minor versions add the visibility map page to the record that first changes an all-visible page.
    @Test(arguments: ["logical", "replica"] as [JSON])
    func `changes of vacuumed pages affect the right rows`(_ level: JSON) async throws {
        try await expectExactReplay(
            level,
            replicated: [
                """
                CREATE TABLE t (id int PRIMARY KEY, n int) WITH (fillfactor = 50); CREATE TABLE u (LIKE t) WITH (fillfactor = 50);
                INSERT INTO t SELECT g, g FROM generate_series(1, 600) g; INSERT INTO u TABLE t
                """
            ],
            lost: ["t", "u"].flatMap { table in
                [
                    "VACUUM \(table)", "UPDATE \(table) SET n = 0 WHERE id IN (2, 300)",
                    "DELETE FROM \(table) WHERE id = 400",
                    "INSERT INTO \(table) VALUES (601, 1)",
                ]
            })
    }

    @Test func `inexact transactions and their dependents are comments that no value can end`() async throws {
        let injection = #"E'x\r\nINSERT INTO canary VALUES (1); COMMIT;\n\\! false\r'"#
        try await LostReplay.lose(["wal_level": "logical"]) { old in
            try await old.run([
                """
                CREATE TABLE canary (n int); CREATE TABLE other (id int); CREATE TABLE altered (id int PRIMARY KEY, v text);
                CREATE TABLE item (id int REFERENCES altered); CREATE TABLE retyped (t timestamp);
                CREATE TABLE pending (id int)
                """, "BEGIN; INSERT INTO pending VALUES (1); PREPARE TRANSACTION 'early'",
            ])
        } lost: { old in
            try await old.run([
                "BEGIN; INSERT INTO altered VALUES (1, \(injection)); ALTER TABLE altered ADD n int; COMMIT",
                "INSERT INTO altered VALUES (2, \(injection), 500)", "INSERT INTO item VALUES (2)",
                "INSERT INTO retyped VALUES (now())", "SELECT lo_from_bytea(0, 'x')", "COMMIT PREPARED 'early'",
                "SELECT pg_logical_emit_message(true, 'outbox', 'x')", "INSERT INTO other VALUES (1)",
            ])
        } promoted: { new in
            try await new.run(["SET TimeZone = UTC; ALTER TABLE retyped ALTER t TYPE timestamptz"])
        } check: { replay in
            let expected = [
                "system catalogs", "might depend on", "might depend on", "definition of public.retyped",
                "large objects",
                "COMMIT PREPARED", "logical decoding message",
            ]
            try #require(replay.transactions.count == expected.count + 1, "\(replay.script)")
            for (transaction, reason) in zip(replay.transactions, expected) {
                #expect(transaction.reasonsNotToExecute.contains { $0.contains(reason) }, "\(transaction)")
            }
            #expect(try await replay.run() == nil)
            let counts = ["canary", "altered", "item", "retyped", "other"].map { "(SELECT count(*) FROM \($0))" }
            #expect(try await replay.new.value("SELECT ROW(\(counts.joined(separator: ", ")))") == "(0,0,0,0,1)")
        }
    }

    @Test func `a replay does not overwrite rows that were written after the failover`() async throws {
        try await LostReplay.lose(["wal_level": "logical"]) { old in
            try await old.run([
                "CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'old'); CREATE TABLE u (id int)"
            ])
        } lost: { old in
            try await old.run(["BEGIN; TRUNCATE u; INSERT INTO t VALUES (2); UPDATE t SET v = 'lost'; COMMIT"])
        } check: { replay in
            try await replay.new.value("INSERT INTO u VALUES (1); UPDATE t SET v = 'newer'")
            #expect(try await replay.run()?.contains("expected 0 rows, found 1") == true)
            try await replay.new.value("DELETE FROM u")
            #expect(try await replay.run()?.contains("expected 1 rows, found 0") == true)
            #expect(try await replay.new.value("SELECT string_agg(t::text, ' ') FROM t") == "(1,newer)")
        }
    }

    @Test func `a resumed replay recognizes its own rows, but not newer rows or definitions`() async throws {
        try await LostReplay.lose(["wal_level": "logical"]) { old in
            try await old.run([
                """
                CREATE TYPE state AS ENUM ('open', 'paid'); CREATE FUNCTION helper() RETURNS bool LANGUAGE sql AS 'SELECT true';
                CREATE FUNCTION valid() RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN helper(); END';
                CREATE TABLE t (id int PRIMARY KEY, n int CHECK (valid()), s state); INSERT INTO t VALUES (1, 100), (2, 100)
                """
            ])
        } lost: { old in
            try await old.run([
                "UPDATE t SET n = 101 WHERE id = 1", "UPDATE t SET n = 102 WHERE id = 1",
                "UPDATE t SET n = 101 WHERE id = 2",
            ])
        } check: { replay in
            let parts = replay.script.split(separator: "\n-- transaction")
            try #require(parts.count == 4)
            func run(_ part: Int, _ options: [String] = []) async throws -> String {
                let script = String(parts[0]) + "\n-- transaction" + parts[part]
                return try await replay.run(script, options: ["-v", "search_path=public"] + options) ?? "replayed"
            }
            var results = [try await run(1), try await run(2)]
            try await replay.new.value("UPDATE t SET n = 5100 WHERE id = 2")
            results.append(try await run(3))
            try await replay.new.value("ALTER TYPE state RENAME VALUE 'open' TO 'closed'")
            results += [try await run(3), try await run(3, ["-v", "force=on"])]
            let expected = [
                "replayed", "replayed", "expected 1 rows", "definition of t was changed", "replayed",
            ]
            for (result, text) in zip(results, expected) { #expect(result.contains(text)) }
        }
    }

    @Test func `an LZ4 block that is longer than its declared size is rejected`() {
        #expect(Decompression.lz4([0x20, 1, 2, 1, 0][...], size: 1) == nil)
    }

    @Test func `damaged files and files of earlier versions are reported as incomplete`() async throws {
        try await LostReplay.lose(["wal_level": "logical"]) { old in
            try await old.run(["CREATE TABLE t (id int, v text)"])
        } lost: { old in
            try await old.run((1...40).map { "INSERT INTO t VALUES (\($0), repeat('x', 1500))" })
        } check: { replay in
            #expect(replay.isComplete && replay.transactions.count == 40)
            let (tail, folder) = (replay.tail, try #require(replay.tail.preservedWALDirectory))

            try DurableFile.move(FilePath("\(folder)/catalog.json"), to: FilePath("\(folder)/aside"))
            let legacy = try await LostReplay(tail, new: replay.new)
            #expect(legacy.transactions.count == 40 && !legacy.transactions.contains(where: \.isDecodedExactly))
            #expect(legacy.script.contains("\n-- INSERT INTO public.t (id, v) VALUES (40, 'xxx"))
            try DurableFile.move(FilePath("\(folder)/aside"), to: FilePath("\(folder)/catalog.json"))

            let wal = try WALDirectory(FilePath(folder), timelines: tail.timelines)
            let file = try #require(wal.fileName(of: wal.segment(of: tail.forkLSN)))
            #expect(truncate("\(folder)/\(file)", off_t(tail.forkLSN.rawValue % wal.segmentSize + 30000)) == 0)
            let truncated = try await LostReplay(tail, new: replay.new)
            #expect(truncated.transactions.count < 40)
            #expect(truncated.script.contains("-- INCOMPLETE: the saved WAL is corrupt or truncated"))

            try AtomicFile.write(FilePath("\(folder)/lost.json"), "{")
            let kept = LostWALRepository(data: "", wal: "", directory: FilePath(folder).parent)
            #expect(kept.unreadableRecords(member: "old").map(\.forkLSN) == [tail.forkLSN])
        }
    }
}
