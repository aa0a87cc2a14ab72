// Converts configuration values to the required types, as leniently as Patroni does (CFG-036 to CFG-044).

import PatroniSupport

extension JSON {
    var isScalar: Bool {
        switch self {
        case .array, .object: false
        default: true
        }
    }

    /// The value as Python prints it: `True`, `None`, `1.0`. A string is unchanged.
    package var pythonText: String {
        switch self {
        case .null: "None"
        case .bool(let value): value ? "True" : "False"
        case .int(let value): String(value)
        case .double(let value): "\(value)"
        case .string(let text): text
        case .array(let values): "[" + values.map(\.pythonRepresentation).joined(separator: ", ") + "]"
        case .object(let object):
            "{"
                + object.pairs.map { JSON.string($0.key).pythonRepresentation + ": " + $0.value.pythonRepresentation }
                .joined(separator: ", ") + "}"
        }
    }

    /// Like ``pythonText``, but with strings in quotes.
    package var pythonRepresentation: String {
        guard case .string(let text) = self else { return pythonText }
        let quote: Unicode.Scalar =
            text.unicodeScalars.contains("'") && !text.unicodeScalars.contains("\"") ? "\"" : "'"
        let escaped = text.escaping(["\\": "\\\\", "\n": "\\n", "\t": "\\t", "\r": "\\r", quote: "\\\(quote)"])
        return "\(quote)\(escaped)\(quote)"
    }
}

extension StringProtocol {
    /// The string without leading and trailing whitespace.
    var trimmed: String {
        let isSpace: (Character) -> Bool = { $0 == " " || $0 == "\t" || $0 == "\n" || $0 == "\r" || $0 == "\r\n" }
        var rest = self[...].drop(while: isSpace)
        while let last = rest.last, isSpace(last) { rest.removeLast() }
        return String(rest)
    }
}

/// Parses `host:port` strings.
enum HostPortParser {
    /// Splits at the last colon (CFG-043). The host can be empty, `*` or a list. Returns nil if the port is invalid, or
    /// if it is missing and there is no default.
    static func split(_ text: String, defaultPort: Int?) -> (host: String, port: Int)? {
        let text = text.trimmed
        var hosts = Substring(text)
        var port = defaultPort
        if let colon = text.lastIndex(of: ":"), hasPort(text, afterColonAt: colon) {
            guard let value = Int(text[text.index(after: colon)...].trimmed), (1...65535).contains(value) else {
                return nil
            }
            hosts = text[..<colon]
            port = value
        }
        guard let port else { return nil }
        // Format the hosts exactly as Patroni writes listen_addresses. Any difference would make a running server
        // appear to need a restart.
        guard hosts.contains(":") else { return (withoutBrackets(hosts.trimmed), port) }
        let list = hosts.split(separator: ",", omittingEmptySubsequences: false).map { withoutBrackets($0.trimmed) }
        return (list.joined(separator: ","), port)
    }

    /// Returns whether any host in the comma-separated list contains a space, which is invalid in host names and IP
    /// addresses.
    static func containsInvalidHost(_ hosts: String) -> Bool {
        hosts.split(separator: ",").contains { $0.trimmed.contains(" ") }
    }

    private static func withoutBrackets(_ host: String) -> String {
        host.hasPrefix("[") && host.hasSuffix("]") ? String(host.dropFirst().dropLast()) : host
    }

    /// Returns whether the text after the last colon is a port. This is ambiguous for IPv6 addresses without brackets,
    /// which Patroni accepts. Such an address has a port only if the text before the colon is a valid IPv6 address.
    private static func hasPort(_ text: String, afterColonAt colon: String.Index) -> Bool {
        let (before, last) = (text[..<colon], text[text.index(after: colon)...])
        if last.contains("]") { return false }
        if before.hasSuffix("]") || !before.contains(":") || text.contains(",") { return true }
        // If the text is a valid IPv6 address both with and without its last part, that part is a port only if it is at
        // least 1024.
        return isIPv6(before) && (!isIPv6(text[...]) || Int(last).map { $0 >= 1024 } == true)
    }

    private static func isIPv6(_ text: Substring) -> Bool {
        let groups = text.split(separator: ":", omittingEmptySubsequences: false)
        let isShort = text.contains("::")
        let areHexadecimal = groups.allSatisfy { $0.count <= 4 && $0.allSatisfy(\.isHexDigit) }
        let endsWell =
            (groups.last?.isEmpty == false || text.hasSuffix("::"))
            && (groups.first?.isEmpty == false || text.hasPrefix("::"))
        return areHexadecimal && endsWell && (isShort ? groups.count <= 9 : groups.count == 8)
    }
}

/// Parses numbers with PostgreSQL units.
package enum SettingNumberParser {
    /// Parses a decimal, hexadecimal (`0x`) or octal (leading zero) integer. A fraction is rounded half to even. A
    /// value with a unit suffix is converted to `unit`, and is invalid if `unit` is nil (CFG-037 to CFG-040).
    package static func integer(_ value: JSON, unit: String? = nil) -> Int64? {
        switch value {
        case .int(let number): return number
        case .double(let number):
            let rounded = number.rounded(.toNearestOrEven)
            return Int64(exactly: rounded)
        case .string(let text): return integer(text, unit: unit)
        default: return nil
        }
    }

    package static func integer(_ text: String, unit: String? = nil) -> Int64? {
        let bare = text.trimmed
        if let number = Int64(bare), !(bare.drop { $0 == "-" || $0 == "+" }).hasPrefix("0") || number == 0 {
            return number
        }
        let (number, suffix) = splitIntoNumberAndUnit(text)
        guard let number else { return nil }
        if suffix.isEmpty { return Int64(exactly: number.rounded(.toNearestOrEven)) }
        guard let unit, let converted = convert(number, from: suffix, to: unit) else { return nil }
        return Int64(exactly: converted.rounded(.toNearestOrEven))
    }

    /// Parses a floating-point number.
    package static func real(_ value: JSON, unit: String? = nil) -> Double? {
        switch value {
        case .int(let number): return Double(number)
        case .double(let number): return number
        case .string(let text):
            let (number, suffix) = splitIntoNumberAndUnit(text)
            guard let number else { return nil }
            if suffix.isEmpty { return number }
            return unit.flatMap { convert(number, from: suffix, to: $0) }
        default: return nil
        }
    }

    /// Splits the text into its leading decimal, hexadecimal (`0x`) or octal (`0`) number and the remaining suffix.
    package static func splitIntoNumberAndUnit(_ text: String) -> (Double?, String) {
        let text = text.trimmed
        var rest = Substring(text)
        var sign = 1.0
        if rest.hasPrefix("-") || rest.hasPrefix("+") {
            if rest.hasPrefix("-") { sign = -1 }
            rest.removeFirst()
        }
        if rest.hasPrefix("0x") || rest.hasPrefix("0X") {
            let digits = rest.dropFirst(2).prefix { $0.isHexDigit && $0.isASCII }
            guard let value = UInt64(digits, radix: 16) else { return (nil, "") }
            return (sign * Double(value), rest.dropFirst(2 + digits.count).trimmed)
        }
        let decimal = rest.prefix { ("0"..."9").contains($0) }
        let behind = rest.dropFirst(decimal.count)
        let isFraction = behind.hasPrefix(".") || behind.lowercased().hasPrefix("e") && exponentLength(behind) > 0
        if !isFraction {
            let radix = decimal.hasPrefix("0") && decimal.utf8.count > 1 ? 8 : 10
            guard let value = Int64(decimal, radix: radix) else { return (nil, "") }
            return (sign * Double(value), behind.trimmed)
        }
        var length = decimal.count
        if behind.hasPrefix(".") { length += 1 + behind.dropFirst().prefix { ("0"..."9").contains($0) }.count }
        length += exponentLength(rest.dropFirst(length))
        var number = String(rest.prefix(length))
        if number.hasPrefix(".") { number = "0" + number }
        if number.hasSuffix(".") { number += "0" }
        guard let value = Double(number.replacingFirst(".e", with: ".0e")), value.isFinite else { return (nil, "") }
        return (sign * value, rest.dropFirst(length).trimmed)
    }

    private static func exponentLength(_ text: Substring) -> Int {
        guard text.first == "e" || text.first == "E" else { return 0 }
        var rest = text.dropFirst()
        let sign = rest.first == "+" || rest.first == "-" ? 1 : 0
        rest = rest.dropFirst(sign)
        let digits = rest.prefix { ("0"..."9").contains($0) }.count
        return digits == 0 ? 0 : 1 + sign + digits
    }

    /// The size of each memory unit in bytes.
    private static let bytesPerUnit: [String: Double] = [
        "B": 1, "kB": 1024, "MB": 1_048_576, "GB": 1_073_741_824, "TB": 1_099_511_627_776,
    ]
    private static let microsecondsPerUnit: [String: Double] = [
        "us": 1, "ms": 1000, "s": 1_000_000, "min": 60_000_000, "h": 3_600_000_000, "d": 86_400_000_000,
    ]

    /// Converts `number` from the unit `suffix` to `unit`. As in PostgreSQL, the value is rounded to a multiple of the
    /// unit just below `suffix` (CFG-040). `unit` can include a multiplier, as in `8kB` (CFG-041).
    private static func convert(_ number: Double, from suffix: String, to unit: String) -> Double? {
        let digits = unit.prefix { ("0"..."9").contains($0) }
        let multiplier = Double(digits) ?? 1
        let base = String(unit.dropFirst(digits.count))
        for table in [bytesPerUnit, microsecondsPerUnit] {
            guard let target = table[base], let factor = table[suffix] else { continue }
            var value = number * factor / (target * multiplier)
            if let smaller = table.values.filter({ $0 < factor }).max() {
                let step = smaller / (target * multiplier)
                let rounded = (value / step).rounded(.toNearestOrEven) * step
                if rounded.isFinite { value = rounded }
            }
            return value
        }
        return nil
    }
}

extension String {
    fileprivate func replacingFirst(_ part: String, with other: String) -> String {
        guard let range = firstRange(of: part) else { return self }
        return String(self[..<range.lowerBound]) + other + String(self[range.upperBound...])
    }
}

extension CommandLineToolOption {
    /// Parses options from a list of words and single-key mappings, or from one mapping (CFG-047). Returns nil for any
    /// other value.
    package static func read(_ value: JSON) -> [CommandLineToolOption]? {
        switch value {
        case .null: return []
        case .object(let table):
            var options: [CommandLineToolOption] = []
            for (name, value) in table.pairs {
                guard value.isScalar else { return nil }
                options.append(CommandLineToolOption(name, value.isNull ? nil : value.pythonText))
            }
            return options
        case .array(let items):
            var options: [CommandLineToolOption] = []
            for item in items {
                switch item {
                case .string(let text):
                    options.append(CommandLineToolOption(text))
                case .object(let table):
                    guard table.count == 1, let pair = table.pairs.first, pair.value.isScalar, !pair.value.isNull
                    else { return nil }
                    options.append(CommandLineToolOption(pair.key, pair.value.pythonText))
                default: return nil
                }
            }
            return options
        default: return nil
        }
    }
}
