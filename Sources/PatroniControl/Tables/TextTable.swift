// Draws an ASCII table with its title in the top border.

import PatroniSupport

/// A table of strings with aligned columns.
struct TextTable {
    enum Alignment { case left, right }

    var title = ""
    var columns: [(name: String, alignment: Alignment)]
    var rows: [[String]]

    /// Returns the table without a trailing line break. If any cell has several lines, all rows are separated by
    /// horizontal rules (CTL-083).
    func text() -> String {
        let rowLines = rows.map {
            $0.map { $0.splitAtLineFeeds(omittingEmptyLines: false).map { String($0).withoutControlCharacters } }
        }
        let widths = columns.indices.map { column in
            rowLines.map { row in row[column].map(\.displayWidth).max() ?? 0 }.reduce(
                columns[column].name.displayWidth, max)
        }
        let rule = "+" + widths.map { String(repeating: "-", count: $0 + 2) }.joined(separator: "+") + "+"
        let hasRules = rowLines.contains { $0.contains { $0.count > 1 } }
        var lines = [topBorderWithTitle(rule), line(columns.map(\.name), widths), rule]
        for (index, row) in rowLines.enumerated() {
            let height = row.map(\.count).max() ?? 1
            for number in 0..<height {
                lines.append(line(row.map { number < $0.count ? $0[number] : "" }, widths))
            }
            if hasRules, index < rowLines.count - 1 { lines.append(rule) }
        }
        lines.append(rule)
        return lines.joined(separator: "\n")
    }

    private func topBorderWithTitle(_ rule: String) -> String {
        let shown = title.withoutControlCharacters.prefix(max(0, rule.count - 2))
        return "+" + shown + rule.dropFirst(1 + shown.count)
    }

    private func line(_ cells: [String], _ widths: [Int]) -> String {
        let padded = cells.enumerated().map { index, cell in
            let blanks = String(repeating: " ", count: max(0, widths[index] - cell.displayWidth))
            return columns[index].alignment == .right ? " \(blanks)\(cell) " : " \(cell)\(blanks) "
        }
        return "|" + padded.joined(separator: "|") + "|"
    }
}
