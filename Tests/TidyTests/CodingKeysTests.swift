// Stored formats do not depend on Swift names: every Codable type lists all of its keys.

import Testing

@Suite("Coding keys") struct CodingKeysTests {
    /// A struct or enum with a synthesized, keyed `Codable` conformance.
    private struct CodableType {
        let name: String
        /// The type's own members, one per element, without indentation.
        let members: [String]

        static func all(in code: [Substring]) -> [CodableType] {
            let header = /( *)(?:\w+ )*(?:struct|enum) (\w+): (?!String,).*\bCodable\b.*/
            return code.indices.compactMap { index in
                guard code[index].contains("Codable"), let match = code[index].wholeMatch(of: header) else {
                    return nil
                }
                let indent = match.1.count + 4
                var members: [String] = []
                for line in code[(index + 1)...].prefix(while: { !$0.hasPrefix(match.1 + "}") }) {
                    let isContinuation = line.prefix { $0 == " " }.count != indent || line.trimmed == "}"
                    members.append((isContinuation ? (members.popLast() ?? "") + " " : "") + line.trimmed)
                }
                let isHandWritten = members.contains { $0.contains("init(from decoder") }
                return isHandWritten ? nil : CodableType(name: String(match.2), members: members)
            }
        }

        /// The properties and cases without a key, and the cases whose labelled values have no keys.
        var missingKeys: [String] {
            let keys =
                members.first { $0.hasPrefix("private enum CodingKeys:") }?.matches(of: /\w+/).map(\.output) ?? []
            return members.flatMap { member -> [String] in
                if let property = member.prefixMatch(of: /(?:\w+(?:\(set\))? )*?(?:var|let) `?(\w+)([^={]*)(.?)/) {
                    let isStored = property.3 != "{" && !property.0.contains("static ")
                    return isStored && !keys.contains(property.1) ? [String(property.1)] : []
                }
                guard member.hasPrefix("case ") else { return [] }
                return member.dropFirst(5).matches(of: /(\w+)(\((?:[^()]|\([^()]*\))*\))?/).compactMap { match in
                    let valueKeys = match.1.prefix(1).uppercased() + match.1.dropFirst() + "CodingKeys"
                    guard keys.contains(match.1) else { return String(match.1) }
                    let hasLabels = match.2?.contains(#/[(, ]\w+: /#) ?? false
                    return hasLabels && !members.contains { $0.contains("enum \(valueKeys):") } ? valueKeys : nil
                }
            }
        }
    }

    /// The compiler accepts a property with a default value that has no key, and silently does not store it.
    @Test func `every stored property and every case of a Codable type has an explicit key`() {
        let types = SourceTree.sources.filter { $0.text.contains("Codable") }.flatMap { file in
            CodableType.all(in: (SourceTree.code[file.path] ?? []))
        }
        #expect(types.count > 50)
        for type in types { #expect(type.missingKeys == [], "\(type.name)") }
    }

    @Test func `missing keys are found`() {
        let code = """
            struct Job: Codable {
                var name: String
                private(set) var attempts = 0
                var isNew: Bool { attempts == 0 }
                private enum CodingKeys: String, CodingKey { case name }
            }
            enum Step: Codable {
                case start(Int), stop(after: Int)
                case wait
                private enum CodingKeys: String, CodingKey { case start, stop }
            }
            """
        let missing = CodableType.all(in: code.split(separator: "\n")).map(\.missingKeys)
        #expect(missing == [["attempts"], ["StopCodingKeys", "wait"]])
    }
}
