// Removes secrets from flight records, including those in DCS values, URLs and error messages.

/// Removes secrets from values before they are written to a flight record. Redaction is idempotent. No rule reads the
/// removed parts, so replaying a redacted record produces the same decisions as the original.
package enum Redaction {
    static let placeholder = "***"

    /// Removes passwords from every string in the tree, and replaces the value of every field whose name indicates a
    /// secret.
    package static func redactJSON(_ json: JSON) -> JSON {
        switch json {
        case .string(let text): .string(self.redactText(text))
        case .array(let values): .array(values.map(redactJSON))
        case .object(let object):
            .object(
                JSONObject(
                    object.pairs.map { key, value in
                        (key, isSecret(key) && !value.isNull ? .string(placeholder) : redactJSON(value))
                    }))
        case .null, .bool, .int, .double: json
        }
    }

    private static let secretWords = ["password", "passwd", "passphrase", "secret", "conninfo", "authorization"]
        .map { Array($0.utf8) }

    private static func isSecret(_ key: String) -> Bool {
        let name = key.asciiLowercasedBytes
        return containsSecretWord(name) || name.reversed().starts(with: "command".utf8.reversed())
    }

    /// Names are compared as bytes, because a search by character would dominate the cost of a flight record.
    private static func containsSecretWord(_ name: [UInt8]) -> Bool {
        secretWords.contains { word in name.indices.contains { name[$0] == word[0] && name[$0...].starts(with: word) } }
    }

    /// Removes the credentials from `scheme://user:password@host`, and masks the value in `password=value`.
    package static func redactText(_ text: String) -> String {
        let isHarmless = !text.utf8.contains { $0 == UInt8(ascii: "=") || $0 == UInt8(ascii: "@") }
        return isHarmless ? text : maskingSecretValues(removingURLCredentials(text))
    }

    /// Masks the credentials and the query of a single URL or address. Unlike ``redactText(_:)``, this also works for a
    /// malformed value: the scheme can be missing, and the password can contain any character.
    package static func redactURL(_ url: String) -> String {
        let scheme = url.prefix { $0.isLetter || $0.isNumber }
        let start = url.dropFirst(scheme.count).hasPrefix("://") ? scheme + "://" : ""
        var rest = url.unicodeScalars.dropFirst(start.unicodeScalars.count)
        var query = ""
        if let mark = rest.firstIndex(of: "?") {
            // With an `@` after the `?`, the password cannot be distinguished from the query.
            if rest[mark...].contains("@") { return String(start) + placeholder }
            (rest, query) = (rest[..<mark], "?" + placeholder)
        }
        guard let at = rest.lastIndex(of: "@") else { return "\(start)\(Substring(rest))\(query)" }
        return "\(start)\(placeholder)\(Substring(rest[at...]))\(query)"
    }

    private typealias Scalars = Substring.UnicodeScalarView

    private static func removingURLCredentials(_ text: String) -> String {
        var out = String.UnicodeScalarView()
        var rest = text.unicodeScalars[...]
        while let mark = rest.firstRange(of: "://".unicodeScalars) {
            out += rest[..<mark.upperBound]
            rest = rest[mark.upperBound...]
            let authority = rest.prefix { !" /?#'\"".unicodeScalars.contains($0) }
            // Remove everything up to the last `@` in the URL, because a password can contain an unescaped slash.
            let word = rest.prefix { !" '\"".unicodeScalars.contains($0) }
            if let at = authority.lastIndex(of: "@") ?? word.lastIndex(of: "@") {
                rest = rest[word.index(after: at)...]
            }
        }
        return String(out + rest)
    }

    private static func maskingSecretValues(_ text: String) -> String {
        var out = String.UnicodeScalarView()
        var rest = text.unicodeScalars[...]
        while let equals = rest.firstIndex(of: "=") {
            let before = rest[..<equals].reversed().drop { $0 == " " }
            let reversed = before.prefix { $0.properties.isAlphabetic || ("0"..."9").contains($0) || $0 == "_" }
            let name = String(String.UnicodeScalarView(reversed.reversed())).asciiLowercasedBytes
            out += rest[...equals]
            rest = rest[rest.index(after: equals)...]
            guard containsSecretWord(name) || name.elementsEqual("passfile".utf8) else { continue }
            rest = rest.drop { $0 == " " }
            skipValue(&rest, isInURL: ["?", "&"].contains(before.dropFirst(reversed.count).first ?? " "))
            out += placeholder.unicodeScalars
        }
        return String(out + rest)
    }

    /// Removes one value from the start of `rest`, honoring libpq's quotes and backslash escapes. A quote at the end of
    /// an unquoted value is kept, because it belongs to the surrounding text.
    private static func skipValue(_ rest: inout Scalars, isInURL: Bool) {
        let quote = rest.first == "'" || rest.first == "\"" ? rest.popFirst() : nil
        while let scalar = rest.first {
            if quote == nil {
                let closesText =
                    (scalar == "'" || scalar == "\"") && rest.dropFirst().first?.properties.isWhitespace != false
                if scalar.properties.isWhitespace || closesText || isInURL && scalar == "&" { return }
            }
            rest = rest.dropFirst(scalar == "\\" ? 2 : 1)
            if scalar == quote { return }
        }
    }
}
