// What every single setting of PostgreSQL accepts, by version: Tests/Facts/ParameterFactTests.tsv, row by row.

import PatroniPlatform
import SystemPackage
import Testing

@testable import PatroniPostgres

@Suite struct ParameterFactTests {
    /// One setting in a range of versions.
    private struct Fact {
        var id: String
        var name: String
        var versions: Range<Int>
        var kind: String
        var words: [String]

        init?(_ line: Substring) {
            let cells = line.split(separator: "\t", omittingEmptySubsequences: false).map(String.init)
            guard !line.hasPrefix("#"), cells.count > 4, let from = Int(cells[2]) else { return nil }
            (id, name, kind) = (cells[0], cells[1], cells[4])
            versions = from..<(Int(cells[3]) ?? .max)
            words = cells.dropFirst(5).flatMap { $0.split(separator: ", ").map(String.init) }
        }

        /// Values that stay as they are.
        var good: [String] {
            switch kind {
            case "text": ["any text"]
            case "bool": ["on", "off"]
            case "boolOrWord": words + ["on", "off"]
            default: words
            }
        }

        /// Values that are left out, or moved into the range.
        var bad: [(value: String, becomes: String?)] {
            switch kind {
            case "text": []
            case "integer":
                [("many", nil)]
                    + words.enumerated().compactMap { end, limit in
                        Int64(limit).map { (String(end == 0 ? $0 - 1 : $0 + 1), limit) }
                    }
            default: [("nonsense", nil)]
            }
        }
    }

    /// In which a rule changes.
    private static let versions = [
        13_0000, 13_0007, 13_0008, 14_0004, 14_0005, 15_0000, 16_0000, 17_0000, 18_0000, 19_0000,
    ]

    @Test func `each setting accepts what PostgreSQL accepts`() throws {
        let root = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        let text = try FileReading.text(FilePath("\(root)/Tests/Facts/ParameterFactTests.tsv"))
        let facts = Dictionary(grouping: text.split(separator: "\n").compactMap(Fact.init), by: \.id)
        #expect(facts.count > 390)
        for (id, rows) in facts {
            for version in Self.versions {
                let name = rows[0].name
                func check(_ value: String) -> CheckedParameter {
                    ParameterRules.isRecoverySetting(name)
                        ? ParameterRules.checkRecoverySetting(name: name, value: value, version: version)
                        : ParameterRules.check(name, value, version: version) { _ in false }
                }
                guard let row = rows.first(where: { $0.versions.contains(version) }) else {
                    #expect(check("on").value == nil, "\(id): \(version) has no \(name)")
                    continue
                }
                for value in row.good { #expect(check(value) == .accepted(value), "\(id): \(name), \(version)") }
                for (value, becomes) in row.bad {
                    #expect(check(value).value == becomes, "\(id): \(name) = \(value), \(version)")
                }
            }
        }
    }
}
