// Reads table and type definitions from the system catalogs of a running server. They are needed to decode the row
// changes in diverged WAL.

import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import PatroniWAL

/// Queries the catalogs of a server on the new timeline. The definitions there might have changed since the timelines
/// diverged (the fork). The `xmin` of each catalog row shows whether the row was changed after the fork.
struct CatalogQuery {
    /// SQL that makes all text UTF-8, and the format of `money` independent of the locale.
    static let sessionSetup = "SET client_encoding = 'UTF8'; SET lc_monetary = 'C'"

    let connection: SQLConnection
    let deadline: Moment

    /// Returns the definitions for the given relation files. The connection must have executed ``sessionSetup``.
    func fetchDefinitions(database name: String, files: [RelationFile], forkXID: UInt32?) async throws(SQLError)
        -> CatalogSnapshot.Database?
    {
        guard
            var database = try await queryRows(
                as: CatalogSnapshot.Database.self, sql: Self.databaseQuery, parameters: [])?.first,
            let relations = try await queryRows(
                as: CatalogSnapshot.Relation.self, sql: Self.relationsQuery,
                parameters: [
                    Self.arrayLiteral(files.map(\.tablespace)), Self.arrayLiteral(files.map(\.fileNumber)),
                    forkXID.map(String.init),
                ]),
            let types = try await queryRows(
                as: CatalogSnapshot.DataType.self, sql: Self.typesQuery,
                parameters: [
                    Self.arrayLiteral(Set(relations.flatMap(\.columns).map(\.typeOID))), forkXID.map(String.init),
                ])
        else { return nil }
        (database.name, database.relations, database.types) = (name, relations, types)
        if database.nonASCIICharacters != nil {
            database.nonASCIICharacters = try await fetchNonASCIICharacters(ofEncoding: database.encoding)
        }
        return database
    }

    static func arrayLiteral(_ numbers: some Sequence<UInt32>) -> String {
        "{\(numbers.map(String.init).joined(separator: ","))}"
    }

    private func queryRows<Value: Decodable>(
        as type: Value.Type, sql: String, parameters: [String?]
    ) async throws(SQLError) -> [Value]? {
        let query = "SELECT json_strip_nulls(to_json(item)) FROM (\(sql)) item"
        let rows = try await connection.query(query, parameters, by: deadline)
        let values = rows.compactMap { try? JSON.parse($0[0] ?? "").decoded(type) }
        return values.count == rows.count ? values : nil
    }

    /// Returns the characters for the bytes 128 to 255 of a single-byte encoding. Each byte needs its own query,
    /// because PostgreSQL raises an error for a byte that has no character.
    private func fetchNonASCIICharacters(ofEncoding encoding: String) async throws(SQLError) -> [String] {
        let query =
            "SELECT c FROM convert_from($1, $2) c WHERE convert_to(convert_from(convert_to(c, 'UTF8'), 'UTF8'), $2) = $1"
        var characters: [String] = []
        for byte in 128...255 {
            do throws(SQLError) {
                let rows = try await connection.query(query, ["\\x" + String(byte, radix: 16), encoding], by: deadline)
                characters.append(rows.first?[0] ?? "")
            } catch {
                if error.isConnectionUnusable { throw error }
                characters.append("")
            }
        }
        return characters
    }

    private static func alignmentBytesSQL(column: String) -> String {
        "CASE \(column) WHEN 'c' THEN 1 WHEN 's' THEN 2 WHEN 'i' THEN 4 ELSE 8 END"
    }

    /// Returns a SQL condition that is true if the catalog row was last changed before the timelines diverged. A row
    /// whose `xmin` appears to be in the future also counts as older, because frozen rows keep their `xmin` across a
    /// wraparound.
    private static func beforeForkCondition(_ alias: String, forkXID: String = "$3") -> String {
        "coalesce(age(\(alias).xmin) NOT BETWEEN 1 AND age(\(forkXID)::xid), false)"
    }

    private static func partitionRootSQL(oid: String) -> String { "coalesce(pg_partition_root(\(oid))::oid, \(oid))" }

    private static let databaseQuery = """
        SELECT d.oid::int8 AS oid, '' AS name, pg_encoding_to_char(d.encoding) AS encoding,
         CASE WHEN pg_encoding_max_length(d.encoding) = 1 AND d.encoding <> 0 THEN '[]'::json END AS characters,
         pg_relation_filenode('pg_class')::int8 AS "classFile", '[]'::json AS relations, '[]'::json AS types,
         (SELECT min(oid::regclass::text) FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r') AS "unloggedTable"
        FROM pg_database d WHERE d.datname = current_database()
        """

    private static let relationsQuery = """
        SELECT c.oid::int8 AS oid, quote_ident(n.nspname) || '.' || quote_ident(c.relname) AS name,
         c.relkind::text AS kind, f.space::int8 AS tablespace, f.file::int8 AS file,
         (c.ctid::text::point)[0]::int8 AS block, (c.ctid::text::point)[1]::int8 AS offset,
         \(beforeForkCondition("c")) AND a.unchanged AND (k.indkey IS NULL OR k.unchanged) AS "isUnchanged",
         c.relam = 2 AS "isHeap", r.root::int8 AS root, c.relhassubclass AS "hasChildren",
         ARRAY(SELECT DISTINCT (CASE WHEN source = r.root THEN target ELSE source END)::int8
          FROM (SELECT \(partitionRootSQL(oid: "conrelid")), \(partitionRootSQL(oid: "confrelid")) FROM pg_constraint
           WHERE contype = 'f' AND (conrelid IN (c.oid, r.root) OR confrelid IN (c.oid, r.root))) l (source, target)
         ) AS "linkedRoots",
         EXISTS (SELECT FROM pg_constraint WHERE contype = 'f' AND confrelid IN (c.oid, r.root)) AS "isReferenced",
         EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgenabled IN ('A', 'R'))
          OR EXISTS (SELECT FROM pg_rewrite WHERE ev_class = c.oid AND ev_enabled IN ('A', 'R')) AS "firesOnReplica",
         coalesce(k.identity, false) AS "keyIsIdentity",
         EXISTS (SELECT FROM pg_sequence WHERE seqrelid = c.oid AND seqincrement < 0) AS "isDescending", a.columns
        FROM unnest($1::oid[], $2::oid[]) f (space, file)
        JOIN pg_class c ON c.oid = pg_filenode_relation(f.space, f.file)
        JOIN pg_namespace n ON n.oid = c.relnamespace
        CROSS JOIN LATERAL (SELECT \(partitionRootSQL(oid: "c.oid"))) r (root)
        LEFT JOIN LATERAL (
         SELECT (i.indkey::int2[])[0:i.indnkeyatts - 1] AS indkey, \(beforeForkCondition("i")) AS unchanged,
          CASE c.relreplident WHEN 'd' THEN i.indisprimary WHEN 'i' THEN i.indisreplident ELSE false END AS identity
         FROM pg_index i
         WHERE i.indrelid = c.oid AND (i.indisprimary OR i.indisreplident) AND i.indimmediate AND i.indisvalid
         ORDER BY identity DESC LIMIT 1) k ON true
        CROSS JOIN LATERAL (
         SELECT coalesce(bool_and(\(beforeForkCondition("t"))), true) AS unchanged, coalesce(json_agg(json_build_object(
          'name', quote_ident(attname), 'type', atttypid::int8, 'length', attlen, 'alignment', \(alignmentBytesSQL(column: "attalign")),
          'isDropped', attisdropped, 'isGenerated', attgenerated <> '', 'isIdentityAlways', attidentity = 'a',
          'isKey', coalesce(attnum = ANY (k.indkey), false),
          'missingValue', CASE WHEN atthasmissing AND NOT attisdropped THEN array_to_string(attmissingval, '') END
          ) ORDER BY attnum), '[]') AS columns
         FROM pg_attribute t WHERE attrelid = c.oid AND attnum > 0 AND c.relkind IN ('r', 'm') AND c.oid >= 16384) a
        """

    /// A SQL expression for the type that a domain, array, range or multirange is based on. It reads `rngmultitypid`
    /// through JSON, because PostgreSQL 13 does not have that column.
    private static let underlyingTypeSQL = """
        CASE WHEN t.typtype = 'd' THEN t.typbasetype WHEN t.typoutput = 'array_out'::regproc THEN t.typelem
         ELSE coalesce((SELECT rngsubtype FROM pg_range r
          WHERE rngtypid = t.oid OR to_jsonb(r) ->> 'rngmultitypid' = t.oid::text), 0) END
        """

    private static let typesQuery = """
        WITH RECURSIVE used (oid) AS (
         SELECT unnest($1::oid[]) UNION SELECT \(underlyingTypeSQL) FROM used JOIN pg_type t USING (oid))
        SELECT t.oid::int8 AS oid, format_type(t.oid, -1) AS name, t.typlen AS length,
         \(alignmentBytesSQL(column: "t.typalign")) AS alignment, (\(underlyingTypeSQL))::int8 AS inner, t.typarray::int8 AS array,
         CASE WHEN t.typtype = 'd' THEN 'domain' WHEN t.typtype = 'e' THEN 'enumeration'
          WHEN t.typtype = 'r' THEN 'range' WHEN t.typtype = 'm' THEN 'multirange'
          WHEN t.typoutput = 'array_out'::regproc AND t.typdelim = ',' THEN 'array'
          WHEN (SELECT array_agg(prosrc ORDER BY prosrc) FROM pg_proc WHERE oid IN (t.typinput, t.typoutput)
           AND prolang = 12) = '{textin,textout}' THEN 'text' ELSE 'base' END AS kind,
         ARRAY(SELECT json_build_object('oid', oid::int8, 'text', enumlabel) FROM pg_enum WHERE enumtypid = t.oid) AS labels,
         EXISTS (SELECT FROM pg_enum e WHERE enumtypid = t.oid AND NOT \(beforeForkCondition("e", forkXID: "$2"))) AS "hasNewLabels"
        FROM used JOIN pg_type t USING (oid)
        """
}
