// The developer documents must refer only to types and files that exist.

import FoundationEssentials
import Testing

@Suite("Developer documents") struct ArchitectureTests {
    @Test(arguments: ["ARCHITECTURE.md", "CONTRIBUTING.md"])
    func `every quoted type and path exists`(_ path: String) throws {
        let text = try #require(SourceTree.file(path)).text
        let keywords = ["struct", "enum", "class", "actor", "protocol"]
        var known: Set<Substring> = ["Any", "Codable", "FilePath", "CFencer"]
        for file in SourceTree.sources + SourceTree.tests {
            known.formUnion(file.path.split(separator: "/"))
            for line in SourceTree.code[file.path] ?? [] where keywords.contains(where: { line.contains($0) }) {
                let words = line.split { $0 == " " || $0 == ":" || $0 == "<" }
                for (keyword, name) in zip(words, words.dropFirst())
                where keywords.contains(String(keyword)) {
                    known.insert(name)
                }
            }
        }
        let quoted = text.matches(of: #/`([A-Z][\w\/]+(?:\.swift)?)`/#).map(\.1)
        try #require(quoted.count > 10)
        for name in quoted where !known.contains(name) {
            #expect(FileManager.default.fileExists(atPath: "\(SourceTree.root)/\(name)"), "\(path) refers to \(name)")
        }
    }
}
