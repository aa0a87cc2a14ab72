// Computes the difference between two texts in the format of `diff -u` (CTL-114).

import PatroniSupport

/// A line-based diff of two texts. Like Python's difflib, it finds the longest run of common lines and then recurses on
/// both sides of that run.
struct UnifiedDiff {
    private let old: [String]
    private let new: [String]
    private let newLineIndices: [String: [Int]]

    init(_ old: String, _ new: String) {
        self.old = Self.lines(old)
        self.new = Self.lines(new)
        newLineIndices = Dictionary(grouping: self.new.indices, by: { [new = self.new] in new[$0] })
    }

    private static func lines(_ text: String) -> [String] {
        text.dropLast { $0 == "\n" }.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    }

    private struct MatchingLines {
        var oldStart: Int
        var newStart: Int
        var count: Int
    }

    /// A range of old lines and the corresponding range of new lines. `isEqual` indicates whether their contents are
    /// the same.
    private struct DiffSegment {
        var isEqual: Bool
        var old: Range<Int>
        var new: Range<Int>
    }

    private func longestMatch(inOld oldRange: Range<Int>, inNew newRange: Range<Int>) -> MatchingLines {
        var best = MatchingLines(oldStart: oldRange.lowerBound, newStart: newRange.lowerBound, count: 0)
        var lengths: [Int: Int] = [:]
        for index in oldRange {
            var next: [Int: Int] = [:]
            for place in newLineIndices[old[index]] ?? [] where newRange.contains(place) {
                let count = (lengths[place - 1] ?? 0) + 1
                next[place] = count
                if count > best.count {
                    best = MatchingLines(oldStart: index - count + 1, newStart: place - count + 1, count: count)
                }
            }
            lengths = next
        }
        return best
    }

    private func allMatches() -> [MatchingLines] {
        var found: [MatchingLines] = []
        var open = [(old.indices, new.indices)]
        while let (oldRange, newRange) = open.popLast() {
            let run = longestMatch(inOld: oldRange, inNew: newRange)
            if run.count == 0 { continue }
            found.append(run)
            open.append((oldRange.lowerBound..<run.oldStart, newRange.lowerBound..<run.newStart))
            open.append(
                (run.oldStart + run.count..<oldRange.upperBound, run.newStart + run.count..<newRange.upperBound))
        }
        return found.sorted { ($0.oldStart, $0.newStart) < ($1.oldStart, $1.newStart) }
    }

    private func segments() -> [DiffSegment] {
        var result: [DiffSegment] = []
        var oldEnd = 0
        var newEnd = 0
        for run in allMatches() + [MatchingLines(oldStart: old.count, newStart: new.count, count: 0)] {
            if run.oldStart > oldEnd || run.newStart > newEnd {
                result.append(DiffSegment(isEqual: false, old: oldEnd..<run.oldStart, new: newEnd..<run.newStart))
            }
            if run.count > 0 {
                if let last = result.last, last.isEqual {
                    result[result.count - 1].old = last.old.lowerBound..<run.oldStart + run.count
                    result[result.count - 1].new = last.new.lowerBound..<run.newStart + run.count
                } else {
                    result.append(
                        DiffSegment(
                            isEqual: true, old: run.oldStart..<run.oldStart + run.count,
                            new: run.newStart..<run.newStart + run.count))
                }
            }
            oldEnd = run.oldStart + run.count
            newEnd = run.newStart + run.count
        }
        return result
    }

    /// Groups the changes into hunks with `context` lines around them. Nearby changes share a hunk.
    private func hunks(context: Int = 3) -> [[DiffSegment]] {
        var result: [[DiffSegment]] = []
        var group: [DiffSegment] = []
        let all = segments()
        for (index, piece) in all.enumerated() {
            guard piece.isEqual else {
                group.append(piece)
                continue
            }
            let head = DiffSegment(isEqual: true, old: piece.old.prefix(context), new: piece.new.prefix(context))
            let tail = DiffSegment(isEqual: true, old: piece.old.suffix(context), new: piece.new.suffix(context))
            if index == 0 {
                group = [tail]
            } else if index == all.count - 1 {
                group.append(head)
            } else if piece.old.count > 2 * context {
                group.append(head)
                result.append(group)
                group = [tail]
            } else {
                group.append(piece)
            }
        }
        if group.contains(where: { !$0.isEqual }) { result.append(group) }
        return result
    }

    /// Returns the lines of the diff without line breaks. The result is empty if the texts are equal.
    func diffLines() -> [String] {
        var result: [String] = []
        for group in hunks() {
            guard let first = group.first, let last = group.last else { continue }
            if result.isEmpty { result = ["--- ", "+++ "] }
            let oldRange = first.old.lowerBound..<last.old.upperBound
            let newRange = first.new.lowerBound..<last.new.upperBound
            result.append("@@ -\(Self.formatRange(oldRange)) +\(Self.formatRange(newRange)) @@")
            for piece in group {
                if piece.isEqual {
                    result += old[piece.old].map { " " + $0 }
                } else {
                    result += old[piece.old].map { "-" + $0 } + new[piece.new].map { "+" + $0 }
                }
            }
        }
        return result
    }

    /// Formats a hunk range as its first line and its line count. A count of one is omitted.
    private static func formatRange(_ range: Range<Int>) -> String {
        switch range.count {
        case 1: "\(range.lowerBound + 1)"
        case 0: "\(range.lowerBound),0"
        default: "\(range.lowerBound + 1),\(range.count)"
        }
    }
}
