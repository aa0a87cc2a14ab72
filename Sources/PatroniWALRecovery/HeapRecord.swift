// Determines the effect of a heap WAL record on the rows of a table.

import PatroniWAL

/// The number of rows changed in one table.
package struct RowCounts: Sendable, Hashable {
    package var inserted = 0
    package var updated = 0
    package var deleted = 0

    package init(inserted: Int = 0, updated: Int = 0, deleted: Int = 0) {
        (self.inserted, self.updated, self.deleted) = (inserted, updated, deleted)
    }

    package var total: Int { inserted + updated + deleted }

    package static func += (left: inout RowCounts, right: RowCounts) {
        left.inserted += right.inserted
        left.updated += right.updated
        left.deleted += right.deleted
    }
}

enum HeapChange {
    case rows(RelationFile, RowCounts)
    /// The OIDs of the truncated tables. PostgreSQL writes this record only with `wal_level = logical`.
    case truncated([CommittedChangesSummary.TableID])

    /// Returns nil if the record changes no rows, for example because it only locks or prunes them.
    init?(_ record: WALRecord, _ format: WALFormat) {
        let operation = record.info & 0x70
        switch (record.resourceManager, operation) {
        case (WALRecord.ResourceManagerID.heap, 0x00...0x40), (WALRecord.ResourceManagerID.heap2, 0x50): break
        default: return nil
        }
        guard let parts = record.parts(format) else { return nil }
        var cursor = ByteCursor(record.bytes, parts.mainData)
        if record.resourceManager == WALRecord.ResourceManagerID.heap, operation == 0x30 {
            let database = cursor.next(UInt32.self)
            let count = Int(cursor.next(UInt32.self))
            cursor.skip(4)
            guard count * 4 <= cursor.remaining else { return nil }
            self = .truncated((0..<count).map { _ in .init(database: database, oid: cursor.next(UInt32.self)) })
            return
        }
        guard let relation = parts.blocks.first?.relation else { return nil }
        var counts = RowCounts()
        switch operation {
        case 0x00: counts.inserted = 1
        case 0x10:
            cursor.skip(7)
            // Count the deletion of a speculative row as an undone insert. INSERT … ON CONFLICT inserts a row
            // speculatively, and deletes it if it detects a conflict.
            if cursor.next(UInt8.self) & 0x08 != 0 { counts.inserted = -1 } else { counts.deleted = 1 }
        case 0x20, 0x40: counts.updated = 1
        default:
            cursor.skip(2)
            counts.inserted = Int(cursor.next(UInt16.self))
        }
        self = .rows(relation, counts)
    }
}
