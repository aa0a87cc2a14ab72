// Writes stored values as SQL expressions.

import PatroniSupport
import PatroniWAL

/// Formats column values as SQL expressions. Common types become ordinary literals. Other types are passed to
/// PostgreSQL as raw on-disk bytes, so they need no decoder.
struct SQLLiteralFormatter {
    private let isUTF8: Bool
    private let nonASCIICharacters: [String]

    init(_ database: CatalogSnapshot.Database) {
        isUTF8 = database.encoding == "UTF8"
        nonASCIICharacters = database.nonASCIICharacters?.count == 128 ? database.nonASCIICharacters ?? [] : []
    }

    /// Returns nil if the value cannot be expressed.
    func expression(_ bytes: [UInt8], _ type: ResolvedColumnType) -> String? {
        if case .enumeration(let labels) = type.layout {
            var cursor = ByteCursor(bytes)
            return labels[cursor.next(UInt32.self)].map(Self.quote)
        }
        guard let text = ValueTextFormatter(allowsNonASCIIEnumLabels: isUTF8).text(bytes, type) else {
            return Self.storedValueExpression(bytes, type)
        }
        switch type.definition.oid {
        case 16, 20, 21, 23: return String(decoding: text, as: UTF8.self)
        case 1700 where text.last ?? 0 <= UInt8(ascii: "9"): return String(decoding: text, as: UTF8.self)
        default: return quote(encoded: text)
        }
    }

    /// Returns a SQL string literal for text in the database encoding. Bytes that cannot be converted to Unicode are
    /// written as `\x` escapes.
    func quote(encoded bytes: [UInt8]) -> String {
        if Self.needsNoEscaping(bytes) { return "'" + String(decoding: bytes, as: UTF8.self) + "'" }
        if isUTF8, let text = String(validating: bytes, as: UTF8.self) { return Self.quote(text) }
        var body = StringLiteralBuilder()
        for byte in bytes {
            if byte < 0x80 {
                body.append(Unicode.Scalar(byte))
            } else if !nonASCIICharacters.isEmpty, let scalar = nonASCIICharacters[Int(byte) - 128].unicodeScalars.first
            {
                body.append(scalar)
            } else {
                body.escape("x" + byte.zeroPadded(2, radix: 16))
            }
        }
        return body.literal
    }

    static func quote(_ text: String) -> String {
        var body = StringLiteralBuilder()
        for scalar in text.unicodeScalars { body.append(scalar) }
        return body.literal
    }

    private static func needsNoEscaping(_ bytes: [UInt8]) -> Bool {
        var index = 0
        while index < bytes.count {
            let byte = bytes[index]
            if byte < 0x20 || byte > 0x7E || byte == 0x27 || byte == 0x5C { return false }
            index += 1
        }
        return true
    }

    /// Builds a literal that does not depend on `standard_conforming_strings` or `backslash_quote`.
    private struct StringLiteralBuilder {
        private var text = ""
        private var hasEscapes = false

        var literal: String { (hasEscapes ? "E'" : "'") + text + "'" }

        mutating func escape(_ sequence: String) {
            hasEscapes = true
            text += "\\" + sequence
        }

        mutating func append(_ scalar: Unicode.Scalar) {
            switch scalar {
            case "'": text += "''"
            case "\\": escape("\\")
            case "\n": escape("n")
            case "\r": escape("r")
            case "\t": escape("t")
            case _ where !scalar.isControlOrInvisible: text.unicodeScalars.append(scalar)
            case _ where scalar.isASCII: escape("x" + scalar.value.zeroPadded(2, radix: 16))
            default: escape("u" + scalar.value.zeroPadded(4, radix: 16))
            }
        }
    }

    /// Returns a SQL expression that rebuilds a value from its raw on-disk bytes. A fixed-length value is wrapped in an
    /// array, because `pg_temp.stored_value` accepts only varlena types.
    private static func storedValueExpression(_ bytes: [UInt8], _ type: ResolvedColumnType) -> String? {
        func call(_ name: String, _ oid: UInt32, _ bytes: [UInt8]) -> String {
            "pg_temp.stored_value(NULL::\(name), \(oid), '\\x\(String(decoding: ValueTextFormatter.hex(bytes), as: UTF8.self))')"
        }
        let definition = type.definition
        if definition.length == -1 { return call(type.name, definition.oid, bytes) }
        guard definition.arrayTypeOID != 0, bytes.count == definition.length else { return nil }
        // The array header: one dimension, no null bitmap, the element type, one element and a lower bound of 1.
        let header = [1, 0, definition.oid, 1, 1].flatMap { word in
            (0..<4).map { UInt8(truncatingIfNeeded: word >> (8 * $0)) }
        }
        let alignment = max(1, definition.alignment)
        let padding = [UInt8](repeating: 0, count: (alignment - bytes.count % alignment) % alignment)
        return "(\(call(type.name + "[]", definition.arrayTypeOID, header + bytes + padding)))[1]"
    }
}
