// How a transaction ended, from its last record.

import PatroniSupport
import PatroniWAL

struct TransactionEnd {
    enum Kind { case committed, aborted, prepared }

    var kind: Kind
    var transaction: UInt32
    /// Its subtransactions; of a committed one those that were not rolled back.
    var parts: [UInt32] = []
    var time: WallTime
    /// The record is that of COMMIT PREPARED or ROLLBACK PREPARED.
    var wasPrepared = false
    /// Files that go with the commit: of dropped tables, and of those that got a new file.
    var removedFiles: [RelationFile] = []

    /// Nil for other records.
    init?(_ record: WALRecord, _ format: WALFormat) {
        guard record.manager == WALRecord.Manager.transaction, let main = record.parts(format)?.main else { return nil }
        transaction = record.transaction
        var cursor = ByteCursor(record.bytes, main)
        switch record.info & 0x70 {
        case 0x00, 0x30: kind = .committed
        case 0x20, 0x40: kind = .aborted
        case 0x10:
            kind = .prepared
            // Before the time stand two numbers of four bytes, the transaction and its database.
            cursor.skip(16)
            time = Self.time(&cursor)
            return
        default: return nil
        }
        time = Self.time(&cursor)
        guard record.info & 0x80 != 0 else { return }
        let flags = cursor.next(UInt32.self)
        func has(_ bit: Int) -> Bool { flags >> UInt32(bit) & 1 == 1 }
        if has(0) { cursor.skip(8) }
        if has(1) { parts = Self.list(&cursor, size: 4) { $0.next(UInt32.self) } }
        if has(2) { removedFiles = Self.list(&cursor, size: 12) { RelationFile(&$0) } }
        if has(8) { cursor.skip(Int(cursor.next(UInt32.self)) * format.droppedStatisticsSize) }
        if has(3) { cursor.skip(Int(cursor.next(UInt32.self)) * 16) }
        // The record of COMMIT PREPARED is written by another transaction, or by none.
        if has(4) { (transaction, wasPrepared) = (cursor.next(UInt32.self), true) }
        if cursor.isShort { return nil }
    }

    /// PostgreSQL counts from the year 2000.
    private static func time(_ cursor: inout ByteCursor) -> WallTime {
        WallTime(microseconds: cursor.next(Int64.self) &+ 946_684_800_000_000)
    }

    private static func list<Element>(
        _ cursor: inout ByteCursor, size: Int, _ read: (inout ByteCursor) -> Element
    ) -> [Element] {
        let count = Int(cursor.next(UInt32.self))
        guard count * size <= cursor.left else {
            cursor.skip(cursor.left + 1)
            return []
        }
        return (0..<count).map { _ in read(&cursor) }
    }
}

extension WALRecord {
    /// A transaction that changed something is committed or prepared here.
    package func keepsTransaction(_ format: WALFormat) -> Bool {
        guard let end = TransactionEnd(self, format) else { return false }
        return end.kind != .aborted && end.transaction != 0
    }
}

/// Which transactions ran at some moment: PostgreSQL writes it down every few seconds, for its standbys.
package struct RunningTransactions: Sendable, Hashable {
    /// The next transaction gets this number.
    package var next: UInt32
    package var oldest: UInt32
    var latestCompleted: UInt32

    package init?(_ record: WALRecord, _ format: WALFormat) {
        guard record.manager == WALRecord.Manager.standby, record.info & 0xF0 == 0x10,
            let main = record.parts(format)?.main
        else { return nil }
        var cursor = ByteCursor(record.bytes, main)
        cursor.skip(12)
        next = cursor.next(UInt32.self)
        oldest = cursor.next(UInt32.self)
        latestCompleted = cursor.next(UInt32.self)
        if cursor.isShort { return nil }
    }

    /// Transaction numbers begin anew after four billions.
    package static func isBefore(_ one: UInt32, _ other: UInt32) -> Bool { Int32(bitPattern: one &- other) < 0 }
}
