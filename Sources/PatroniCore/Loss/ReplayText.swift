// Escaping for the output of `patronictl lost`, which a terminal displays and psql executes.

/// Every result is a single line without control characters.
package enum ReplayText {
    /// True for scalars that can end a line, control a terminal, or hide the text around them.
    package static func needsEscape(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0..<0x20, 0x7F...0x9F, 0x61C, 0x200B, 0x200E, 0x200F, 0x2028...0x202E, 0x2060...0x2069, 0xFEFF: true
        default: false
        }
    }

    /// Rewrites the quoted parts of a name that PostgreSQL has quoted as `U&"…"` if they contain control characters.
    package static func identifier(_ quoted: String) -> String {
        guard quoted.unicodeScalars.contains(where: needsEscape) else { return quoted }
        var result = ""
        var isInQuotes = false
        var previous: Unicode.Scalar?
        for scalar in quoted.unicodeScalars {
            if scalar == "\"" {
                // The second quote of a doubled quote continues the same identifier.
                if !isInQuotes, previous != "\"" { result += "U&" }
                isInQuotes.toggle()
            }
            if scalar == "\\" || needsEscape(scalar) {
                result += "\\" + hexCode(scalar)
            } else {
                result.unicodeScalars.append(scalar)
            }
            previous = scalar
        }
        return result
    }

    /// The psql command that connects to a database. psql interprets quotes, `=` and URI prefixes in a name, so any name
    /// that is not plain is passed in a URI.
    package static func connectCommand(_ database: String) -> String {
        let escaped = database.urlEscaped(keepingSlashes: false)
        if escaped == database, !database.isEmpty, !database.hasPrefix("-") { return "\\connect \"\(database)\"" }
        return "\\connect -reuse-previous=on 'postgresql:///?dbname=\(escaped)'"
    }

    private static func hexCode(_ scalar: Unicode.Scalar) -> String { scalar.value.padded(4, radix: 16) }
}

extension String {
    /// The text for a comment or a message, on one line. The escapes cannot be reversed.
    package var escapedForDisplay: String {
        guard unicodeScalars.contains(where: ReplayText.needsEscape) else { return self }
        return unicodeScalars.reduce(into: "") { result, scalar in
            if !ReplayText.needsEscape(scalar) { return result.unicodeScalars.append(scalar) }
            result += (scalar.isASCII ? "\\x" : "\\u") + scalar.value.padded(scalar.isASCII ? 2 : 4, radix: 16)
        }
    }
}
