// Loses transactions in a real failover, decodes the kept WAL, and replays the script with psql.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import TestSupport
import Testing

@testable import PatroniPostgres
@testable import PatroniWALRecovery

struct LostReplay {
    let new: TestMember
    let tail: DivergedWAL
    private(set) var transactions: [LostTransaction] = []
    private(set) var gaps: [String] = []
    private(set) var script = ""

    var isComplete: Bool { gaps.isEmpty && transactions.allSatisfy(\.isDecodedExactly) }

    init(_ tail: DivergedWAL, new: TestMember) async throws {
        (self.tail, self.new) = (tail, new)
        let folder = try #require(tail.preservedWALDirectory, "\(tail)")
        let bytes = await offPool { () -> [UInt8] in
            var bytes: [UInt8] = []
            DivergedWALDecoder.decode(FilePath(folder)) { bytes += ($0.line + "\n").utf8 }
            return bytes
        }
        var (parser, renderer) = (LostTransactionStreamParser(), ReplayScript())
        script = renderer.begin(tail)
        for event in parser.parse(bytes) {
            script += renderer.render(event)
            switch event {
            case .begin(let transaction): transactions.append(transaction)
            case .statement(let text): transactions[transactions.count - 1].statements.append(text)
            case .missingChanges(let reason): gaps.append(reason)
            default: break
            }
        }
        script += renderer.endDivergedWAL() + renderer.finish(gaps: gaps)
        #expect(!script.unicodeScalars.contains { $0 != "\n" && $0.isControlOrInvisible })
    }

    /// Runs the script on the new primary. Returns psql's messages if it fails.
    func run(_ script: String? = nil, options: [String] = []) async throws -> String? {
        let arguments = ["-Xq", "-h", new.directory, "-p", "\(new.endpoint.port)", "-U", "admin", "-d", "postgres"]
        let result = try await new.programs.run(
            InstalledServer.folder + "/psql", arguments + options + ["-o", "/dev/null", "-f", "-"],
            input: script ?? self.script, by: soon(300))
        return result.termination == .exited(0) ? nil : result.errorOutput
    }

    /// - Parameters:
    ///   - replicated: Runs on the old primary before the fork.
    ///   - lost: Runs on the old primary after the fork.
    ///   - promoted: Runs on the new primary before the old one compares its WAL.
    static func lose(
        _ parameters: [String: JSON], replicated: (TestMember) async throws -> Void,
        lost: (TestMember) async throws -> Void, promoted: (TestMember) async throws -> Void = { _ in },
        check: (LostReplay) async throws -> Void
    ) async throws {
        let configure = { (settings: inout PostgresSettings) in
            settings.agentControlledParameters["max_prepared_transactions"] = 5
            settings.agentControlledParameters["wal_keep_size"] = "512MB"
            for (name, value) in parameters {
                if name == "wal_level" {
                    settings.agentControlledParameters[name] = value
                } else {
                    settings.parameters[name] = value
                }
            }
        }
        let (old, new) = (try TestMember("old", configure), try TestMember("new", configure))
        try await withMembers(old, new) {
            try await old.bootstrap()
            try await old.value("ALTER SYSTEM SET checkpoint_completion_target = 0.01")
            try await old.value("SELECT pg_reload_conf()")
            try await old.value("CHECKPOINT")
            try await new.clone(from: old)
            try await new.startFollowing(old)
            try await replicated(old)
            try await new.catchUp(with: old)
            try await new.stop()
            try await lost(old)
            try await old.crash()
            try await new.startFollowing(nil)
            try await new.promote()
            try await promoted(new)
            #expect(await old.rewind.recoverInSingleUserMode(by: soon(120)) == nil)
            let leader = ServerAddress(new.endpoint)
            guard case .diverged(let fork) = await old.rewind.findDivergencePoint(from: leader, by: soon()) else {
                Issue.record("the timelines have not diverged")
                return
            }
            let keeper = DivergedWALPreserver(server: old.server, logger: testLogger, time: time)
            let tail = await keeper.preserveWAL(after: fork, catalogServer: old.rewind.sourceConnection(leader))
            // On a busy machine, the first attempt to read the catalogs can time out.
            await keeper.resolveMissingTableNames(using: new.superuser)
            try await check(try await LostReplay(tail, new: new))
        }
    }
}

extension TestMember {
    func connect(to database: String) async throws -> SQLConnection {
        var parameters = superuser
        parameters["dbname"] = database
        let connection = try await SQLConnection.openAsApplication(parameters, by: soon())
        try await connection.execute("SET client_encoding = 'UTF8'", by: soon())
        return connection
    }

    func run(_ scripts: [String], in database: String = "postgres") async throws {
        let connection = try await connect(to: database)
        for script in scripts { try await connection.execute(script, by: soon(120)) }
        await connection.close()
    }

    /// The column names and a checksum of the rows of every table, including large objects.
    func contents(of database: String = "postgres") async throws -> [String: String] {
        let connection = try await connect(to: database)
        let tables = try await connection.execute(
            """
            SELECT oid::regclass, ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid ORDER BY attnum)
            FROM pg_class c WHERE relkind IN ('r', 'm') AND relpersistence <> 't' AND (oid >= 16384 OR oid = 2613)
            """, by: soon())
        var contents: [String: String] = [:]
        for table in tables {
            let name = try #require(table[0])
            let sum = try await connection.execute(
                "SELECT count(*) || ' ' || md5(coalesce(string_agg(m, '' ORDER BY m), '')) "
                    + "FROM (SELECT md5(ROW(t.*)::text) FROM ONLY \(name) t) r (m)", by: soon(120))
            contents[name] = "\(table[1] ?? "") \(sum.first?[0] ?? "")"
        }
        await connection.close()
        return contents
    }
}
