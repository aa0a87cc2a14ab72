// Splits a configured command line into words by POSIX shell rules, without starting a shell.

/// An executable and its initial arguments, parsed from the configuration.
package struct ParsedCommand: Sendable, Hashable {
    package var executable: String
    package var arguments: [String]

    /// Returns nil if the command is empty or has an unterminated quote.
    package init?(_ text: String) {
        var words: [String] = []
        var word = String.UnicodeScalarView()
        var isInWord = false
        var rest = text.unicodeScalars[...]
        while let scalar = rest.popFirst() {
            switch scalar {
            case "'":
                guard let end = rest.firstIndex(of: "'") else { return nil }
                word += rest[..<end]
                rest = rest[rest.index(after: end)...]
                isInWord = true
            case "\"":
                guard let quoted = Self.doubleQuoted(&rest) else { return nil }
                word += quoted
                isInWord = true
            case "\\":
                guard let next = rest.popFirst() else { return nil }
                word.append(next)
                isInWord = true
            case _ where scalar.isASCII && scalar.properties.isWhitespace:
                if isInWord { words.append(String(word)) }
                word.removeAll()
                isInWord = false
            default:
                word.append(scalar)
                isInWord = true
            }
        }
        if isInWord { words.append(String(word)) }
        guard let first = words.first, !first.isEmpty else { return nil }
        executable = first
        arguments = Array(words.dropFirst())
    }

    private static func doubleQuoted(_ rest: inout Substring.UnicodeScalarView) -> String.UnicodeScalarView? {
        var text = String.UnicodeScalarView()
        while let scalar = rest.popFirst() {
            if scalar == "\"" { return text }
            if scalar == "\\", let next = rest.first, next == "\"" || next == "\\" {
                text.append(next)
                rest.removeFirst()
            } else {
                text.append(scalar)
            }
        }
        return nil
    }
}
