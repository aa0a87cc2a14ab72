// Takes a row apart into its columns' values.

import PatroniCore

/// A value as it lies in a row.
enum RowValue: Sendable, Hashable {
    /// The row is older than the column.
    case absent
    case null
    case bytes([UInt8])
    /// The value is too large for the row, and lies in pieces in a table of its own.
    case elsewhere(LargeValue)
    case damaged
}

/// Where a large value is, and how to put it together.
struct LargeValue: Sendable, Hashable {
    var number: UInt32
    var size: Int
    var storedSize: Int
    /// 0 is PostgreSQL's own compression, 1 LZ4.
    var method: UInt32
    var isCompressed: Bool { storedSize < size }

    /// `pieces`: in their order.
    func value(_ pieces: [UInt8]) -> [UInt8]? {
        guard pieces.count == storedSize else { return nil }
        return isCompressed ? Self.unpacked(pieces[...], skipping: 4, size: size, method) : pieces
    }

    static func unpacked(_ bytes: ArraySlice<UInt8>, skipping: Int, size: Int, _ method: UInt32) -> [UInt8]? {
        let packed = bytes.dropFirst(skipping)
        return method == 1 ? Decompression.lz4(packed, size: size) : Decompression.pglz(packed, size: size)
    }
}

extension HeapTuple {
    /// One value for each of `columns`.
    func values(_ columns: [TableShape.Column], _ format: WALFormat) -> [RowValue] {
        var cursor = TupleCursor(tuple: self, format: format)
        return columns.enumerated().map { index, column in cursor.next(index, column.type) }
    }
}

private struct TupleCursor {
    let tuple: HeapTuple
    let format: WALFormat
    private var offset = 0
    private var isDamaged = false

    init(tuple: HeapTuple, format: WALFormat) { (self.tuple, self.format) = (tuple, format) }

    private func isNull(_ index: Int) -> Bool {
        guard tuple.mask & 0x0001 != 0 else { return false }
        return index / 8 < tuple.body.count && tuple.body[index / 8] >> UInt8(index % 8) & 1 == 0
    }

    mutating func next(_ index: Int, _ type: ValueType) -> RowValue {
        if isDamaged { return .damaged }
        if index >= tuple.columnCount { return .absent }
        if isNull(index) { return .null }
        let start = tuple.columnsStart
        // A value with a short header is not aligned; a zero byte is padding before an aligned one.
        let isShort = type.length == -1 && start + offset < tuple.body.count && tuple.body[start + offset] != 0
        if !isShort { offset = (offset + type.alignment - 1) / type.alignment * type.alignment }
        if type.length > 0 { return take(type.length) }
        if type.length == -2 {
            let text = tuple.body[min(start + offset, tuple.body.count)...].prefix { $0 != 0 }
            offset += text.count + 1
            return .bytes(Array(text))
        }
        return varying()
    }

    private mutating func take(_ count: Int) -> RowValue {
        let start = tuple.columnsStart + offset
        guard count >= 0, start + count <= tuple.body.count else {
            isDamaged = true
            return .damaged
        }
        offset += count
        return .bytes(Array(tuple.body[start..<start + count]))
    }

    private mutating func varying() -> RowValue {
        let start = tuple.columnsStart + offset
        guard start < tuple.body.count else { return take(1) }
        let first = tuple.body[start]
        if first == 0x01 { return elsewhere(start) }
        if first & 1 == 1 {
            guard case .bytes(let all) = take(Int(first >> 1)) else { return .damaged }
            return .bytes(Array(all.dropFirst()))
        }
        var header = ByteCursor(tuple.body, start..<tuple.body.count)
        let word = header.next(UInt32.self)
        guard case .bytes(let all) = take(Int(word >> 2)), all.count >= 4 else { return .damaged }
        if word & 3 == 0 { return .bytes(Array(all.dropFirst(4))) }
        let information = header.next(UInt32.self)
        let size = Int(information & 0x3FFF_FFFF)
        let method = format.version < 14 ? 0 : information >> 30
        return LargeValue.unpacked(all[...], skipping: 8, size: size, method).map(RowValue.bytes) ?? .damaged
    }

    private mutating func elsewhere(_ start: Int) -> RowValue {
        var header = ByteCursor(tuple.body, start..<tuple.body.count)
        header.skip(2)
        let size = Int(header.next(UInt32.self)) - 4
        let information = header.next(UInt32.self)
        let number = header.next(UInt32.self)
        guard case .bytes = take(18) else { return .damaged }
        let (stored, method) = format.version < 14 ? (information, 0) : (information & 0x3FFF_FFFF, information >> 30)
        return .elsewhere(LargeValue(number: number, size: size, storedSize: Int(stored), method: method))
    }
}
