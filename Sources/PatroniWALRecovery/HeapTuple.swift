// Rows as they lie in tables, taken out of records.

import PatroniWAL

/// A row: its header without what concerns transactions, and its columns.
struct HeapTuple: Sendable, Hashable {
    /// The lower eleven bits count the columns.
    var columnMask: UInt16
    var mask: UInt16
    /// Where the columns begin, counted from the beginning of the row.
    var columnsOffset: Int
    /// From the row's 24th byte on: which columns are null, and the columns.
    var body: [UInt8]
    /// The transaction that wrote this version, if it is known.
    var xmin: UInt32?

    /// What stands before ``body`` in a table.
    private static let fixedSize = 23

    var columnCount: Int { Int(columnMask & 0x07FF) }
    var columnsStart: Int { columnsOffset - Self.fixedSize }

    /// As records hold it: a short header, then the rest of the row.
    init?(_ record: WALRecord, _ cursor: inout ByteCursor, bodySize: Int? = nil) {
        columnMask = cursor.next(UInt16.self)
        mask = cursor.next(UInt16.self)
        columnsOffset = Int(cursor.next(UInt8.self))
        let range = cursor.take(bodySize ?? cursor.left)
        guard !cursor.isShort, columnsOffset >= Self.fixedSize, columnsOffset - Self.fixedSize <= range.count else {
            return nil
        }
        body = Array(record.bytes[range])
    }

    /// The column data, without the null bitmap.
    var data: ArraySlice<UInt8> { body[columnsStart...] }

    /// As it lies in a page; `number` counts from one.
    init?(page: [UInt8], number: Int) {
        guard number >= 1 else { return nil }
        var cursor = ByteCursor(page)
        cursor.skip(24 + (number - 1) * 4)
        let pointer = cursor.next(UInt32.self)
        let (offset, length) = (Int(pointer & 0x7FFF), Int(pointer >> 17))
        guard !cursor.isShort, pointer >> 15 & 3 == 1, length >= Self.fixedSize, offset + length <= page.count else {
            return nil
        }
        var header = ByteCursor(page, offset + 18..<offset + length)
        columnMask = header.next(UInt16.self)
        mask = header.next(UInt16.self)
        columnsOffset = Int(header.next(UInt8.self))
        guard columnsOffset >= Self.fixedSize, columnsOffset <= length else { return nil }
        body = Array(page[offset + Self.fixedSize..<offset + length])
        var start = ByteCursor(page, offset..<offset + length)
        xmin = start.next(UInt32.self)
    }
}
