// Access to the recorded files in Tests/Fixtures.

import FoundationEssentials
import Glibc

/// A file below `Tests/Fixtures`. The README in that directory states how each file was produced.
package struct Fixture: Sendable, CustomStringConvertible {
    package let name: String

    package init(_ name: String) { self.name = name }

    package var description: String { name }

    private var url: URL {
        URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .appending(path: "Fixtures/\(name)")
    }

    package func text() throws -> String { String(decoding: try Data(contentsOf: url), as: UTF8.self) }

    /// Returns the non-empty lines. Throws if there are none, so that a loop over them cannot pass vacuously.
    package func lines() throws -> [String] {
        let lines = try text().split(separator: "\n").map(String.init)
        if lines.isEmpty { throw CocoaError(.fileReadCorruptFile) }
        return lines
    }

    /// Returns the removed (`-`) and added (`+`) lines of `actual`. With `UPDATE_FIXTURES` set, records `actual` first.
    package func differences(from actual: String) throws -> [String] {
        if getenv("UPDATE_FIXTURES") != nil { try Data(actual.utf8).write(to: url) }
        let recorded = try text().split(separator: "\n", omittingEmptySubsequences: false)
        return actual.split(separator: "\n", omittingEmptySubsequences: false).difference(from: recorded).map {
            switch $0 {
            case .remove(_, let line, _): "- \(line)"
            case .insert(_, let line, _): "+ \(line)"
            }
        }
    }
}
