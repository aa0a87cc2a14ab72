// Documents that are written from the code: the settings' reference and the rules. `make docs` rewrites them.

import FoundationEssentials
import Glibc
import PatroniConfiguration
import PatroniHA
import PatroniSupport
import Testing

@Suite("Written documents") struct DocumentsTests {
    @Test func `the reference of settings is what the schema says`() throws {
        try Self.compare(
            "docs/configuration.md", from: "<!-- reference: written by make docs from PatroniConfiguration/Schema -->",
            to: "<!-- end of reference -->", with: Self.settings)
    }

    @Test func `editors know the same settings`() throws {
        let path = "deploy/schema/patroni.json"
        if getenv("UPDATE_DOCS") != nil {
            try Data(EditorJSONSchema.text.utf8).write(to: URL(filePath: "\(SourceTree.root)/\(path)"))
        }
        #expect(SourceTree.file(path)?.text == EditorJSONSchema.text, "\(path) is out of date: run make docs")
    }

    @Test func `the printed rules are the rules`() throws {
        try Self.compare(
            "docs/dev/decision-rules.md", from: "<!-- rules: written by make docs from PatroniHA -->",
            to: "<!-- end of rules -->", with: Self.rules)
    }

    @Test func `the example for setting up by hand is a valid configuration`() throws {
        let page = try #require(SourceTree.file("docs/install.md")).text
        let begin = try #require(page.firstRange(of: "```yaml\n")).upperBound
        let end = try #require(page[begin...].firstRange(of: "```")).lowerBound
        let loader = ConfigurationLoader(path: nil, environment: ["PATRONI_CONFIGURATION": String(page[begin..<end])])
        let loaded = try loader.load()
        let configuration = try AgentConfiguration(local: loaded.values)
        #expect(configuration.scope == "shop")
        #expect(configuration.bootstrap?.initdbOptions.isEmpty == false)
    }

    /// What stands between the two marks must be `text`; with `UPDATE_DOCS` it is made so.
    static func compare(_ path: String, from begin: String, to end: String, with text: String) throws {
        let document = try #require(SourceTree.file(path), "\(path) is missing").text
        let start = try #require(document.firstRange(of: begin), "\(path) has lost its mark").upperBound
        let stop = try #require(document.firstRange(of: end), "\(path) has lost its mark").lowerBound
        if getenv("UPDATE_DOCS") != nil {
            let updated = document[..<start] + "\n\n" + text + "\n" + document[stop...]
            try Data(updated.utf8).write(to: URL(filePath: "\(SourceTree.root)/\(path)"))
        } else {
            #expect(document[start..<stop].trimmed == text.trimmed, "\(path) is out of date: run make docs")
        }
    }

    /// The rule tables, without the spec IDs, which are of use only to developers.
    static var rules: String {
        Rules.tables.map { table in
            "## \(table.name)\n\n\(table.explanation)\n\n"
                + table.rules.map { "- **\($0.name)**: \($0.explanation)\n" }.joined()
        }.joined(separator: "\n").replacing(#/ \((?:HA|NEXT)-[^)]*\)/#, with: "")
    }

    static var settings: String {
        var sections: [(name: String, settings: [Setting])] = []
        // A setting that is allowed in both configurations is listed once, with the local settings.
        for setting in Schema.localSettings + Schema.dynamicSettings.filter({ $0.allowedIn == .dynamic }) {
            let name = setting.allowedIn == .dynamic ? "Dynamic configuration" : section(of: setting)
            if let index = sections.firstIndex(where: { $0.name == name }) {
                sections[index].settings.append(setting)
            } else {
                sections.append((name, [setting]))
            }
        }
        return sections.map { section in
            "## \(section.name)\n\n\(tableHeader)" + section.settings.map(row).joined()
        }.joined(separator: "\n")
    }

    private static let tableHeader =
        "| Setting | Type | Default | Takes effect | Environment variable | Description |\n|---|---|---|---|---|---|\n"

    private static func section(of setting: Setting) -> String {
        setting.pathComponents.count > 1 ? setting.pathComponents[0] : "General settings"
    }

    private static func row(_ setting: Setting) -> String {
        let fallback = setting.isRequired ? "required" : setting.defaultValue.map { "`\($0.text())`" } ?? ""
        let variable = setting.environmentVariables.first.map { "`PATRONI_\($0)`" } ?? ""
        let cells = [
            "`\(setting.path)`", words(for: setting.valueType), fallback, words(for: setting.changeAppliedAt), variable,
            setting.help,
        ]
        return "| " + cells.map { $0.replacing("|", with: "\\|") }.joined(separator: " | ") + " |\n"
    }

    private static func words(for kind: Setting.SettingValueType) -> String {
        switch kind {
        case .text: "string"
        case .boolean: "boolean"
        case .integer(let range, let unit):
            "integer\(unit.map { " (\(unitNames[$0] ?? $0))" } ?? "")\(words(for: range))"
        case .choice(let choices): choices.joined(separator: ", ")
        case .address(let port): port.map { "host:port (default port \($0))" } ?? "host:port"
        case .hostListWithPort(let port): "host[,host...]:port (default port \(port))"
        case .list: "list"
        case .lines: "list of strings"
        case .mapping: "mapping"
        case .listOfMappings: "list of mappings"
        case .commandLineOptions: "list or mapping"
        case .textOrList: "string or list"
        case .anything: "any"
        }
    }

    private static let unitNames = ["s": "seconds", "B": "bytes"]

    private static func words(for range: ClosedRange<Int64>) -> String {
        if range.upperBound < Int64(Int32.max) { return ", \(range.lowerBound) to \(range.upperBound)" }
        return range.lowerBound == .min ? "" : ", minimum \(range.lowerBound)"
    }

    private static func words(for effect: Setting.ChangeAppliedAt) -> String {
        switch effect {
        case .reload: "reload"
        case .agentRestart: "agent restart"
        case .bootstrap: "bootstrap"
        case .nextCycle: "next cycle"
        case .postgresRestart: "PostgreSQL restart"
        }
    }
}
