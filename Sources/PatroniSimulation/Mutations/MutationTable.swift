// Reads and writes the table in docs/dev/simulator.md that lists the mutations and the seeds that revealed them.

import PatroniPlatform
import SystemPackage

struct MutationTable {
    private static let beginMarker = "<!-- mutations: written by make mutations -->\n"
    private static let endMarker = "<!-- end of mutations -->"

    struct MissingMarkers: Error, CustomStringConvertible {
        let path: FilePath
        var description: String { "could not find the begin and end markers of the mutation table in \"\(path)\"" }
    }

    private let path: FilePath
    private let textBeforeTable: Substring
    private let textAfterTable: Substring
    /// The seed that revealed each mutation, by mutation name.
    let revealingSeedsByMutation: [String: UInt64]

    init(in path: FilePath) throws {
        let text = try FileReading.text(path)
        guard let begin = text.firstRange(of: Self.beginMarker), let end = text.firstRange(of: Self.endMarker) else {
            throw MissingMarkers(path: path)
        }
        self.path = path
        (textBeforeTable, textAfterTable) = (text[..<begin.upperBound], text[end.lowerBound...])
        let rows = text[begin.upperBound..<end.lowerBound].split(separator: "\n").map {
            $0.split(separator: "|").map { $0.filter { $0 != " " && $0 != "`" } }
        }
        revealingSeedsByMutation = Dictionary(
            rows.compactMap { row in
                guard row.count == 6, let seed = UInt64(row[4]) else { return nil }
                return (row[0], seed)
            }, uniquingKeysWith: { $1 })
    }

    /// Replaces the results in the table.
    func write(_ results: [MutationResult]) throws {
        let table = ([Self.headerRows] + results.map(\.row)).joined(separator: "\n")
        try AtomicFile.write(path, textBeforeTable + table + "\n" + textAfterTable, mode: 0o644)
    }

    private static let headerRows = """
        | mutation | what is wrong | mode | caught by invariant | first seed that shows it | limit |
        |---|---|---|---|---|---|
        """
}

extension MutationResult {
    /// A row of the table.
    fileprivate var row: String {
        let found =
            if case .caught(let seed, let invariant) = finding { "\(invariant) | \(seed)" } else { "**none** | –" }
        return
            """
            | `\(mutation.name)` | \(mutation.summary) | \(mutation.mode.rawValue) | \(found) | \
            \(mutation.seedLimit) |
            """
    }
}
