// Resolves the OIDs and relation file numbers in WAL to names, using the catalogs of a running server.

import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import PatroniWAL

/// The catalog information for a set of relation files.
struct TableNames: Sendable, Hashable {
    struct Entry: Sendable, Hashable {
        /// The quoted, schema-qualified name.
        var name: String
        /// The table's OID.
        var oid: UInt32
        /// The value of `pg_class.relkind`, such as `r` for a table and `m` for a materialized view.
        var kind: String
        var isSystemCatalog: Bool

        /// Whether the relation contains user data, which includes large objects.
        var containsUserData: Bool {
            (kind == "r" || kind == "m") && (!isSystemCatalog || name == "pg_catalog.pg_largeobject")
        }
    }

    var databaseNamesByOID: [UInt32: String] = [:]
    var relationsByFile: [RelationFile: Entry] = [:]
    var relationsByOID: [CommittedChangesSummary.TableID: Entry] = [:]
    /// The quoted schema names, keyed by database and schema OID.
    var schemaNamesByOID: [CommittedChangesSummary.TableID: String] = [:]
    var catalog = CatalogSnapshot()
    /// Messages for the queries that failed.
    var problems: [String] = []

    /// Identifies these problems in stored metadata, including that of older releases, so it must not change.
    static let lookupFailureMessagePrefix = "the names of tables"

    /// The files of system catalogs that were rewritten after initdb.
    var rewrittenCatalogFiles: Set<RelationFile> {
        Set(
            relationsByFile.filter {
                !$0.key.isCatalogCreatedByInitdb && $0.value.isSystemCatalog && !$0.value.containsUserData
            }.keys)
    }

    /// Queries `server` for the names of all databases, schemas and tables that occur in `rows`.
    static func fetch(
        _ server: ConnectionString, for rows: CommittedChangesSummary, by deadline: Moment, time: any TimeSource
    ) async -> TableNames {
        var names = TableNames()
        names.catalog.firstXIDAfterDivergence = rows.firstXIDAfterDivergence
        do throws(SQLError) {
            let query = "SELECT oid::bigint AS number, datname AS name FROM pg_catalog.pg_database"
            let found = try await SQLConnection.queryOnce(server, query, by: deadline, time: time)
            for row in found { names.databaseNamesByOID[row.oid("number")] = row["name"] }
        } catch { names.problems.append("\(Self.lookupFailureMessagePrefix) could not be resolved: \(error)") }
        for (database, name) in names.databaseNamesByOID.sorted(by: { $0.key < $1.key }) {
            let lookup = ObjectsToResolve(rows, database)
            if lookup.isEmpty { continue }
            var target = server
            target["dbname"] = name
            do throws(SQLError) { try await names.fetch(target, lookup, database, by: deadline, time: time) } catch {
                names.problems.append(
                    "\(Self.lookupFailureMessagePrefix) in database \"\(name)\" could not be resolved: \(error)")
            }
        }
        return names
    }

    private struct ObjectsToResolve {
        var files: [RelationFile]
        var tables: [UInt32]
        var schemas: [UInt32]

        var isEmpty: Bool { files.isEmpty && tables.isEmpty }

        init(_ rows: CommittedChangesSummary, _ database: UInt32) {
            files = Set(rows.rowCountsByFile.keys).union(rows.removedFiles).union(rows.sequenceAndExtensionFiles)
                .filter { $0.database == database }.sorted()
            let entries = rows.newPgClassRows.filter { $0.database == database }
            tables = Set(rows.truncatedTables.filter { $0.database == database }.map(\.oid)).union(entries.map(\.oid))
                .sorted()
            schemas = Set(entries.map(\.schemaOID)).sorted()
        }
    }

    private mutating func fetch(
        _ server: ConnectionString, _ lookup: ObjectsToResolve, _ database: UInt32, by deadline: Moment,
        time: any TimeSource
    ) async throws(SQLError) {
        let connection = try await SQLConnection.open(server, by: deadline, time: time)
        try await connection.execute(CatalogQuery.sessionSetup, by: deadline)
        for row in try await connection.query(
            Self.byFileQuery,
            [
                CatalogQuery.arrayLiteral(lookup.files.map(\.tablespace)),
                CatalogQuery.arrayLiteral(lookup.files.map(\.fileNumber)),
            ],
            by: deadline)
        {
            let file = RelationFile(tablespace: row.oid("space"), database: database, fileNumber: row.oid("file"))
            relationsByFile[file] = Entry(row)
        }
        for row in try await connection.query(Self.byOIDQuery, [CatalogQuery.arrayLiteral(lookup.tables)], by: deadline)
        {
            relationsByOID[.init(database: database, oid: row.oid("number"))] = Entry(row)
        }
        for row in try await connection.query(
            Self.schemasQuery, [CatalogQuery.arrayLiteral(lookup.schemas)], by: deadline)
        {
            schemaNamesByOID[.init(database: database, oid: row.oid("number"))] = row["name"]
        }
        let name = databaseNamesByOID[database] ?? ""
        if let definitions = try await CatalogQuery(connection: connection, deadline: deadline).fetchDefinitions(
            database: name, files: lookup.files, forkXID: catalog.firstXIDAfterDivergence)
        {
            catalog.databases.append(definitions)
        } else {
            problems.append(
                """
                \(Self.lookupFailureMessagePrefix) in database "\(name)" could not be resolved: unexpected system \
                catalog contents
                """
            )
        }
        await connection.close()
    }

    private static let relationSelectList = """
        c.oid::bigint AS number, c.relkind::text AS kind,
        pg_catalog.quote_ident(n.nspname) || '.' || pg_catalog.quote_ident(c.relname) AS name,
        c.oid < 16384 AS is_catalogue
        """
    private static let byFileQuery = """
        SELECT f.space::bigint AS space, f.number::bigint AS file, \(relationSelectList)
        FROM ROWS FROM (pg_catalog.unnest($1::oid[]), pg_catalog.unnest($2::oid[])) AS f(space, number)
        JOIN pg_catalog.pg_class c ON c.oid = pg_catalog.pg_filenode_relation(f.space, f.number)
        JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
        """
    private static let byOIDQuery = """
        SELECT \(relationSelectList) FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
        WHERE c.oid = ANY ($1::oid[])
        """
    private static let schemasQuery = """
        SELECT oid::bigint AS number, pg_catalog.quote_ident(nspname) AS name FROM pg_catalog.pg_namespace
        WHERE oid = ANY ($1::oid[])
        """
}

extension TableNames.Entry {
    fileprivate init(_ row: SQLRow) {
        name = row["name"] ?? ""
        oid = row.oid("number")
        kind = row["kind"] ?? ""
        isSystemCatalog = row.bool("is_catalogue")
    }
}

extension SQLRow {
    fileprivate func oid(_ name: String) -> UInt32 { int(name).flatMap { UInt32(exactly: $0) } ?? 0 }
}
