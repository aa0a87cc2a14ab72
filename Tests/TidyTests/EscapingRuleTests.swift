// `String.replacing` compares grapheme clusters, so it misses a delimiter that is next to a combining mark or a CR.

import Testing

@Suite struct EscapingRuleTests {
    @Test func `delimiters are not escaped with String's replacing`() {
        let delimiters = ["\\", "'", "<", ">", "&", "$", "`", ":", "%"]
        for file in SourceTree.sources {
            for line in file.lines where line.contains(".replacing(\"") {
                #expect(!delimiters.contains { line.contains(".replacing(\"" + $0) }, "\(file): use escaping(_:)")
            }
        }
    }
}
