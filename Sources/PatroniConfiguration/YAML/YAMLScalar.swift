// Resolves plain YAML 1.1 scalars: on and off are Booleans, 0644 is octal, and 1:30 is 90 (CFG-033, CFG-532).

import PatroniSupport

enum YAMLScalar {
    /// Converts an unquoted scalar to null, a Boolean or a number if it has that form. Any other scalar, including a
    /// date, remains a string.
    static func resolve(_ text: String) -> JSON {
        guard let first = text.utf8.first else { return .null }
        switch text {
        case "~", "null", "Null", "NULL": return .null
        default: break
        }
        if let value = bool(text) { return .bool(value) }
        switch first {
        case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "+"), UInt8(ascii: "-"), UInt8(ascii: "."):
            return float(text) ?? integer(text) ?? .string(text)
        default: return .string(text)
        }
    }

    /// Returns whether a YAML 1.1 reader can take the unquoted text for something other than a string. This includes
    /// forms that ``resolve(_:)`` leaves as strings: `<<`, `=`, dates, and numbers that do not fit in 64 bits.
    static func needsQuotesToRemainString(_ text: String) -> Bool {
        if resolve(text).string == nil || text == "<<" || text == "=" { return true }
        guard let first = text.utf8.first, digits.contains(first) || "+-".utf8.contains(first) else { return false }
        return isTimestamp(text) || text.wholeMatch(of: #/[-+]?0(b[01_]+|[0-7_]+|x[0-9a-fA-F_]+)/#) != nil
            || text.wholeMatch(of: #/[-+]?([1-9]|0(?=.*\.))[0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?/#) != nil
    }

    /// Returns whether the text is a YAML 1.1 date such as `2026-11-21`, optionally with a time.
    private static func isTimestamp(_ text: String) -> Bool {
        if text.wholeMatch(of: #/[0-9]{4}-[0-9]{2}-[0-9]{2}/#) != nil { return true }
        let date = #/[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([Tt]|[ \t]+)[0-9]{1,2}:[0-9]{2}:[0-9]{2}(\.[0-9]*)?/#
        guard let match = text.prefixMatch(of: date) else { return false }
        return text[match.range.upperBound...].wholeMatch(of: #/([ \t]*(Z|[-+][0-9]{1,2}(:[0-9]{2})?))?/#) != nil
    }

    static func bool(_ text: String) -> Bool? {
        switch text {
        case "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON": true
        case "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF": false
        default: nil
        }
    }

    static func integer(_ text: String) -> JSON? {
        var rest = Substring(text)
        let isNegative = rest.hasPrefix("-")
        if isNegative || rest.hasPrefix("+") { rest.removeFirst() }
        guard let first = rest.utf8.first, digits.contains(first) else { return nil }
        if rest.contains(":") {
            guard first != UInt8(ascii: "0"), let value = sexagesimal(rest) else { return nil }
            return .int(isNegative ? -value : value)
        }
        let radix: Int
        if rest.hasPrefix("0b") {
            radix = 2
            rest.removeFirst(2)
        } else if rest.hasPrefix("0x") {
            radix = 16
            rest.removeFirst(2)
        } else {
            radix = first == UInt8(ascii: "0") ? 8 : 10
        }
        let bare = String(rest.filter { $0 != "_" })
        guard !bare.isEmpty, !bare.hasPrefix("-"), !bare.hasPrefix("+") else { return nil }
        if let value = Int64((isNegative ? "-" : "") + bare, radix: radix) { return .int(value) }
        guard radix == 10, bare.utf8.allSatisfy(digits.contains), let value = Double(bare) else { return nil }
        return .double(isNegative ? -value : value)
    }

    private static let digits = UInt8(ascii: "0")...UInt8(ascii: "9")

    /// Parses a base-60 number such as `1:30:00`.
    private static func sexagesimal(_ text: Substring) -> Int64? {
        var total: Int64 = 0
        for (index, part) in text.split(separator: ":", omittingEmptySubsequences: false).enumerated() {
            let bare = index == 0 ? String(part.filter { $0 != "_" }) : String(part)
            guard !bare.isEmpty, bare.utf8.allSatisfy(digits.contains), let value = Int64(bare),
                index == 0 || value < 60 && bare.utf8.count <= 2
            else { return nil }
            let (shifted, overflow) = total.multipliedReportingOverflow(by: 60)
            let (sum, carry) = shifted.addingReportingOverflow(value)
            if overflow || carry { return nil }
            total = sum
        }
        return total
    }

    /// Parses a number with a decimal point. In YAML 1.1, `1e3` is a string and `1.0e+3` is a number.
    static func float(_ text: String) -> JSON? {
        var rest = Substring(text)
        let isNegative = rest.hasPrefix("-")
        if isNegative || rest.hasPrefix("+") { rest.removeFirst() }
        switch rest {
        case ".inf", ".Inf", ".INF": return .double(isNegative ? -.infinity : .infinity)
        case ".nan", ".NaN", ".NAN": return rest == text ? .some(.double(.nan)) : .none
        default: break
        }
        guard let point = rest.firstIndex(of: ".") else { return nil }
        let whole = rest[..<point]
        var fraction = rest[rest.index(after: point)...]
        var exponent = ""
        if let mark = fraction.firstIndex(where: { $0 == "e" || $0 == "E" }) {
            exponent = String(fraction[fraction.index(after: mark)...])
            fraction = fraction[..<mark]
            guard exponent.hasPrefix("+") || exponent.hasPrefix("-"), exponent.utf8.count > 1,
                exponent.utf8.dropFirst().allSatisfy(digits.contains)
            else { return nil }
        }
        func isNumber(_ part: Substring) -> Bool {
            part.utf8.allSatisfy { digits.contains($0) || $0 == UInt8(ascii: "_") }
        }
        guard isNumber(fraction) else { return nil }
        if whole.isEmpty {
            guard rest == text, let first = fraction.utf8.first, digits.contains(first) else { return nil }
        } else if whole.contains(":") {
            guard exponent.isEmpty, let sixties = sexagesimal(whole) else { return nil }
            let part = Double("0." + fraction.filter { $0 != "_" } + "0") ?? 0
            let value = Double(sixties) + part
            return .double(isNegative ? -value : value)
        } else {
            guard let first = whole.utf8.first, digits.contains(first), isNumber(whole) else { return nil }
        }
        let bare = "0" + whole.filter { $0 != "_" } + "." + fraction.filter { $0 != "_" } + "0"
        guard let value = Double(exponent.isEmpty ? bare : bare + "e" + exponent) else { return nil }
        return .double(isNegative ? -value : value)
    }
}
