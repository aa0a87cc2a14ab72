// Parses the record that commits, aborts or prepares a transaction.

import PatroniSupport
import PatroniWAL

package struct TransactionEndRecord {
    package enum Kind { case committed, aborted, prepared }

    package var kind: Kind
    package var xid: UInt32
    /// The IDs of the transaction's subtransactions. A commit record excludes those that were rolled back.
    package var subtransactions: [UInt32] = []
    package var time: WallTime
    /// Whether the record is for COMMIT PREPARED or ROLLBACK PREPARED.
    var wasPrepared = false
    /// The relation files that the commit removes, of dropped or rewritten tables.
    var removedFiles: [RelationFile] = []

    /// Returns nil for other kinds of record.
    package init?(_ record: WALRecord, _ format: WALFormat) {
        guard record.resourceManager == WALRecord.ResourceManagerID.transaction,
            let main = record.parts(format)?.mainData
        else { return nil }
        xid = record.xid
        var cursor = ByteCursor(record.bytes, main)
        switch record.info & 0x70 {
        case 0x00, 0x30: kind = .committed
        case 0x20, 0x40: kind = .aborted
        case 0x10:
            kind = .prepared
            // The timestamp follows two four-byte fields, the transaction ID and the database OID.
            cursor.skip(16)
            time = Self.readTimestamp(&cursor)
            return
        default: return nil
        }
        time = Self.readTimestamp(&cursor)
        guard record.info & 0x80 != 0 else { return }
        let flags = cursor.next(UInt32.self)
        func has(_ bit: Int) -> Bool { flags >> UInt32(bit) & 1 == 1 }
        if has(0) { cursor.skip(8) }
        if has(1) { subtransactions = Self.readCountedList(&cursor, elementSize: 4) { $0.next(UInt32.self) } }
        if has(2) { removedFiles = Self.readCountedList(&cursor, elementSize: 12) { RelationFile(&$0) } }
        if has(8) { cursor.skip(Int(cursor.next(UInt32.self)) * format.droppedStatisticsEntrySize) }
        if has(3) { cursor.skip(Int(cursor.next(UInt32.self)) * 16) }
        // For COMMIT PREPARED, take the prepared transaction's ID from the record data. The record header has the ID of
        // another transaction, or none.
        if has(4) { (xid, wasPrepared) = (cursor.next(UInt32.self), true) }
        if cursor.hasOverrun { return nil }
    }

    /// Reads a timestamp. PostgreSQL's epoch is 2000-01-01.
    private static func readTimestamp(_ cursor: inout ByteCursor) -> WallTime {
        WallTime(microseconds: cursor.next(Int64.self) &+ 946_684_800_000_000)
    }

    private static func readCountedList<Element>(
        _ cursor: inout ByteCursor, elementSize: Int, _ read: (inout ByteCursor) -> Element
    ) -> [Element] {
        let count = Int(cursor.next(UInt32.self))
        guard count * elementSize <= cursor.remaining else {
            cursor.skip(cursor.remaining + 1)
            return []
        }
        return (0..<count).map { _ in read(&cursor) }
    }
}

extension WALRecord {
    /// Returns whether the record commits or prepares a transaction that made changes.
    package func commitsOrPrepares(_ format: WALFormat) -> Bool {
        guard let end = TransactionEndRecord(self, format) else { return false }
        return end.kind != .aborted && end.xid != 0
    }
}

/// A snapshot of the running transactions, which PostgreSQL writes to the WAL every few seconds for its replicas.
package struct RunningTransactions: Sendable, Hashable {
    /// The next transaction ID to be assigned.
    package var nextXID: UInt32
    package var oldestRunningXID: UInt32
    var latestCompletedXID: UInt32

    package init?(_ record: WALRecord, _ format: WALFormat) {
        guard record.resourceManager == WALRecord.ResourceManagerID.standby, record.info & 0xF0 == 0x10,
            let main = record.parts(format)?.mainData
        else { return nil }
        var cursor = ByteCursor(record.bytes, main)
        cursor.skip(12)
        nextXID = cursor.next(UInt32.self)
        oldestRunningXID = cursor.next(UInt32.self)
        latestCompletedXID = cursor.next(UInt32.self)
        if cursor.hasOverrun { return nil }
    }

    /// Compares transaction IDs modulo 2^32, because they wrap around.
    package static func isXID(_ one: UInt32, before other: UInt32) -> Bool { Int32(bitPattern: one &- other) < 0 }
}
