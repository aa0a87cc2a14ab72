// Escaping for SQL, configuration files, markup and logs.

// Swift compares strings by grapheme cluster: CR LF is one `Character`, and so is a quote with a combining mark after it.
// The programs that read escaped text compare bytes, so escaping must work on Unicode scalars.
extension StringProtocol {
    /// Replaces each scalar that is a key of `replacements`, in one pass.
    package func escaping(_ replacements: [Unicode.Scalar: String]) -> String {
        unicodeScalars.reduce(into: "") { result, scalar in
            if let replacement = replacements[scalar] {
                result += replacement
            } else {
                result.unicodeScalars.append(scalar)
            }
        }
    }

    /// Encloses the text in double quotes and doubles those inside it, as SQL identifiers and `pg_hba.conf` require.
    package var doubleQuoted: String { "\"" + escaping(["\"": "\"\""]) + "\"" }

    /// Splits at every LF, including the LF of a CR LF. A CR before an LF stays at the end of its line.
    package func splitAtLineFeeds(omittingEmptyLines: Bool = true) -> [Substring] {
        String(self).unicodeScalars.split(separator: "\n", omittingEmptySubsequences: omittingEmptyLines)
            .map { Substring(String(Substring($0))) }
    }
}

extension Unicode.Scalar {
    /// True for control characters and bidirectional overrides, which change how a terminal displays the text around them.
    package var isTerminalControl: Bool {
        value < 0x20 || (0x7F...0x9F).contains(value) || (0x202A...0x202E).contains(value)
            || (0x2066...0x2069).contains(value)
    }

    /// True for scalars that can end a line, control a terminal, or hide the text around them.
    package var isControlOrInvisible: Bool {
        switch value {
        case 0x61C, 0x200B, 0x200E, 0x200F, 0x2028, 0x2029, 0x2060...0x2065, 0xFEFF: true
        default: isTerminalControl
        }
    }
}

extension String {
    /// The text on one line, with control characters escaped, for use in a comment or a message. The escaping cannot be
    /// reversed.
    package var escapedForDisplay: String {
        guard unicodeScalars.contains(where: \.isControlOrInvisible) else { return self }
        return unicodeScalars.reduce(into: "") { result, scalar in
            if !scalar.isControlOrInvisible { return result.unicodeScalars.append(scalar) }
            result += (scalar.isASCII ? "\\x" : "\\u") + scalar.value.zeroPadded(scalar.isASCII ? 2 : 4, radix: 16)
        }
    }
}
