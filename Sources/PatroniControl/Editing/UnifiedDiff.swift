// Formats the difference between two texts as a unified diff (CTL-114).

/// A line-by-line comparison of two texts. Trailing line feeds are ignored.
struct UnifiedDiff {
    private enum Mark: String { case unchanged = " ", removed = "-", added = "+" }

    private static let contextLineCount = 3

    /// The lines of both texts, merged in the order in which they are printed.
    private var rows: [(mark: Mark, text: ArraySlice<UInt8>)]

    init(_ old: String, _ new: String) {
        let (old, new) = (Self.lines(of: old), Self.lines(of: new))
        let difference = new.difference(from: old)
        rows = old.map { (.unchanged, $0) }
        for case .remove(let offset, _, _) in difference.removals { rows[offset].mark = .removed }
        for case .insert(let offset, let line, _) in difference.insertions {
            // Insert directly before the line that is now at `offset` in the new text, and so after any removals.
            let position = rows.indices.lazy.filter { [rows] in rows[$0].mark != .removed }.dropFirst(offset).first
            rows.insert((.added, line), at: position ?? rows.count)
        }
    }

    /// Returns the lines of the diff without line endings, or no lines if the texts are equal.
    func diffLines() -> [String] {
        var hunks: [Range<Int>] = []
        for index in rows.indices where rows[index].mark != .unchanged {
            var hunk = (index - Self.contextLineCount..<index + Self.contextLineCount + 1).clamped(to: rows.indices)
            if let last = hunks.last, last.upperBound >= hunk.lowerBound {
                hunk = hunks.removeLast().lowerBound..<hunk.upperBound
            }
            hunks.append(hunk)
        }
        guard !hunks.isEmpty else { return [] }
        return hunks.reduce(into: ["--- ", "+++ "]) { lines, hunk in
            lines.append("@@ -\(lineRange(of: hunk, without: .added)) +\(lineRange(of: hunk, without: .removed)) @@")
            lines += rows[hunk].map { $0.mark.rawValue + String(decoding: $0.text, as: UTF8.self) }
        }
    }

    /// Returns one side of a hunk header. The count is never zero, because each text has at least one line.
    private func lineRange(of hunk: Range<Int>, without other: Mark) -> String {
        let first = rows[..<hunk.lowerBound].count { $0.mark != other } + 1
        let count = rows[hunk].count { $0.mark != other }
        return count == 1 ? "\(first)" : "\(first),\(count)"
    }

    /// Lines are bytes, because `String` equates different Unicode normalizations and `patch` does not.
    private static func lines(of text: String) -> [ArraySlice<UInt8>] {
        var lines = Array(text.utf8).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        while lines.count > 1, lines.last?.isEmpty == true { lines.removeLast() }
        return lines
    }
}
