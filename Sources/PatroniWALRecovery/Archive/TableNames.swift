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
        var isTable: Bool { (kind == "r" || kind == "m") && (!isSystemCatalog || name == "pg_catalog.pg_largeobject") }
    }

    var databases: [UInt32: String] = [:]
    var files: [RelationFile: Entry] = [:]
    var tables: [CommittedRows.Table: Entry] = [:]
    /// The quoted schema names, keyed by database and schema OID.
    var schemas: [CommittedRows.Table: String] = [:]
    var catalog = CatalogSnapshot()
    /// Messages for the queries that failed.
    var problems: [String] = []

    static let problemPrefix = "the names of tables"

    /// The files of system catalogs that were rewritten after initdb.
    var rewrittenCatalogFiles: Set<RelationFile> {
        Set(files.filter { !$0.key.isInitialCatalog && $0.value.isSystemCatalog && !$0.value.isTable }.keys)
    }

    /// Queries a server for all names that `rows` refers to.
    static func fetch(
        _ server: ConnectionString, for rows: CommittedRows, by deadline: Moment, time: any TimeSource
    ) async -> TableNames {
        var names = TableNames()
        names.catalog.forkXID = rows.forkXID
        do throws(SQLError) {
            let query = "SELECT oid::bigint AS number, datname AS name FROM pg_catalog.pg_database"
            let found = try await SQLConnection.queryOnce(server, query, by: deadline, time: time)
            for row in found { names.databases[row.oid("number")] = row["name"] }
        } catch { names.problems.append("\(Self.problemPrefix) are not known: \(error)") }
        for (database, name) in names.databases.sorted(by: { $0.key < $1.key }) {
            let lookup = NameLookup(rows, database)
            if lookup.isEmpty { continue }
            var target = server
            target["dbname"] = name
            do throws(SQLError) { try await names.fetch(target, lookup, database, by: deadline, time: time) } catch {
                names.problems.append("\(Self.problemPrefix) in \(name) are not known: \(error)")
            }
        }
        return names
    }

    private struct NameLookup {
        var files: [RelationFile]
        var tables: [UInt32]
        var schemas: [UInt32]

        var isEmpty: Bool { files.isEmpty && tables.isEmpty }

        init(_ rows: CommittedRows, _ database: UInt32) {
            files = Set(rows.rows.keys).union(rows.removedFiles).union(rows.otherFiles)
                .filter { $0.database == database }.sorted()
            let entries = rows.classRows.filter { $0.database == database }
            tables = Set(rows.truncated.filter { $0.database == database }.map(\.oid)).union(entries.map(\.oid))
                .sorted()
            schemas = Set(entries.map(\.schema)).sorted()
        }
    }

    private mutating func fetch(
        _ server: ConnectionString, _ lookup: NameLookup, _ database: UInt32, by deadline: Moment, time: any TimeSource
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
            files[file] = Entry(row)
        }
        for row in try await connection.query(Self.byOIDQuery, [CatalogQuery.arrayLiteral(lookup.tables)], by: deadline)
        {
            tables[.init(database: database, oid: row.oid("number"))] = Entry(row)
        }
        for row in try await connection.query(
            Self.schemasQuery, [CatalogQuery.arrayLiteral(lookup.schemas)], by: deadline)
        {
            schemas[.init(database: database, oid: row.oid("number"))] = row["name"]
        }
        let name = databases[database] ?? ""
        if let definitions = try await CatalogQuery(connection: connection, deadline: deadline).database(
            named: name, files: lookup.files, forkXID: catalog.forkXID)
        {
            catalog.databases.append(definitions)
        } else {
            problems.append("\(Self.problemPrefix) in \(name) are not known: the catalog has unexpected contents")
        }
        await connection.close()
    }

    private static let columns = """
        c.oid::bigint AS number, c.relkind::text AS kind,
        pg_catalog.quote_ident(n.nspname) || '.' || pg_catalog.quote_ident(c.relname) AS name,
        c.oid < 16384 AS is_catalogue
        """
    private static let byFileQuery = """
        SELECT f.space::bigint AS space, f.number::bigint AS file, \(columns)
        FROM ROWS FROM (pg_catalog.unnest($1::oid[]), pg_catalog.unnest($2::oid[])) AS f(space, number)
        JOIN pg_catalog.pg_class c ON c.oid = pg_catalog.pg_filenode_relation(f.space, f.number)
        JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
        """
    private static let byOIDQuery = """
        SELECT \(columns) FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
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
