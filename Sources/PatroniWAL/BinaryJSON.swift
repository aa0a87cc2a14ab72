// Values of the type jsonb as text.

import PatroniCore

/// A container is a list of entries of four bytes, each with a kind and a length or an end, and the data behind them.
enum BinaryJSON {
    static func text(_ bytes: [UInt8]) -> String? { container(bytes, 0, depth: 0) }

    private struct Entry {
        /// 0 text, 1 number, 2 false, 3 true, 4 null, 5 container.
        var kind: UInt32
        var range: Range<Int>
    }

    private static func container(_ bytes: [UInt8], _ start: Int, depth: Int) -> String? {
        guard depth < 1000 else { return nil }
        var cursor = ByteCursor(bytes, min(start, bytes.count)..<bytes.count)
        let header = cursor.next(UInt32.self)
        let count = Int(header & 0x0FFF_FFFF)
        let isObject = header & 0x2000_0000 != 0
        let entryCount = isObject ? 2 * count : count
        guard entryCount * 4 <= cursor.left else { return nil }
        let words = (0..<entryCount).map { _ in cursor.next(UInt32.self) }
        let data = cursor.position
        var entries: [Entry] = []
        var position = 0
        for word in words {
            // Now and then an entry has its end in place of its length.
            let number = Int(word & 0x0FFF_FFFF)
            let end = word & 0x8000_0000 != 0 ? number : position + number
            guard end >= position, data + end <= bytes.count else { return nil }
            entries.append(Entry(kind: word >> 28 & 7, range: data + position..<data + end))
            position = end
        }
        func value(_ entry: Entry) -> String? { text(of: entry, bytes, depth) }
        if isObject {
            var parts: [String] = []
            for (key, entry) in zip(entries.prefix(count), entries.dropFirst(count)) {
                guard let name = value(key), let text = value(entry) else { return nil }
                parts.append("\(name): \(text)")
            }
            return "{" + parts.joined(separator: ", ") + "}"
        }
        let values = entries.compactMap(value)
        guard values.count == count else { return nil }
        // A single value is kept as a list of one.
        return header & 0x1000_0000 != 0 ? values.first : "[" + values.joined(separator: ", ") + "]"
    }

    private static func text(of entry: Entry, _ bytes: [UInt8], _ depth: Int) -> String? {
        // Numbers and containers begin at a multiple of four.
        let aligned = (entry.range.lowerBound + 3) & ~3
        switch entry.kind {
        case 0: return quoted(String(decoding: bytes[entry.range], as: UTF8.self))
        case 1:
            guard aligned + 4 <= entry.range.upperBound else { return nil }
            return number(Array(bytes[aligned..<entry.range.upperBound]))
        case 2: return "false"
        case 3: return "true"
        case 4: return "null"
        case 5: return container(bytes, aligned, depth: depth + 1)
        default: return nil
        }
    }

    /// A number has the header of any value that tells its own length.
    private static func number(_ bytes: [UInt8]) -> String? {
        let headerSize = bytes[0] & 1 == 1 ? 1 : 4
        return bytes.count > headerSize ? NumericText.text(Array(bytes[headerSize...])) : nil
    }

    private static func quoted(_ text: String) -> String {
        var out = "\""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": out += "\\\""
            case "\\": out += "\\\\"
            case "\n": out += "\\n"
            case "\r": out += "\\r"
            case "\t": out += "\\t"
            case _ where scalar.value < 0x20: out += "\\u" + scalar.value.padded(4, radix: 16)
            default: out.unicodeScalars.append(scalar)
            }
        }
        return out + "\""
    }
}
