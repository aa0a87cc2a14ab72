// A new row of pg_class: it tells the name of a table that no catalogue has any more.

import PatroniWAL

package struct CatalogueEntry: Sendable, Hashable {
    package var database: UInt32
    /// The table's number in the catalogue.
    package var number: UInt32
    package var name: String
    /// The schema's number.
    package var schema: UInt32
    /// The number of its file; zero: it has none.
    package var file: UInt32
    /// `r` is a table, `t` one for large values, `i` an index.
    package var kind: Character

    /// pg_class keeps this file, unless VACUUM FULL has rewritten it.
    static let ownFile: UInt32 = 1259

    /// - Parameter cache: Earlier rows of `pg_class`. An update record omits the unchanged beginning of the row.
    static func all(in record: WALRecord, _ format: WALFormat, cache: inout TupleCache) -> [CatalogueEntry] {
        guard let parts = record.parts(format) else { return [] }
        for block in parts.blocks where block.image != nil && block.fork == 0 {
            cache.store(image: record.page(block), of: block)
        }
        return (RowChange.all(in: record, parts, cache: cache) ?? []).compactMap { change in
            guard let id = change.newID else { return nil }
            cache.store(change.new, at: id)
            return change.new.flatMap { CatalogueEntry($0, format, id.file.database) }
        }
    }

    /// All these columns have a fixed size and are never null.
    init?(_ tuple: HeapTuple, _ format: WALFormat, _ database: UInt32) {
        self.database = database
        var cursor = ByteCursor(tuple.body, tuple.columnsStart..<tuple.body.count)
        number = cursor.next(UInt32.self)
        name = String(decoding: tuple.body[cursor.take(64)].prefix { $0 != 0 }, as: UTF8.self)
        schema = cursor.next(UInt32.self)
        cursor.skip(16)
        file = cursor.next(UInt32.self)
        // From PostgreSQL 18 on, one more column lies between relfilenode and relkind.
        cursor.skip(format.version < 18 ? 23 : 27)
        kind = Character(UnicodeScalar(cursor.next(UInt8.self)))
        if cursor.isShort || name.isEmpty { return nil }
    }
}
