// Escaping for the output of `patronictl lost`, which a terminal displays and psql executes.

import PatroniSupport

/// Escaping functions whose result is always a single line without control characters.
package enum ReplayScriptEscaping {
    /// Makes an identifier that PostgreSQL has already quoted safe to print. Control characters are escaped with the
    /// `U&"…"` syntax.
    package static func escapedIdentifier(_ quoted: String) -> String {
        guard quoted.unicodeScalars.contains(where: \.isControlOrInvisible) else { return quoted }
        var result = ""
        var isInQuotes = false
        var previous: Unicode.Scalar?
        for scalar in quoted.unicodeScalars {
            if scalar == "\"" {
                // The second quote of a doubled quote continues the same identifier.
                if !isInQuotes, previous != "\"" { result += "U&" }
                isInQuotes.toggle()
            }
            if scalar == "\\" || scalar.isControlOrInvisible {
                result += "\\" + hexCode(scalar)
            } else {
                result.unicodeScalars.append(scalar)
            }
            previous = scalar
        }
        return result
    }

    /// Returns the psql `\connect` command for a database. A name with special characters is passed in a URI, because
    /// psql would interpret quotes, `=` and URI prefixes.
    package static func connectCommand(_ database: String) -> String {
        let escaped = database.urlEscaped(keepingSlashes: false)
        if escaped == database, !database.isEmpty, !database.hasPrefix("-") { return "\\connect \"\(database)\"" }
        return "\\connect -reuse-previous=on 'postgresql:///?dbname=\(escaped)'"
    }

    private static func hexCode(_ scalar: Unicode.Scalar) -> String { scalar.value.zeroPadded(4, radix: 16) }
}
