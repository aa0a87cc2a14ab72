// Serializes JSON byte for byte as Patroni's Python does, so that values from both implementations compare equal.

extension JSON {
    package enum Style: Sendable {
        /// No whitespace, as stored in the DCS.
        case compact
        /// A space after every comma and colon, as returned by the REST API (API-018).
        case spaceAfterSeparators
    }

    /// Serializes the value. All non-ASCII characters are escaped.
    package func text(_ style: Style = .compact) -> String {
        var out = ""
        write(to: &out, style)
        return out
    }

    func write(to out: inout String, _ style: Style) {
        switch self {
        case .null: out += "null"
        case .bool(let value): out += value ? "true" : "false"
        case .int(let value): out += String(value)
        case .double(let value): out += value.isFinite ? "\(value)" : "null"
        case .string(let value): Self.write(value, to: &out)
        case .array(let values):
            out += "["
            for (index, value) in values.enumerated() {
                if index > 0 { out += style == .compact ? "," : ", " }
                value.write(to: &out, style)
            }
            out += "]"
        case .object(let object): object.write(to: &out, style)
        }
    }

    static func write(_ text: String, to out: inout String) {
        out += "\""
        for unit in text.utf16 {
            switch unit {
            case 0x22: out += "\\\""
            case 0x5C: out += "\\\\"
            case 0x08: out += "\\b"
            case 0x0C: out += "\\f"
            case 0x0A: out += "\\n"
            case 0x0D: out += "\\r"
            case 0x09: out += "\\t"
            case 0x20..<0x7F: out.unicodeScalars.append(Unicode.Scalar(UInt8(unit)))
            default: out += "\\u" + unit.zeroPadded(4, radix: 16)
            }
        }
        out += "\""
    }
}

extension JSONObject {
    package func text(_ style: JSON.Style = .compact) -> String { JSON.object(self).text(style) }

    func write(to out: inout String, _ style: JSON.Style) {
        out += "{"
        for (index, pair) in pairs.enumerated() {
            if index > 0 { out += style == .compact ? "," : ", " }
            JSON.write(pair.key, to: &out)
            out += style == .compact ? ":" : ": "
            pair.value.write(to: &out, style)
        }
        out += "}"
    }
}

/// Inside `Codable` values such as flight records, JSON is stored as text, so that every coder preserves the key order.
extension JSON: Codable {
    package init(from decoder: any Decoder) throws {
        let text = try decoder.singleValueContainer().decode(String.self)
        self = try JSON.parse(text)
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(text())
    }
}

extension JSONObject: Codable {
    package init(from decoder: any Decoder) throws {
        let text = try decoder.singleValueContainer().decode(String.self)
        guard case .object(let object) = try JSON.parse(text) else {
            throw JSONError(offset: 0, problem: "expected an object")
        }
        self = object
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(text())
    }
}
