// One row of docs/dev/status-messages.md, and whether what a program says agrees with it.

struct HeadlineRow: Sendable {
    var section: String
    var situation: String
    var level: String
    var says: String
    /// The advice, and below it the reasons.
    var todo: [String]

    static func all() async throws -> [HeadlineRow] {
        var (section, rows) = ("", [HeadlineRow]())
        for line in try await Shell.check("cat \(Lab.root)/docs/dev/status-messages.md").split(separator: "\n") {
            if line.hasPrefix("## ") { section = String(line.dropFirst(3)) }
            let cells = line.split(separator: "|").map(\.trimmed)
            guard cells.count == 4, cells[1] != "Level", !cells[1].hasPrefix("-") else { continue }
            rows.append(
                HeadlineRow(
                    section: section, situation: cells[0], level: cells[1], says: cells[2],
                    todo: cells[3].split(separator: "<br>· ").map(String.init)))
        }
        return rows
    }

    /// The row as this situation's servers would say it.
    func changed(by words: [String: String]) -> HeadlineRow {
        func change(_ text: String) -> String { words.reduce(text) { $0.replacing($1.key, with: $1.value) } }
        var row = self
        (row.says, row.todo) = (change(says), todo.map(change))
        return row
    }

    /// `…` stands for anything, and a number for every other one.
    static func agrees(_ said: String, with text: String) -> Bool {
        var rest = plain(said)[...]
        for part in plain(text).split(separator: "…").map(\.trimmed) {
            guard let found = rest.firstRange(of: part) else { return false }
            rest = rest[found.upperBound...]
        }
        return true
    }

    /// On one line, however a terminal has broken it.
    private static func plain(_ text: String) -> String {
        let line = text.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        return line.replacing(/\b[0-9]+(\.[0-9]+)*( (s|min|h|B|kB|MB|GB)\b)?/, with: "#")
    }
}
