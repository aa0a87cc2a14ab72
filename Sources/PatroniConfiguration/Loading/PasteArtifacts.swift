// Detects copy-and-paste artifacts: invisible characters from web pages and typographic quotes from word processors.

import PatroniSupport

/// Finds characters that become part of a name or value, although most of them are not visible on screen.
enum PasteArtifacts {
    /// No-break spaces, zero-width spaces and byte-order marks.
    private static let invisibleCharacters: Set<Unicode.Scalar> = [
        "\u{A0}", "\u{2007}", "\u{202F}", "\u{200B}", "\u{2060}", "\u{FEFF}",
    ]
    private static let typographicQuotes: Set<Character> = ["“", "”", "„", "«", "»", "‘", "’", "‚"]

    /// Returns the one-based column and the code point of the first invisible character.
    static func firstInvisibleCharacter(in text: String) -> (column: Int, name: String)? {
        for (index, scalar) in text.unicodeScalars.enumerated() where invisibleCharacters.contains(scalar) {
            return (index + 1, "U+" + scalar.value.zeroPadded(4, radix: 16, uppercase: true))
        }
        return nil
    }

    /// Returns a warning for each name and string value that contains an artifact.
    static func warnings(in value: JSON, at path: String = "") -> [String] {
        switch value {
        case .object(let table):
            return table.pairs.flatMap { key, value -> [String] in
                let place = path.isEmpty ? key : "\(path).\(key)"
                return [warning(about: key, subject: "the name of setting \"\(place)\"")].compactMap(\.self)
                    + warnings(in: value, at: place)
            }
        case .array(let items):
            return items.enumerated().flatMap { warnings(in: $0.element, at: "\(path).\($0.offset)") }
        case .string(let text):
            return [warning(about: text, subject: "the value of setting \"\(path)\"")].compactMap(\.self)
        case .null, .bool, .int, .double: return []
        }
    }

    private static func warning(about text: String, subject what: String) -> String? {
        if let found = firstInvisibleCharacter(in: text) {
            return """
                \(what) contains an invisible character (\(found.name)), probably from copy and paste. HINT: \
                Retype the text.
                """
        }
        guard text.count > 1, let first = text.first, let last = text.last, typographicQuotes.contains(first),
            typographicQuotes.contains(last)
        else { return nil }
        return """
            \(what) is enclosed in typographic quotes, which YAML treats as part of the text. HINT: Use straight \
            quotes (" or ').
            """
    }
}
