// Which module may import what: dependencies point down only, and each foreign library has one home.

import Testing

@Suite("Modules") struct ModulesTests {
    /// From the ground up; a module depends only on modules of lower layers.
    static let layers: [[String]] = [
        ["CPlatform", "CFencer", "CSimulation", "CLibpq", "CYAML", "CSQLite"],
        ["PatroniSupport"],
        ["PatroniClusterModel"],
        ["PatroniHA", "PatroniPlatform", "PatroniWAL"],
        ["PatroniDiagnostics"],
        ["PatroniConfiguration"],
        ["PatroniPorts"],
        // The loop and the simulator know nothing of HTTP and of libpq.
        ["PatroniLoop", "PatroniDCSCore", "PatroniPostgres", "PatroniAssessment"],
        ["PatroniHTTP", "PatroniSimulation", "PatroniWALRecovery"],
        ["PatroniDCS", "PatroniPooler", "PatroniMembers", "PatroniMajorUpgrade"],
        ["PatroniBackup", "PatroniAPI"],
        ["PatroniAgent", "PatroniControl", "PatroniHelpers", "PatroniProvisioning"],
        ["patroni", "patronictl", "patroni_simulator"],
    ]

    /// The modules without I/O, clock or library. They import only each other.
    static let pure: Set = [
        "PatroniSupport", "PatroniClusterModel", "PatroniHA", "PatroniDiagnostics", "PatroniAssessment",
    ]

    /// The libraries that every module is allowed to import, except the pure ones.
    static let everywhere: Set = ["Glibc", "Synchronization", "FoundationEssentials", "Logging", "SystemPackage"]

    /// The libraries that have one home each, or few.
    static let homes: [String: Set<String>] = [
        "CPlatform": ["PatroniPlatform"], "CFencer": ["PatroniPlatform"],
        "CSimulation": ["PatroniSimulation"],
        "CLibpq": ["PatroniPostgres"],
        "CYAML": ["PatroniConfiguration"],
        "CSQLite": ["PatroniDCS"],
        "Subprocess": ["PatroniPostgres", "PatroniAgent", "PatroniControl"],
        "ArgumentParser": [
            "PatroniAgent", "PatroniControl", "PatroniHelpers", "PatroniProvisioning", "PatroniSimulation",
        ],
        "Dispatch": ["PatroniPlatform"],
        "NIOCore": ["PatroniHTTP"], "NIOPosix": ["PatroniHTTP"], "NIOHTTP1": ["PatroniHTTP"],
        "NIOSSL": ["PatroniHTTP"], "NIOTLS": ["PatroniHTTP"], "NIOFoundationEssentialsCompat": ["PatroniHTTP"],
        "NIOConcurrencyHelpers": ["PatroniHTTP"],
    ]

    static let layer: [String: Int] = Dictionary(
        uniqueKeysWithValues: layers.enumerated().flatMap { layer in layer.element.map { ($0, layer.offset) } })

    struct Import: CustomStringConvertible {
        var file: SourceFile
        var module: String
        var description: String { "\(file) imports \(module)" }
    }

    private static let sourceImports = imports(of: SourceTree.sources)

    static func imports(of files: [SourceFile]) -> [Import] {
        let pattern =
            #/^\s*(?:@\w+(?:\(\w+\))?\s+)*(?:(?:public|package|internal|private|fileprivate)\s+)?import\s+(?:(?:struct|enum|class|protocol|func|var|typealias)\s+)?(\w+)/#
        return files.flatMap { file in
            file.lines.filter { $0.contains("import ") }.compactMap { line in
                line.firstMatch(of: pattern).map { Import(file: file, module: String($0.1)) }
            }
        }
    }

    @Test func `nothing imports Foundation`() {
        for found in Self.sourceImports + Self.imports(of: SourceTree.tests) {
            #expect(!found.module.hasSuffix("Foundation"), "\(found): 45 MB of binary; FoundationEssentials will do")
        }
    }

    @Test func `the pure modules import only each other`() {
        for found in Self.sourceImports where Self.pure.contains(found.file.module) {
            #expect(Self.pure.contains(found.module), "\(found): a pure module has no I/O, no clock and no library")
        }
    }

    @Test func `imports point down and every library stays in its home`() {
        for found in Self.sourceImports {
            let own = Self.layer[found.file.module]
            #expect(own != nil, "\(found.file): the module \(found.file.module) has no layer in ModulesTests")
            if let homes = Self.homes[found.module] {
                #expect(homes.contains(found.file.module), "\(found): its home is \(homes.sorted())")
            } else if let theirs = Self.layer[found.module] {
                #expect(theirs < own ?? 0, "\(found): dependencies point down only")
            } else {
                #expect(Self.everywhere.contains(found.module), "\(found): a library without a home in ModulesTests")
            }
        }
    }

    @Test func `the targets of Package swift depend on lower layers only`() throws {
        let package = try #require(SourceTree.file("Package.swift")).text
        let target = #/(?:module|optimizedModule|simulatedModule|executable)\(\s*"(\w+)"(?:,\s*(\[[^\]]*\]|"\w+"))?/#
        var seen: Set<String> = []
        for match in package.matches(of: target) {
            let name = String(match.1)
            seen.insert(name)
            let own = try #require(Self.layer[name], "\(name) has no layer in ModulesTests")
            for dependency in (match.2 ?? "").matches(of: #/"(\w+)"/#) {
                let theirs = try #require(
                    Self.layer[String(dependency.1)], "\(dependency.1) has no layer in ModulesTests")
                #expect(theirs < own, "\(name) depends on \(dependency.1), which is not below it")
            }
        }
        let modules = Set(Self.layers.joined().filter { !$0.hasPrefix("C") })
        #expect(seen == modules)
    }
}
