// The change of one row, as reconstructed from a heap WAL record and the row versions in earlier records.

import PatroniWAL

/// The position of a row version.
struct TupleID: Hashable {
    var file: RelationFile
    var block: UInt32
    var offset: Int
}

struct RowChange {
    enum Kind {
        case insert, update, delete
        /// `INSERT … ON CONFLICT` inserts a row first, and then either confirms or cancels it.
        case speculativeInsert, cancelInsert
    }

    var kind: Kind
    var newID: TupleID?
    var new: HeapTuple?
    var oldID: TupleID?
    /// The complete previous version of the row.
    var old: HeapTuple?
    /// The previous values of the replica identity index. The other columns are null.
    var oldKey: HeapTuple?
    /// Whether the update changed no column of any plain unique index.
    var keepsUniqueColumns = false
    /// Whether the update changed no column of the replica identity.
    var keepsIdentity = false

    /// Returns nil if the record is malformed. `cache` must already contain the record's page images.
    static func all(in record: WALRecord, _ parts: WALRecord.Parts, cache: TupleCache) -> [RowChange]? {
        // Block 1 of an update is the page of the old row, if it differs from the new row's page. Some versions add
        // visibility map pages.
        let pages = parts.blocks.filter { $0.fork == 0 }
        let isUpdate =
            record.resourceManager == WALRecord.ResourceManagerID.heap && [0x20, 0x40].contains(record.info & 0x70)
        guard let block = pages.first, let oldBlock = pages.last, oldBlock.relation == block.relation,
            pages.map(\.id) == [0] || isUpdate && pages.map(\.id) == [0, 1]
        else { return nil }
        var parser = Parser(
            record: record, block: block, oldBlock: oldBlock, cache: cache,
            main: ByteCursor(record.bytes, parts.mainData), data: ByteCursor(record.bytes, block.data))
        let changes: [RowChange]
        switch (record.resourceManager, record.info & 0x70) {
        case (WALRecord.ResourceManagerID.heap2, 0x50): changes = parser.multiInsert()
        case (WALRecord.ResourceManagerID.heap, 0x00): changes = [parser.insert()]
        case (WALRecord.ResourceManagerID.heap, 0x10): changes = [parser.delete()]
        case (WALRecord.ResourceManagerID.heap, 0x20), (WALRecord.ResourceManagerID.heap, 0x40):
            changes = [parser.update()]
        default: return nil
        }
        return parser.main.hasOverrun || parser.data.hasOverrun ? nil : changes
    }
}

/// Parses the record layouts of `heapam_xlog.h`. Below `wal_level = logical`, a page image replaces the data of the new
/// row.
private struct Parser {
    let record: WALRecord
    let block: WALRecord.Block
    let oldBlock: WALRecord.Block
    let cache: TupleCache
    var main: ByteCursor
    var data: ByteCursor

    private func id(_ block: WALRecord.Block, _ offset: UInt16) -> TupleID {
        TupleID(file: block.relation, block: block.number, offset: Int(offset))
    }

    private func imageTuple(_ id: TupleID) -> HeapTuple? {
        record.pageImage(block).flatMap { HeapTuple(page: $0, number: id.offset) }
    }

    mutating func insert() -> RowChange {
        let id = id(block, main.next(UInt16.self))
        let kind: RowChange.Kind = main.next(UInt8.self) & 0x04 != 0 ? .speculativeInsert : .insert
        return RowChange(kind: kind, newID: id, new: data.remaining > 0 ? HeapTuple(record, &data) : imageTuple(id))
    }

    mutating func multiInsert() -> [RowChange] {
        main.skip(2)
        let count = main.next(UInt16.self)
        let (start, page) = (data.position, data.remaining > 0 ? nil : record.pageImage(block))
        return (0..<count).map { index in
            // A record that initializes the page omits the offsets.
            let id = id(block, record.info & 0x80 != 0 ? index + 1 : main.next(UInt16.self))
            if block.data.isEmpty {
                return RowChange(kind: .insert, newID: id, new: page.flatMap { HeapTuple(page: $0, number: id.offset) })
            }
            data.skip((data.position - start) & 1)
            let size = Int(data.next(UInt16.self))
            return RowChange(kind: .insert, newID: id, new: HeapTuple(record, &data, bodySize: size))
        }
    }

    mutating func delete() -> RowChange {
        main.skip(4)
        let id = id(block, main.next(UInt16.self))
        main.skip(1)
        let flags = main.next(UInt8.self)
        var change = RowChange(kind: flags & 0x08 != 0 ? .cancelInsert : .delete, oldID: id)
        change.old = flags & 0x02 != 0 ? HeapTuple(record, &main) : cache[id]
        if flags & 0x04 != 0 { change.oldKey = HeapTuple(record, &main) }
        return change
    }

    mutating func update() -> RowChange {
        main.skip(4)
        let oldID = id(oldBlock, main.next(UInt16.self))
        let (lockBits, flags) = (main.next(UInt8.self), main.next(UInt8.self))
        main.skip(4)
        let newID = id(block, main.next(UInt16.self))
        let stored = cache[oldID]
        var change = RowChange(kind: .update, newID: newID, oldID: oldID)
        change.old = flags & 0x04 != 0 ? HeapTuple(record, &main) : stored
        if flags & 0x08 != 0 { change.oldKey = HeapTuple(record, &main) }
        change.keepsUniqueColumns = lockBits & 0x10 == 0
        // With `wal_level = logical`, an update record includes the old replica identity whenever that has changed. If
        // the record does not include it, the identity is unchanged.
        change.keepsIdentity = flags & 0x1C == 0x10
        change.new = data.remaining > 0 ? updatedTuple(flags: flags, from: stored) : imageTuple(newID)
        return change
    }

    /// Reconstructs the new tuple. The record can omit a prefix and a suffix that it shares with the old tuple.
    private mutating func updatedTuple(flags: UInt8, from old: HeapTuple?) -> HeapTuple? {
        let prefix = flags & 0x20 != 0 ? Int(data.next(UInt16.self)) : 0
        let suffix = flags & 0x40 != 0 ? Int(data.next(UInt16.self)) : 0
        guard var tuple = HeapTuple(record, &data) else { return nil }
        if prefix + suffix == 0 { return tuple }
        guard let shared = old?.data, max(prefix, suffix) <= shared.count else { return nil }
        tuple.body.insert(contentsOf: shared.prefix(prefix), at: tuple.columnsStart)
        tuple.body += shared.suffix(suffix)
        return tuple
    }
}
