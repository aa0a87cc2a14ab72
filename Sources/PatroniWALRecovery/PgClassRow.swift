// A `pg_class` row decoded from the WAL. It supplies the name of a table that the current primary's catalog does not
// contain.

import PatroniWAL

package struct PgClassRow: Sendable, Hashable {
    package var database: UInt32
    /// The table's OID.
    package var oid: UInt32
    package var name: String
    /// The schema's OID.
    package var schemaOID: UInt32
    /// The relation's file number (`relfilenode`), or zero if it has none.
    package var relfilenode: UInt32
    /// The `relkind`, such as `r` for a table, `t` for a TOAST table and `i` for an index.
    package var relkind: Character

    /// The file number of pg_class itself, unless VACUUM FULL has rewritten it.
    static let pgClassFileNumber: UInt32 = 1259

    /// Returns the `pg_class` rows that the WAL record inserts or updates.
    ///
    /// - Parameter cache: Earlier versions of `pg_class` rows. They are needed because an update record omits the
    ///   unchanged beginning of the row.
    static func all(in record: WALRecord, _ format: WALFormat, cache: inout TupleCache) -> [PgClassRow] {
        guard let parts = record.parts(format) else { return [] }
        for block in parts.blocks where block.image != nil && block.forkNumber == 0 {
            cache.store(image: record.pageImage(block), of: block)
        }
        return (RowChange.all(in: record, parts, cache: cache) ?? []).compactMap { change in
            guard let id = change.newTupleID else { return nil }
            cache.store(change.newTuple, at: id)
            return change.newTuple.flatMap { PgClassRow($0, format, id.file.database) }
        }
    }

    /// Parses a pg_class tuple. All the columns that are read have a fixed size and are never null.
    init?(_ tuple: HeapTuple, _ format: WALFormat, _ database: UInt32) {
        self.database = database
        var cursor = ByteCursor(tuple.nullBitmapAndData, tuple.columnDataStartIndex..<tuple.nullBitmapAndData.count)
        oid = cursor.next(UInt32.self)
        name = String(decoding: tuple.nullBitmapAndData[cursor.take(64)].prefix { $0 != 0 }, as: UTF8.self)
        schemaOID = cursor.next(UInt32.self)
        cursor.skip(16)
        relfilenode = cursor.next(UInt32.self)
        // PostgreSQL 18 and later have one more column between `relfilenode` and `relkind`.
        cursor.skip(format.majorVersion < 18 ? 23 : 27)
        relkind = Character(UnicodeScalar(cursor.next(UInt8.self)))
        if cursor.hasOverrun || name.isEmpty { return nil }
    }
}
