// The manual is whole: its links hold, here and in the package, and whatever can be asked of the program has its place.

import FoundationEssentials
import Glibc
import PatroniConfiguration
import PatroniSupport
import Testing

@Suite("Manual") struct ManualTests {
    private static let manual = Manual(at: SourceTree.root)

    @Test func `every link leads somewhere`() {
        #expect(Self.manual.pages.count > 30)
        for problem in Self.manual.brokenLinks { Issue.record("\(problem)") }
    }

    @Test func `and in the package as well`() throws {
        let folder = Self.scratch("package")
        defer { try? FileManager.default.removeItem(atPath: folder) }
        #expect(system("'\(SourceTree.root)/scripts/package-documents' '\(folder)'") == 0)
        let package = Manual(at: folder)
        #expect(package.pages.count > 20)
        for problem in package.brokenLinks { Issue.record("in the package: \(problem)") }
    }

    @Test func `the reference of patronictl is what the program says`() throws {
        let (program, output) = ("\(SourceTree.root)/.build/debug/patronictl", Self.scratch("patronictl"))
        defer { try? FileManager.default.removeItem(atPath: output) }
        let status = system("'\(SourceTree.root)/scripts/manual' --markdown '\(program)' > '\(output)'")
        try #require(status == 0, "is \(program) built? make build")
        let text = String(decoding: try #require(FileManager.default.contents(atPath: output)), as: UTF8.self)
        try DocumentsTests.compare(
            "docs/patronictl.md", from: "<!-- reference: written by make docs from patronictl -->",
            to: "<!-- end of reference -->", with: text)
    }

    private static func scratch(_ name: String) -> String {
        "\(FileManager.default.temporaryDirectory.path)/manual-\(name)-\(getpid())"
    }

    /// What the code knows, and the page that explains it.
    struct Place: CustomTestStringConvertible {
        var what: String
        var page: String
        var file: String
        /// Its first group is the name.
        var pattern: String

        var testDescription: String { "\(what) in \(file)" }

        static let all = [
            Place(
                what: "tag", page: "docs/configuration.md", file: "Sources/PatroniClusterModel/Cluster/Tags.swift",
                pattern: #"(?:flag|priority)\("(\w+)"\)"#),
            Place(
                what: "route", page: "docs/rest-api.md", file: "Sources/PatroniAPI/Routes.swift",
                pattern: #"Route\("\w+", "(\w+)""#),
            Place(
                what: "health check", page: "docs/rest-api.md", file: "Sources/PatroniAPI/Status/HealthCheck.swift",
                pattern: #""/?([a-z]+(?:[-_][a-z]+)*)""#),
            Place(
                what: "metric", page: "docs/rest-api.md", file: "Sources/PatroniAPI/Status/Metrics.swift",
                pattern: #""patroni_(\w+)""#),
            Place(
                what: "obstacle", page: "docs/runbooks/no-leader.md",
                file: "Sources/PatroniHA/Election/PromotionObstacle.swift",
                pattern: #"case \.\w+: "([a-z_]+)""#),
            Place(
                what: "alert", page: "docs/troubleshooting.md", file: "examples/prometheus/rules.yml",
                pattern: #"alert: (\w+)"#),
            Place(
                what: "alert", page: "docs/troubleshooting.md", file: "deploy/helm/patroni/templates/monitoring.yaml",
                pattern: #"alert: (\w+)"#),
        ]
    }

    @Test(arguments: Place.all) func `what can be asked of the program has its place`(_ place: Place) throws {
        let explained = Manual.names(in: try #require(Self.manual.pages[place.page]))
        let code = try #require(SourceTree.file(place.file)).text
        let names = Set(
            code.matches(of: try Regex(place.pattern)).compactMap { $0.output[1].substring.map(String.init) })
        #expect(names.count > 5)
        for name in names.sorted() where !explained.contains(name) {
            Issue.record("\(place.page) does not explain the \(place.what) \(name)")
        }
    }

    @Test func `examples of settings name no other`() throws {
        for (path, text) in Self.manual.pages {
            for example in Manual.settings(in: text) {
                let loader = ConfigurationLoader(path: nil, environment: ["PATRONI_CONFIGURATION": example])
                let tree = try loader.load().values
                let complaints = IgnoredSettings.warnings(inLocal: tree, dynamic: [:])
                // Some are about what the cluster shares.
                if !complaints.isEmpty, !IgnoredSettings.warnings(inDynamic: tree).isEmpty {
                    Issue.record("\(path): \(complaints.joined(separator: "; "))")
                }
            }
        }
    }

    /// Figures age, so each stands once, beside the command that repeats it.
    @Test func `measured figures stand in one place`() {
        let figure = #/\b\d+\.\d+ ?(?:s|ms|µs|kB|MB|MiB|GB|%)(?!\w)/#
        let benchmarks = Set((Self.manual.pages["docs/performance.md"] ?? "").matches(of: figure).map(\.output))
        for (path, text) in Self.manual.pages where path != "docs/performance.md" {
            for line in Manual.prose(text).split(separator: "\n") where line.firstMatch(of: figure) != nil {
                // The README can quote results, but only those that the benchmark page has.
                if path == "README.md", benchmarks.isSuperset(of: line.matches(of: figure).map(\.output)) { continue }
                Issue.record("\(path): move this to docs/performance.md: \(line)")
            }
        }
    }
}
