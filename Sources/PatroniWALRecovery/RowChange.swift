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
        case speculativeInsert, cancelSpeculativeInsert
    }

    var kind: Kind
    var newTupleID: TupleID?
    var newTuple: HeapTuple?
    var oldTupleID: TupleID?
    /// The complete previous version of the row.
    var oldTuple: HeapTuple?
    /// The previous values of the replica identity index. The other columns are null.
    var oldReplicaIdentity: HeapTuple?
    /// Whether the update changed no column of any plain unique index.
    var keepsUniqueColumns = false
    /// Whether the update changed no column of the replica identity.
    var keepsReplicaIdentity = false

    /// Returns nil if the record is malformed. `cache` must already contain the record's page images.
    static func all(in record: WALRecord, _ parts: WALRecord.BlocksAndMainData, cache: TupleCache) -> [RowChange]? {
        // Block 1 of an update is the page of the old row, if it differs from the new row's page. Some versions add
        // visibility map pages.
        let pages = parts.blocks.filter { $0.forkNumber == 0 }
        let isUpdate =
            record.resourceManager == WALRecord.ResourceManagerID.heap && [0x20, 0x40].contains(record.info & 0x70)
        guard let block = pages.first, let oldBlock = pages.last, oldBlock.relation == block.relation,
            pages.map(\.id) == [0] || isUpdate && pages.map(\.id) == [0, 1]
        else { return nil }
        var parser = HeapRecordParser(
            record: record, block: block, oldBlock: oldBlock, cache: cache,
            mainData: ByteCursor(record.bytes, parts.mainData), blockData: ByteCursor(record.bytes, block.dataRange))
        let changes: [RowChange]
        switch (record.resourceManager, record.info & 0x70) {
        case (WALRecord.ResourceManagerID.heap2, 0x50): changes = parser.parseMultiInsert()
        case (WALRecord.ResourceManagerID.heap, 0x00): changes = [parser.parseInsert()]
        case (WALRecord.ResourceManagerID.heap, 0x10): changes = [parser.parseDelete()]
        case (WALRecord.ResourceManagerID.heap, 0x20), (WALRecord.ResourceManagerID.heap, 0x40):
            changes = [parser.parseUpdate()]
        default: return nil
        }
        return parser.mainData.hasOverrun || parser.blockData.hasOverrun ? nil : changes
    }
}

/// A parser for the heap WAL records defined in `heapam_xlog.h`. Unless `wal_level` is `logical`, a record with a
/// full-page image omits the new row, which must then be read from the image.
private struct HeapRecordParser {
    let record: WALRecord
    let block: WALRecord.Block
    let oldBlock: WALRecord.Block
    let cache: TupleCache
    var mainData: ByteCursor
    var blockData: ByteCursor

    private func tupleID(in block: WALRecord.Block, offset: UInt16) -> TupleID {
        TupleID(file: block.relation, block: block.number, offset: Int(offset))
    }

    private func tupleFromPageImage(at id: TupleID) -> HeapTuple? {
        record.pageImage(block).flatMap { HeapTuple(page: $0, number: id.offset) }
    }

    mutating func parseInsert() -> RowChange {
        let id = tupleID(in: block, offset: mainData.next(UInt16.self))
        let kind: RowChange.Kind = mainData.next(UInt8.self) & 0x04 != 0 ? .speculativeInsert : .insert
        return RowChange(
            kind: kind, newTupleID: id,
            newTuple: blockData.remaining > 0 ? HeapTuple(record, &blockData) : tupleFromPageImage(at: id))
    }

    mutating func parseMultiInsert() -> [RowChange] {
        mainData.skip(2)
        let count = mainData.next(UInt16.self)
        let (start, page) = (blockData.position, blockData.remaining > 0 ? nil : record.pageImage(block))
        return (0..<count).map { index in
            // A record that initializes the page omits the offsets.
            let id = tupleID(in: block, offset: record.info & 0x80 != 0 ? index + 1 : mainData.next(UInt16.self))
            if block.dataRange.isEmpty {
                return RowChange(
                    kind: .insert, newTupleID: id, newTuple: page.flatMap { HeapTuple(page: $0, number: id.offset) })
            }
            blockData.skip((blockData.position - start) & 1)
            let size = Int(blockData.next(UInt16.self))
            return RowChange(kind: .insert, newTupleID: id, newTuple: HeapTuple(record, &blockData, bodySize: size))
        }
    }

    mutating func parseDelete() -> RowChange {
        mainData.skip(4)
        let id = tupleID(in: block, offset: mainData.next(UInt16.self))
        mainData.skip(1)
        let flags = mainData.next(UInt8.self)
        var change = RowChange(kind: flags & 0x08 != 0 ? .cancelSpeculativeInsert : .delete, oldTupleID: id)
        change.oldTuple = flags & 0x02 != 0 ? HeapTuple(record, &mainData) : cache[id]
        if flags & 0x04 != 0 { change.oldReplicaIdentity = HeapTuple(record, &mainData) }
        return change
    }

    mutating func parseUpdate() -> RowChange {
        mainData.skip(4)
        let oldID = tupleID(in: oldBlock, offset: mainData.next(UInt16.self))
        let (lockBits, flags) = (mainData.next(UInt8.self), mainData.next(UInt8.self))
        mainData.skip(4)
        let newID = tupleID(in: block, offset: mainData.next(UInt16.self))
        let stored = cache[oldID]
        var change = RowChange(kind: .update, newTupleID: newID, oldTupleID: oldID)
        change.oldTuple = flags & 0x04 != 0 ? HeapTuple(record, &mainData) : stored
        if flags & 0x08 != 0 { change.oldReplicaIdentity = HeapTuple(record, &mainData) }
        change.keepsUniqueColumns = lockBits & 0x10 == 0
        // With `wal_level = logical`, an update record includes the old replica identity only if the identity changed.
        change.keepsReplicaIdentity = flags & 0x1C == 0x10
        change.newTuple =
            blockData.remaining > 0 ? updatedTuple(flags: flags, from: stored) : tupleFromPageImage(at: newID)
        return change
    }

    /// Reconstructs the new tuple. The record can omit a prefix and a suffix that it shares with the old tuple.
    private mutating func updatedTuple(flags: UInt8, from old: HeapTuple?) -> HeapTuple? {
        let prefix = flags & 0x20 != 0 ? Int(blockData.next(UInt16.self)) : 0
        let suffix = flags & 0x40 != 0 ? Int(blockData.next(UInt16.self)) : 0
        guard var tuple = HeapTuple(record, &blockData) else { return nil }
        if prefix + suffix == 0 { return tuple }
        guard let shared = old?.columnData, max(prefix, suffix) <= shared.count else { return nil }
        tuple.nullBitmapAndData.insert(contentsOf: shared.prefix(prefix), at: tuple.columnDataStartIndex)
        tuple.nullBitmapAndData += shared.suffix(suffix)
        return tuple
    }
}
