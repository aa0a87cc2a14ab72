// Adds the position and name of the offending character to libyaml's errors about encodings and tabs.

/// Adds the offending character to a libyaml error message, because libyaml does not identify that character.
struct YAMLErrorExplainer {
    private let bytes: UnsafeBufferPointer<UInt8>

    init(in bytes: UnsafeBufferPointer<UInt8>) { self.bytes = bytes }

    /// Returns the one-based line and column of a byte.
    func position(ofByte offset: Int) -> (line: Int, column: Int) {
        let before = bytes.prefix(max(0, offset))
        let start = before.lastIndex(of: Self.newline).map { $0 + 1 } ?? 0
        return (before.count { $0 == Self.newline } + 1, before[start...].count(where: Self.beginsCharacter) + 1)
    }

    /// Returns the message for a byte that is not valid text.
    func message(_ problem: String, ofByte offset: Int) -> String {
        let value = bytes.indices.contains(offset) ? bytes[offset] : nil
        if problem.contains("UTF-8"), let value {
            return """
                invalid UTF-8 (byte 0x\(String(value, radix: 16, uppercase: true))): the file is probably encoded \
                in Latin-1 or Windows-1252. HINT: Save the file as UTF-8.
                """
        }
        if value == 0 {
            return "found a zero byte: the file is probably encoded in UTF-16. HINT: Save the file as UTF-8."
        }
        return problem
    }

    /// Returns the error message `problem` with the offending character added. That is either the character at `line`
    /// and `column` or a nearby invisible character.
    func message(_ problem: String, line: Int, column: Int) -> String {
        let unnamed = "found character that cannot start any token"
        let text = text(ofLine: line)
        guard problem.hasSuffix(unnamed), let character = text?.dropFirst(column - 1).first else {
            return problem + (invisibleCharacterHint(upTo: line) ?? "")
        }
        let named =
            switch character {
            case "\t": "found a tab character, but YAML allows only spaces here"
            case "`" where text?.hasPrefix("```") == true: "found a Markdown code fence (```). HINT: Remove this line."
            default: "found character '\(character)' that cannot start any token"
            }
        return problem.dropLast(unnamed.count) + named
    }

    /// Returns a hint about an invisible character in line `last` or the two lines before it. libyaml treats a no-break
    /// space as a letter, so it can report the resulting syntax error up to two lines later.
    private func invisibleCharacterHint(upTo last: Int) -> String? {
        for line in (max(1, last - 2)..<last + 1).reversed() {
            guard let found = PasteArtifacts.firstInvisibleCharacter(in: text(ofLine: line) ?? "") else { continue }
            return """
                . HINT: Line \(line) has an invisible character (\(found.name)) in column \(found.column). Delete \
                it, or replace it with a regular space.
                """
        }
        return nil
    }

    private func text(ofLine line: Int) -> String? {
        let lines = bytes.split(separator: Self.newline, maxSplits: line, omittingEmptySubsequences: false)
        return lines.indices.contains(line - 1) ? String(decoding: lines[line - 1], as: UTF8.self) : nil
    }

    private static let newline = UInt8(ascii: "\n")
    private static func beginsCharacter(_ byte: UInt8) -> Bool { byte & 0xC0 != 0x80 }
}
