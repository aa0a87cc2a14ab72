// Converts stored jsonb values to text.

import PatroniSupport
import PatroniWAL

/// A converter from the binary jsonb format to JSON text. In that format, an object or array is a list of four-byte
/// entries followed by their data. Each entry has a type and either a length or an end offset.
struct JSONBTextConverter {
    private let bytes: [UInt8]
    private var output: [UInt8] = []

    /// Returns the text in the database encoding, or nil if the value is malformed, too deeply nested or too long.
    static func text(_ bytes: [UInt8]) -> [UInt8]? {
        var writer = JSONBTextConverter(bytes: bytes)
        return writer.appendContainer(0..<bytes.count, depth: 0) ? writer.output : nil
    }

    private init(bytes: [UInt8]) { self.bytes = bytes }

    private struct Entry {
        /// The entry type: 0 string, 1 number, 2 false, 3 true, 4 null, 5 container.
        var kind: UInt32
        var range: Range<Int>
    }

    private mutating func appendContainer(_ range: Range<Int>, depth: Int) -> Bool {
        var cursor = ByteCursor(bytes, range)
        let header = cursor.next(UInt32.self)
        let count = Int(header & 0x0FFF_FFFF)
        let isObject = header & 0x2000_0000 != 0
        let entryCount = isObject ? 2 * count : count
        guard depth < 100, !cursor.hasOverrun, entryCount * 4 <= cursor.remaining else { return false }
        let data = cursor.position + entryCount * 4
        var entries: [Entry] = []
        var position = 0
        for _ in 0..<entryCount {
            let word = cursor.next(UInt32.self)
            let end = Int(word & 0x0FFF_FFFF) + (word & 0x8000_0000 != 0 ? 0 : position)
            guard end >= position, data + end <= range.upperBound else { return false }
            entries.append(Entry(kind: word >> 28 & 7, range: data + position..<data + end))
            position = end
        }
        // A scalar is stored as an array with one element.
        if header & 0x1000_0000 != 0 { return count == 1 && append(entries[0], depth: depth) }
        output += (isObject ? "{" : "[").utf8
        for index in 0..<count {
            if index > 0 { output += ", ".utf8 }
            guard append(entries[index], depth: depth) else { return false }
            guard isObject else { continue }
            output += ": ".utf8
            guard append(entries[count + index], depth: depth) else { return false }
        }
        output += (isObject ? "}" : "]").utf8
        return true
    }

    private mutating func append(_ entry: Entry, depth: Int) -> Bool {
        // Numbers and containers are aligned to four bytes.
        let aligned = min((entry.range.lowerBound + 3) & ~3, entry.range.upperBound)..<entry.range.upperBound
        switch entry.kind {
        case 0: appendString(bytes[entry.range])
        case 1:
            let number = bytes[aligned].dropFirst((bytes[aligned].first ?? 0) & 1 == 1 ? 1 : 4)
            guard let text = NumericTextFormatter.text(Array(number)) else { return false }
            output += text.utf8
        case 2: output += "false".utf8
        case 3: output += "true".utf8
        case 4: output += "null".utf8
        case 5: return appendContainer(aligned, depth: depth + 1)
        default: return false
        }
        return output.count <= ValueTextFormatter.lengthLimit
    }

    private mutating func appendString(_ string: ArraySlice<UInt8>) {
        output.append(0x22)
        for byte in string {
            switch byte {
            case 0x22, 0x5C: output += [0x5C, byte]
            case 0x0A: output += "\\n".utf8
            case 0..<0x20: output += ("\\u" + byte.zeroPadded(4, radix: 16)).utf8
            default: output.append(byte)
            }
        }
        output.append(0x22)
    }
}
