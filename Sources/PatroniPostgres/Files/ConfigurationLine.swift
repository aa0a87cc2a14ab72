// Reads one line of postgresql.conf or of a file with the same syntax.

/// A `name = value` line in a PostgreSQL configuration file. The equals sign is optional.
package struct ConfigurationLine {
    /// The parameter name in lower case.
    package let name: String
    /// The value without its quotes, in which `''` and `\` escape the next character.
    package let value: String

    /// Returns nil for a blank line or a comment.
    package init?(_ line: Substring) {
        let line = line.drop(while: \.isWhitespace)
        let name = line.prefix { $0.isLetter || $0.isNumber || $0 == "_" || $0 == "." }
        if name.isEmpty { return nil }
        let rest = line[name.endIndex...].drop { $0.isWhitespace || $0 == "=" }
        self.name = name.lowercased()
        value =
            rest.unicodeScalars.first == "'"
            ? Self.unquote(rest.unicodeScalars.dropFirst()) : String(rest.prefix { !$0.isWhitespace && $0 != "#" })
    }

    /// Returns the text up to the closing quote.
    private static func unquote(_ quoted: Substring.UnicodeScalarView) -> String {
        let controls: [Unicode.Scalar: Unicode.Scalar] = ["n": "\n", "r": "\r", "t": "\t"]
        var (rest, value) = (quoted, String.UnicodeScalarView())
        while let scalar = rest.popFirst(), scalar != "'" || rest.first == "'" {
            if scalar == "'" || scalar == "\\", let escaped = rest.popFirst() {
                value.append(controls[escaped] ?? escaped)
            } else {
                value.append(scalar)
            }
        }
        return String(value)
    }
}
