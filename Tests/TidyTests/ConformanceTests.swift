// Spec IDs are how a rule, its test and its documentation find each other: each one named must exist.

import Testing

@Suite("Spec IDs") struct ConformanceTests {
    /// Every ID with its item: `docs/dev/conformance-ids.tsv`.
    static let known: Set<String> = Set(
        (SourceTree.file("docs/dev/conformance-ids.tsv")?.lines ?? []).compactMap { line in
            line.split(separator: "\t").first.map(String.init)
        })

    /// Omits the lines that cannot contain an ID, because a regular expression is slow on the whole project.
    private static func linesWithPrefixes(in text: String) -> String {
        let prefixes = ["HA-", "API-", "CFG-", "CTL-", "DCS-", "TOOL-", "GUC-"].filter { text.contains($0) }
        if prefixes.isEmpty { return "" }
        return text.split(separator: "\n").filter { line in prefixes.contains { line.contains($0) } }.joined(
            separator: "\n")
    }

    /// The IDs a text names.
    static func identifiers(in text: String) -> [String] {
        linesWithPrefixes(in: text).matches(of: #/\b(?:HA|API|CFG|CTL|DCS|TOOL|GUC)-[0-9]{3}\b/#).map { String($0.0) }
    }

    /// The IDs that a text names by themselves: `HA-001 to HA-005` names none.
    static func claims(in text: String) -> [String] {
        identifiers(
            in: linesWithPrefixes(in: text).replacing(
                #/[A-Z]+-[0-9]{3}(?: to |…|–|\.\.\.)(?:[A-Z]+-)?[0-9]{3}/#, with: ""))
    }

    @Test func `the list of IDs is there`() {
        #expect(Self.known.count > 1500)
    }

    @Test func `every ID named in sources, tests and documents exists`() {
        for file in SourceTree.everything {
            for id in Self.identifiers(in: file.text) {
                #expect(Self.known.contains(id), "\(file) names \(id), which no specification has")
            }
        }
    }

    @Test func `the table of conformance holds every fact`() throws {
        #expect(try Self.states().map(\.id).sorted() == Self.known.sorted(), "run make docs")
    }

    @Test func `a fact counts as tested only when a test names it`() throws {
        let named = Set((SourceTree.tests + SourceTree.facts).flatMap { Self.claims(in: $0.text) })
        for row in try Self.states() where row.state == "tested" {
            #expect(named.contains(row.id), "\(row.id): no test names it: run make docs")
        }
    }

    @Test func `a range of facts claims nothing`() {
        #expect(Self.claims(in: "CFG-289 to CFG-297, HA-001…HA-003, HA-004–006, API-007") == ["API-007"])
    }

    /// The rows of the table.
    private static func states() throws -> [(id: String, state: String)] {
        let table = try #require(SourceTree.file("docs/dev/conformance-facts.md"), "run make docs").lines
        return table.compactMap { line in
            // A bar that is no border has a backslash before it.
            let cells = line.replacing("\\|", with: "/").split(separator: "|").map { $0.trimmed }
            guard cells.count > 2, known.contains(cells[0]) else { return nil }
            return (cells[0], cells[2])
        }
    }
}
