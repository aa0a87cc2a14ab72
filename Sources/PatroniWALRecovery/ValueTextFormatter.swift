// Converts stored values to the input syntax of their types.

import PatroniWAL

/// Formats stored column values as text in the database encoding. Working on bytes is safe, because a byte below 128 is
/// an ASCII character in every server encoding.
struct ValueTextFormatter {
    /// The maximum text length. Text can be much longer than the stored value, for example for `1e100000`.
    static let lengthLimit = 2 * ColumnValue.maximumBytesPerRow + 2

    /// Whether enum labels, which the catalog provides in UTF-8, are valid in the database encoding.
    let allowsNonASCIIEnumLabels: Bool

    /// Returns nil if the type has no decoder, the value is malformed, or the text exceeds ``lengthLimit``.
    func text(_ bytes: [UInt8], _ type: ResolvedColumnType) -> [UInt8]? {
        switch type.layout {
        case .text: return bytes
        case .array(let element): return arrayText(bytes, element)
        case .range(let subtype):
            var cursor = DatumCursor(bytes, alignmentOrigin: -4, position: 4)
            return bytes.last.flatMap { rangeText(&cursor, flags: $0, subtype) }
        case .multirange(let subtype): return multirangeText(bytes, subtype)
        case .enumeration(let labels):
            var cursor = ByteCursor(bytes)
            guard let label = labels[cursor.next(UInt32.self)]?.utf8 else { return nil }
            return allowsNonASCIIEnumLabels || label.allSatisfy { $0 < 0x80 } ? Array(label) : nil
        case .base: break
        }
        switch type.definition.oid {
        case 25, 1042, 1043, 114, 142: return bytes
        case 19: return Array(bytes.prefix { $0 != 0 })
        case 17: return Array("\\x".utf8) + Self.hex(bytes)
        case 3802: return JSONBTextConverter.text(bytes)
        case 1560, 1562:
            var cursor = ByteCursor(bytes)
            let count = Int(cursor.next(UInt32.self))
            guard !cursor.hasOverrun, count <= min(cursor.remaining * 8, Self.lengthLimit) else { return nil }
            return (0..<count).map { (index: Int) -> UInt8 in
                let byte: UInt8 = bytes[4 + index / 8]
                let shift = UInt8(7 - index % 8)
                return 0x30 + (byte >> shift & 1)
            }
        default: return ScalarTextFormatter.text(bytes, type: type.definition.oid).map { Array($0.utf8) }
        }
    }

    static func hex(_ bytes: [UInt8]) -> [UInt8] {
        let digits = Array("0123456789abcdef".utf8)
        var result = [UInt8](repeating: 0, count: 2 * bytes.count)
        var index = 0
        while index < bytes.count {
            result[2 * index] = digits[Int(bytes[index] >> 4)]
            result[2 * index + 1] = digits[Int(bytes[index] & 15)]
            index += 1
        }
        return result
    }

    /// Returns the next value in double quotes, which the input syntax of both arrays and ranges accepts.
    private func nextQuotedElement(_ cursor: inout DatumCursor, _ type: ResolvedColumnType) -> [UInt8]? {
        let value = cursor.next(length: type.definition.length, alignment: type.definition.alignment)
        guard case .bytes(let bytes) = value, let text = text(bytes, type) else { return nil }
        var result: [UInt8] = [0x22]
        for byte in text {
            if byte == 0x22 || byte == 0x5C { result.append(0x5C) }
            result.append(byte)
        }
        result.append(0x22)
        return result
    }

    private func arrayText(_ bytes: [UInt8], _ type: ResolvedColumnType) -> [UInt8]? {
        var header = ByteCursor(bytes)
        let (rank, dataOffset) = (Int(header.next(UInt32.self)), Int(header.next(UInt32.self)))
        header.skip(4)
        guard rank <= 6 else { return nil }
        let sizes = (0..<rank).map { _ in Int(header.next(UInt32.self)) }
        let lowerBounds = (0..<rank).map { _ in Int(header.next(Int32.self)) }
        guard !header.hasOverrun, !sizes.contains(0) else { return nil }
        if rank == 0 { return Array("{}".utf8) }
        // The number of elements in a subarray of each dimension, innermost first.
        var strides: [Int] = []
        for size in sizes.reversed() {
            guard size <= bytes.count * 8 / (strides.last ?? 1) else { return nil }
            strides.append(size * (strides.last ?? 1))
        }
        let count = strides[rank - 1]
        let bitmap = dataOffset == 0 ? nil : header.take((count + 7) / 8)
        guard !header.hasOverrun else { return nil }
        var cursor = DatumCursor(bytes, alignmentOrigin: -4, position: header.position)
        cursor.align(8)
        var result: [UInt8] = []
        if lowerBounds.contains(where: { $0 != 1 }) {
            result += (zip(lowerBounds, sizes).map { "[\($0):\($0 + $1 - 1)]" }.joined() + "=").utf8
        }
        for index in 0..<count {
            if index > 0 { result.append(0x2C) }
            for stride in strides where index % stride == 0 { result.append(0x7B) }
            let isNull = bitmap.map { bytes[$0.lowerBound + index / 8] >> UInt8(index % 8) & 1 == 0 } ?? false
            guard let text = isNull ? Array("NULL".utf8) : nextQuotedElement(&cursor, type) else { return nil }
            result += text
            for stride in strides where (index + 1) % stride == 0 { result.append(0x7D) }
            if result.count > Self.lengthLimit { return nil }
        }
        return result
    }

    private func rangeText(_ cursor: inout DatumCursor, flags: UInt8, _ subtype: ResolvedColumnType) -> [UInt8]? {
        if flags & 0x01 != 0 { return Array("empty".utf8) }
        guard let lower = flags & 0x08 != 0 ? [] : nextQuotedElement(&cursor, subtype),
            let upper = flags & 0x10 != 0 ? [] : nextQuotedElement(&cursor, subtype)
        else { return nil }
        let (open, close) = (flags & 0x02 != 0 ? "[" : "(", flags & 0x04 != 0 ? "]" : ")")
        return [Array(open.utf8), lower, [0x2C], upper, Array(close.utf8)].flatMap { $0 }
    }

    private func multirangeText(_ bytes: [UInt8], _ subtype: ResolvedColumnType) -> [UInt8]? {
        var header = ByteCursor(bytes)
        header.skip(4)
        let count = Int(header.next(UInt32.self))
        header.skip(4 * max(0, count - 1))
        let flags = bytes[header.take(count)]
        guard !header.hasOverrun else { return nil }
        var cursor = DatumCursor(bytes, alignmentOrigin: -4, position: header.position)
        var result: [UInt8] = [0x7B]
        for flag in flags {
            cursor.align(subtype.definition.alignment)
            guard let text = rangeText(&cursor, flags: flag, subtype), result.count <= Self.lengthLimit else {
                return nil
            }
            if result.count > 1 { result.append(0x2C) }
            result += text
        }
        return result + [0x7D]
    }
}
