// Checks the structure of the PostgreSQL components and of the ports.

import Testing

@Suite("Server components and ports") struct ServerComponentsTests {
    private struct Component {
        var name: String
        var file: SourceFile
        /// Whether the declaration of the type lists a conformance.
        var hasInlineConformance: Bool
    }

    /// The protocol requirements that have a default implementation, each with the real work that the default does.
    private static let allowedDefaults = [
        "DCSClient.renewLeader": "an overload that renews without a status",
        "KeyServer.checkForChanges": "derives the answer from a full read",
    ]

    private static func code(_ file: SourceFile) -> String {
        (SourceTree.code[file.path] ?? []).joined(separator: "\n")
    }

    /// Every top-level type that is isolated to `PostgresActor`.
    private static let components: [Component] = SourceTree.sources
        .filter { $0.text.contains("@PostgresActor") }
        .flatMap { file in
            code(file).matches(of: #/\n@PostgresActor\n(?:package )?(?:final class|struct) (\w+)(:?)/#).map {
                Component(name: String($0.1), file: file, hasInlineConformance: !$0.2.isEmpty)
            }
        }

    /// The top-level protocols or extensions in `files`, each with the names of its functions and properties.
    private static func blocks(_ keyword: String, in files: [SourceFile]) -> [(name: String, members: [String])] {
        let (blockPattern, memberPattern) = (#/(?:protocol|extension) (\w+)/#, #/    (?:\w+ )*(?:func|var) (\w+)/#)
        var blocks: [(name: String, members: [String])] = []
        for file in files {
            var isInside = false
            for line in SourceTree.code[file.path] ?? [] {
                if line.hasPrefix("\(keyword) ") || line.hasPrefix("package \(keyword) "),
                    let name = line.firstMatch(of: blockPattern)?.1
                {
                    blocks.append((String(name), []))
                    isInside = !line.hasSuffix("}")
                } else if line.hasPrefix("}") {
                    isInside = false
                } else if isInside, let member = line.prefixMatch(of: memberPattern)?.1 {
                    blocks[blocks.count - 1].members.append(String(member))
                }
            }
        }
        return blocks
    }

    @Test func `a component has no extension outside its own file`() {
        var homes = Dictionary(uniqueKeysWithValues: Self.components.map { ($0.name, $0.file.path) })
        #expect(Set(homes.keys).isSuperset(of: ["PostmasterController", "ConfigurationWriter", "MajorUpgrader"]))
        homes["LocalDatabase"] = "Sources/PatroniPostgres/Server/LocalDatabase.swift"
        for file in SourceTree.sources {
            for (name, _) in Self.blocks("extension", in: [file]) {
                #expect(homes[name] ?? file.path == file.path, "\(file) extends \(name)")
            }
        }
    }

    @Test func `only a component can change its own state`() {
        for component in Self.components {
            let exposed = component.file.codeLines { line in
                line.prefixMatch(of: #/    (?:package )?var \w+[^{]*(?:$|\{ didSet)/#) != nil
            }
            #expect(exposed.isEmpty, "make the setter private")
        }
    }

    /// With an inline conformance, a witness takes the isolation of the port instead of `PostgresActor`.
    @Test func `a component declares its conformances in an extension`() {
        for component in Self.components {
            #expect(!component.hasInlineConformance, "\(component.file): see PostgresActor")
        }
    }

    @Test func `no requirement of a port has a default implementation`() {
        let portFiles = SourceTree.sources.filter { ["PatroniPorts", "PatroniDCSCore"].contains($0.module) }
        let ports = Dictionary(
            uniqueKeysWithValues: Self.blocks("protocol", in: portFiles).map { ($0.name, $0.members) })
        #expect(ports["PostmasterControl"]?.contains("suspend") == true)
        let defaults = Self.blocks("extension", in: SourceTree.sources).flatMap { name, members in
            members.filter { ports[name]?.contains($0) == true }.map { "\(name).\($0)" }
        }
        #expect(Set(defaults) == Set(Self.allowedDefaults.keys))
    }
}
