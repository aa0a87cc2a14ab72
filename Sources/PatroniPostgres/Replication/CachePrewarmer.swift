// Loads the blocks in the primary's shared buffers on the candidates of a switchover, with pg_prewarm.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Only the databases that have the extension are prewarmed. A failure is logged, and does not affect the switchover.
struct CachePrewarmer: Sendable {
    /// A fork of a relation, as identified in `autoprewarm.blocks`.
    struct Fork: Sendable, Hashable {
        var database: UInt32
        var tablespace: UInt32
        var fileNode: UInt32
        var number: UInt32
    }

    let server: LocalServer
    /// A superuser connection to the local primary.
    let primary: ConnectionString
    let time: any TimeSource
    let log: Logger

    /// The number of blocks per statement. A statement's lock on the relation can block the replay.
    private static let batchSize = 4096
    private static let forkNames = ["main", "fsm", "vm"]
    private static let schemaQuery =
        "SELECT extnamespace::pg_catalog.regnamespace FROM pg_catalog.pg_extension WHERE extname = 'pg_prewarm'"

    func prewarm(_ candidates: [Member], by deadline: Moment) async {
        let databases: [(oid: UInt32, name: String, schema: String)]
        do throws(SQLError) {
            databases = try await databasesWithExtension(by: deadline)
            guard let first = databases.first else {
                return log.warning("could not prewarm the candidates: no database has the extension pg_prewarm")
            }
            _ = try await SQLConnection.queryOnce(
                login(primary, to: first.name), "SELECT \(first.schema).autoprewarm_dump_now()", by: deadline,
                time: time)
        } catch { return log.warning("could not list the primary's cached blocks: \(error)") }
        let file = server.files.dataDirectory.appending("autoprewarm.blocks")
        guard let blocks = await offPool(by: deadline, time: time, { try? Self.blocks(in: file) }) ?? nil else {
            return log.warning("could not read the primary's cached blocks from \"\(file)\"")
        }
        await withDiscardingTaskGroup { group in
            for candidate in candidates {
                guard let address = candidate.endpoint.map(ServerAddress.init) else { continue }
                group.addTask {
                    let connection = ConnectionString(to: address, as: server.settings.superuser, database: nil)
                    var count: Int64 = 0
                    do throws(SQLError) {
                        for database in databases {
                            try await load(
                                blocks.filter { $0.key.database == database.oid }, with: database.schema,
                                on: login(connection, to: database.name), counting: &count, by: deadline)
                        }
                        log.info("prewarmed \(count) blocks on \"\(candidate.name)\"")
                    } catch {
                        let reason = time.now < deadline ? "\(error)" : "postgresql.prewarm_timeout has expired"
                        log.warning("stopped prewarming \"\(candidate.name)\" after \(count) blocks: \(reason)")
                    }
                }
            }
        }
    }

    private func login(_ connection: ConnectionString, to database: String) -> ConnectionString {
        var connection = connection
        connection["dbname"] = database
        connection["options"] = "-c statement_timeout=0 -c lock_timeout=1s"
        return connection
    }

    private func databasesWithExtension(by deadline: Moment) async throws(SQLError)
        -> [(oid: UInt32, name: String, schema: String)]
    {
        let sql = "SELECT oid, datname FROM pg_catalog.pg_database WHERE datallowconn AND NOT datistemplate"
        var databases: [(oid: UInt32, name: String, schema: String)] = []
        for row in try await SQLConnection.queryOnce(primary, sql, by: deadline, time: time) {
            guard let oid = row[0].flatMap({ UInt32($0) }), let name = row[1],
                let rows = try? await SQLConnection.queryOnce(
                    login(primary, to: name), Self.schemaQuery, by: deadline, time: time),
                let schema = rows.first?[0]
            else { continue }
            databases.append((oid, name, schema))
        }
        return databases
    }

    /// `schema` is a quoted identifier.
    private func load(
        _ blocks: [Fork: [UInt32]], with schema: String, on connection: ConnectionString, counting count: inout Int64,
        by deadline: Moment
    ) async throws(SQLError) {
        let sql = """
            SELECT sum(\(schema).pg_prewarm(relation, 'buffer'::text, $3::text, block, block))
            FROM pg_filenode_relation($1, $2) AS relation, unnest($4::int8[]) AS block WHERE relation IS NOT NULL
            """
        let session = try await SQLConnection.open(connection, by: deadline, time: time)
        for (fork, numbers) in blocks where fork.number < Self.forkNames.count {
            for start in stride(from: 0, to: numbers.count, by: Self.batchSize) {
                let batch = numbers[start...].prefix(Self.batchSize).map { String($0) }.joined(separator: ",")
                let parameters = [
                    "\(fork.tablespace)", "\(fork.fileNode)", Self.forkNames[Int(fork.number)], "{\(batch)}",
                ]
                do throws(SQLError) {
                    count += try await session.query(sql, parameters, by: deadline).first?.int("sum") ?? 0
                } catch {
                    // The relation might be locked, or shorter than on the primary.
                    guard case .server = error else { throw error }
                    break
                }
            }
        }
        await session.close()
    }

    /// Returns the sorted block numbers in a file with lines such as `5,1663,16384,0,17`. The file is read in parts,
    /// because it has a line for each shared buffer. This call blocks.
    static func blocks(in file: FilePath) throws(FileError) -> [Fork: [UInt32]] {
        var blocks: [Fork: [UInt32]] = [:]
        var (fields, value, offset): ([UInt32], UInt32, Int) = ([], 0, 0)
        while case let part = try FileReading.readRange(of: file, from: offset, count: 1 << 20), !part.isEmpty {
            offset += part.count
            for byte in part {
                if (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) {
                    value = value &* 10 &+ UInt32(byte - UInt8(ascii: "0"))
                    continue
                }
                fields.append(exchange(&value, with: 0))
                guard byte != UInt8(ascii: ",") else { continue }
                if fields.count == 5 {
                    let fork = Fork(database: fields[0], tablespace: fields[1], fileNode: fields[2], number: fields[3])
                    blocks[fork, default: []].append(fields[4])
                }
                fields.removeAll(keepingCapacity: true)
            }
        }
        return blocks.mapValues { $0.sorted() }
    }
}
