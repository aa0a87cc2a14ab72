// Heap tuples extracted from WAL records and page images.

import PatroniWAL

/// A row version: its header without most transaction fields, and its column data.
struct HeapTuple: Sendable, Hashable {
    /// `t_infomask2`, whose lower eleven bits are the number of columns.
    var infomask2: UInt16
    var infomask: UInt16
    /// The offset of the column data from the start of the tuple (`t_hoff`).
    var headerLength: Int
    /// The bytes after the 23-byte fixed header: the null bitmap and the column data.
    var nullBitmapAndData: [UInt8]
    /// The transaction that wrote this version, if known.
    var xmin: UInt32?

    /// The size of the fixed header that precedes ``nullBitmapAndData`` on a page.
    private static let fixedHeaderSize = 23

    var columnCount: Int { Int(infomask2 & 0x07FF) }
    var columnDataStartIndex: Int { headerLength - Self.fixedHeaderSize }

    /// Parses a tuple in its WAL format, which is a short header followed by the body.
    init?(_ record: WALRecord, _ cursor: inout ByteCursor, bodySize: Int? = nil) {
        infomask2 = cursor.next(UInt16.self)
        infomask = cursor.next(UInt16.self)
        headerLength = Int(cursor.next(UInt8.self))
        let range = cursor.take(bodySize ?? cursor.remaining)
        guard !cursor.hasOverrun, headerLength >= Self.fixedHeaderSize,
            headerLength - Self.fixedHeaderSize <= range.count
        else {
            return nil
        }
        nullBitmapAndData = Array(record.bytes[range])
    }

    /// The column data, without the null bitmap.
    var columnData: ArraySlice<UInt8> { nullBitmapAndData[columnDataStartIndex...] }

    /// Reads a tuple from a page image. `number` is the one-based line pointer number.
    init?(page: [UInt8], number: Int) {
        guard number >= 1 else { return nil }
        var cursor = ByteCursor(page)
        cursor.skip(24 + (number - 1) * 4)
        let pointer = cursor.next(UInt32.self)
        let (offset, length) = (Int(pointer & 0x7FFF), Int(pointer >> 17))
        guard !cursor.hasOverrun, pointer >> 15 & 3 == 1, length >= Self.fixedHeaderSize, offset + length <= page.count
        else {
            return nil
        }
        var header = ByteCursor(page, offset + 18..<offset + length)
        infomask2 = header.next(UInt16.self)
        infomask = header.next(UInt16.self)
        headerLength = Int(header.next(UInt8.self))
        guard headerLength >= Self.fixedHeaderSize, headerLength <= length else { return nil }
        nullBitmapAndData = Array(page[offset + Self.fixedHeaderSize..<offset + length])
        var start = ByteCursor(page, offset..<offset + length)
        xmin = start.next(UInt32.self)
    }
}
