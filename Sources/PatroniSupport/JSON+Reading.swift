// A JSON parser for untrusted input. It limits nesting depth, reports exact error offsets and never traps.

/// A JSON syntax error.
package struct JSONError: Error, Hashable, Sendable, CustomStringConvertible {
    /// Byte offset of the problem.
    package let offset: Int
    package let problem: String
    package var description: String { "invalid JSON: \(problem) at byte \(offset)" }
}

extension JSON {
    /// The maximum nesting depth of arrays and objects. Deeper input is rejected so that it cannot exhaust the stack.
    package static let maximumDepth = 64

    /// Whether a value is inside more than `limit` arrays and objects.
    package func isNested(deeperThan limit: Int) -> Bool {
        switch self {
        case _ where limit < 0: true
        case .array(let values): values.contains { $0.isNested(deeperThan: limit - 1) }
        case .object(let object): object.pairs.contains { $0.value.isNested(deeperThan: limit - 1) }
        default: false
        }
    }

    /// Parses one document. Anything but whitespace after it is an error.
    package static func parse(_ text: String) throws(JSONError) -> JSON {
        try parse(Array(text.utf8))
    }

    package static func parse(_ bytes: [UInt8]) throws(JSONError) -> JSON {
        var reader = JSONReader(bytes: bytes)
        let value = try reader.readValue(depth: 0)
        reader.skipSpace()
        if reader.position < bytes.count { throw reader.error("unexpected data after the value") }
        return value
    }
}

private struct JSONReader {
    let bytes: [UInt8]
    var position = 0

    init(bytes: [UInt8]) { self.bytes = bytes }

    func error(_ problem: String) -> JSONError { JSONError(offset: position, problem: problem) }

    var currentByte: UInt8? { position < bytes.count ? bytes[position] : nil }

    mutating func skipSpace() {
        while let byte = currentByte, byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 { position += 1 }
    }

    mutating func readLiteral(_ literal: StaticString, as value: JSON) throws(JSONError) -> JSON {
        let desired = literal.withUTF8Buffer { Array($0) }
        guard bytes.count - position >= desired.count,
            bytes[position..<position + desired.count].elementsEqual(desired)
        else { throw error("invalid literal") }
        position += desired.count
        return value
    }

    mutating func readValue(depth: Int) throws(JSONError) -> JSON {
        if depth > JSON.maximumDepth { throw error("nested deeper than \(JSON.maximumDepth) levels") }
        skipSpace()
        switch currentByte {
        case nil: throw error("unexpected end of input")
        case UInt8(ascii: "{"): return try readObject(depth: depth)
        case UInt8(ascii: "["): return try readArray(depth: depth)
        case UInt8(ascii: "\""): return .string(try readString())
        case UInt8(ascii: "t"): return try readLiteral("true", as: .bool(true))
        case UInt8(ascii: "f"): return try readLiteral("false", as: .bool(false))
        case UInt8(ascii: "n"): return try readLiteral("null", as: .null)
        default: return try readNumber()
        }
    }

    mutating func readObject(depth: Int) throws(JSONError) -> JSON {
        var result = JSONObject()
        position += 1
        skipSpace()
        if currentByte == UInt8(ascii: "}") {
            position += 1
            return .object(result)
        }
        while true {
            skipSpace()
            guard currentByte == UInt8(ascii: "\"") else { throw error("expected a quoted key") }
            let key = try readString()
            skipSpace()
            guard currentByte == UInt8(ascii: ":") else { throw error("expected a colon") }
            position += 1
            result[key] = try readValue(depth: depth + 1)
            skipSpace()
            if currentByte == UInt8(ascii: "}") { break }
            guard currentByte == UInt8(ascii: ",") else { throw error("expected a comma or a closing brace") }
            position += 1
        }
        position += 1
        return .object(result)
    }

    mutating func readArray(depth: Int) throws(JSONError) -> JSON {
        var result: [JSON] = []
        position += 1
        skipSpace()
        if currentByte == UInt8(ascii: "]") {
            position += 1
            return .array(result)
        }
        while true {
            result.append(try readValue(depth: depth + 1))
            skipSpace()
            if currentByte == UInt8(ascii: "]") { break }
            guard currentByte == UInt8(ascii: ",") else { throw error("expected a comma or a closing bracket") }
            position += 1
        }
        position += 1
        return .array(result)
    }

    mutating func readNumber() throws(JSONError) -> JSON {
        let start = position
        if let plain = readShortNonNegativeInteger() { return .int(plain) }
        while let byte = currentByte, "+-.0123456789eE".utf8.contains(byte) { position += 1 }
        let text = String(decoding: bytes[start..<position], as: UTF8.self)
        if let value = Int64(text), !text.hasPrefix("+") { return .int(value) }
        if let first = text.first, first == "-" || first.isNumber, let value = Double(text), value.isFinite {
            return .double(value)
        }
        position = start
        throw error(text.isEmpty ? "unexpected character" : "invalid number")
    }

    /// Parses a short non-negative integer as a fast path. For any other number, it resets the read position and
    /// returns nil.
    private mutating func readShortNonNegativeInteger() -> Int64? {
        let start = position
        var value: Int64 = 0
        while let byte = currentByte, (0x30...0x39).contains(byte) {
            value = value &* 10 &+ Int64(byte - 0x30)
            position += 1
        }
        let hasEnded =
            switch currentByte {
            case UInt8(ascii: "."), UInt8(ascii: "e"), UInt8(ascii: "E"), UInt8(ascii: "+"), UInt8(ascii: "-"): false
            default: true
            }
        if hasEnded, (1...18).contains(position - start) { return value }
        position = start
        return nil
    }

    mutating func readString() throws(JSONError) -> String {
        position += 1
        let start = position
        // Take the fast path for the part of the string that has no escapes.
        while let byte = currentByte, byte >= 0x20, byte != UInt8(ascii: "\\"), byte != UInt8(ascii: "\"") {
            position += 1
        }
        var out = Array(bytes[start..<position])
        while let byte = currentByte {
            position += 1
            switch byte {
            case UInt8(ascii: "\""):
                guard let text = String(validating: out, as: UTF8.self) else {
                    throw error("invalid UTF-8 in a string")
                }
                return text
            case UInt8(ascii: "\\"): try readEscapeSequence(into: &out)
            case 0..<0x20: throw error("unescaped control character in a string")
            default: out.append(byte)
            }
        }
        throw error("unterminated string")
    }

    mutating func readEscapeSequence(into out: inout [UInt8]) throws(JSONError) {
        guard let byte = currentByte else { throw error("unexpected end of input") }
        position += 1
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): out.append(byte)
        case UInt8(ascii: "b"): out.append(0x08)
        case UInt8(ascii: "f"): out.append(0x0C)
        case UInt8(ascii: "n"): out.append(0x0A)
        case UInt8(ascii: "r"): out.append(0x0D)
        case UInt8(ascii: "t"): out.append(0x09)
        case UInt8(ascii: "u"): out.append(contentsOf: try readUnicodeEscape())
        default: throw error("invalid escape sequence")
        }
    }

    mutating func readUnicodeEscape() throws(JSONError) -> [UInt8] {
        let first = try readFourHexDigits()
        var code = UInt32(first)
        if (0xD800..<0xDC00).contains(first) {
            guard currentByte == UInt8(ascii: "\\") else { throw error("unpaired Unicode surrogate") }
            position += 1
            guard currentByte == UInt8(ascii: "u") else { throw error("unpaired Unicode surrogate") }
            position += 1
            let second = try readFourHexDigits()
            guard (0xDC00..<0xE000).contains(second) else { throw error("unpaired Unicode surrogate") }
            code = 0x10000 + ((UInt32(first) - 0xD800) << 10) + (UInt32(second) - 0xDC00)
        }
        guard let scalar = Unicode.Scalar(code) else { throw error("unpaired Unicode surrogate") }
        return Array(String(Character(scalar)).utf8)
    }

    mutating func readFourHexDigits() throws(JSONError) -> UInt16 {
        guard position + 4 <= bytes.count,
            let value = UInt16(String(decoding: bytes[position..<position + 4], as: UTF8.self), radix: 16),
            bytes[position] != UInt8(ascii: "+")
        else { throw error("invalid \\u escape sequence") }
        position += 4
        return value
    }
}
