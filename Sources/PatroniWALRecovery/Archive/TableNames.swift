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
        var number: UInt32
        /// The value of `pg_class.relkind`, such as `r` for a table and `m` for a materialized view.
        var kind: String
        var isOfCatalogue: Bool

        /// Whether the relation contains user data, which includes large objects.
        var isTable: Bool { (kind == "r" || kind == "m") && (!isOfCatalogue || name == "pg_catalog.pg_largeobject") }
    }

    var databases: [UInt32: String] = [:]
    var files: [RelationFile: Entry] = [:]
    var tables: [CommittedRows.Table: Entry] = [:]
    /// The quoted schema names, keyed by database and schema OID.
    var schemas: [CommittedRows.Table: String] = [:]
    var catalog = KeptCatalog()
    /// Messages for the queries that failed.
    var problems: [String] = []

    static let unknown = "the names of tables"

    /// The files of system catalogs that were rewritten after initdb.
    var rewrittenCatalogue: Set<RelationFile> {
        Set(files.filter { !$0.key.isOfInitdb && $0.value.isOfCatalogue && !$0.value.isTable }.keys)
    }

    /// Queries a server for all names that `rows` refers to.
    static func ask(
        _ server: ConnectionString, for rows: CommittedRows, by deadline: Moment, time: any TimeSource
    ) async -> TableNames {
        var names = TableNames()
        names.catalog.forkXID = rows.forkXID
        do throws(SQLError) {
            let query = "SELECT oid::bigint AS number, datname AS name FROM pg_catalog.pg_database"
            let found = try await SQLConnection.ask(server, query, by: deadline, time: time)
            for row in found { names.databases[row.number("number")] = row["name"] }
        } catch { names.problems.append("\(Self.unknown) are not known: \(error)") }
        for (database, name) in names.databases.sorted(by: { $0.key < $1.key }) {
            let question = Question(rows, database)
            if question.isEmpty { continue }
            var place = server
            place["dbname"] = name
            do throws(SQLError) { try await names.ask(place, question, database, by: deadline, time: time) } catch {
                names.problems.append("\(Self.unknown) in \(name) are not known: \(error)")
            }
        }
        return names
    }

    private struct Question {
        var files: [RelationFile]
        var tables: [UInt32]
        var schemas: [UInt32]

        var isEmpty: Bool { files.isEmpty && tables.isEmpty }

        init(_ rows: CommittedRows, _ database: UInt32) {
            files = Set(rows.rows.keys).union(rows.removedFiles).union(rows.otherFiles)
                .filter { $0.database == database }.sorted()
            let entries = rows.entries.filter { $0.database == database }
            tables = Set(rows.truncated.filter { $0.database == database }.map(\.number)).union(entries.map(\.number))
                .sorted()
            schemas = Set(entries.map(\.schema)).sorted()
        }
    }

    private mutating func ask(
        _ server: ConnectionString, _ question: Question, _ database: UInt32, by deadline: Moment, time: any TimeSource
    ) async throws(SQLError) {
        let connection = try await SQLConnection.open(server, by: deadline, time: time)
        try await connection.execute(CatalogQuery.session, by: deadline)
        for row in try await connection.query(
            Self.byFile,
            [CatalogQuery.list(question.files.map(\.tablespace)), CatalogQuery.list(question.files.map(\.number))],
            by: deadline)
        {
            let file = RelationFile(tablespace: row.number("space"), database: database, number: row.number("file"))
            files[file] = Entry(row)
        }
        for row in try await connection.query(Self.byNumber, [CatalogQuery.list(question.tables)], by: deadline) {
            tables[.init(database: database, number: row.number("number"))] = Entry(row)
        }
        for row in try await connection.query(Self.schemas, [CatalogQuery.list(question.schemas)], by: deadline) {
            schemas[.init(database: database, number: row.number("number"))] = row["name"]
        }
        let name = databases[database] ?? ""
        if let definitions = try await CatalogQuery(connection: connection, deadline: deadline).database(
            named: name, files: question.files, forkXID: catalog.forkXID)
        {
            catalog.databases.append(definitions)
        } else {
            problems.append("\(Self.unknown) in \(name) are not known: the catalog has unexpected contents")
        }
        await connection.close()
    }

    private static let columns = """
        c.oid::bigint AS number, c.relkind::text AS kind,
        pg_catalog.quote_ident(n.nspname) || '.' || pg_catalog.quote_ident(c.relname) AS name,
        c.oid < 16384 AS is_catalogue
        """
    private static let byFile = """
        SELECT f.space::bigint AS space, f.number::bigint AS file, \(columns)
        FROM ROWS FROM (pg_catalog.unnest($1::oid[]), pg_catalog.unnest($2::oid[])) AS f(space, number)
        JOIN pg_catalog.pg_class c ON c.oid = pg_catalog.pg_filenode_relation(f.space, f.number)
        JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
        """
    private static let byNumber = """
        SELECT \(columns) FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
        WHERE c.oid = ANY ($1::oid[])
        """
    private static let schemas = """
        SELECT oid::bigint AS number, pg_catalog.quote_ident(nspname) AS name FROM pg_catalog.pg_namespace
        WHERE oid = ANY ($1::oid[])
        """
}

extension TableNames.Entry {
    fileprivate init(_ row: SQLRow) {
        name = row["name"] ?? ""
        number = row.number("number")
        kind = row["kind"] ?? ""
        isOfCatalogue = row.bool("is_catalogue")
    }
}

extension SQLRow {
    fileprivate func number(_ name: String) -> UInt32 { int(name).flatMap { UInt32(exactly: $0) } ?? 0 }
}
