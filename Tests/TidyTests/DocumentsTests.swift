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
            "docs/rules.md", from: "<!-- rules: written by make docs from PatroniHA -->",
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
        }.joined(separator: "\n").replacing(#/ \(HA-[^)]*\)/#, with: "")
    }

    static var settings: String {
        var sections: [(name: String, settings: [Setting])] = []
        // What may stand in both is told once, with the file's settings.
        for setting in Schema.localSettings + Schema.dynamicSettings.filter({ $0.allowedIn == .dynamic }) {
            let name = setting.allowedIn == .dynamic ? "Shared by the cluster" : section(of: setting)
            if let index = sections.firstIndex(where: { $0.name == name }) {
                sections[index].settings.append(setting)
            } else {
                sections.append((name, [setting]))
            }
        }
        return sections.map { section in
            "## \(section.name)\n\n| setting | value | default | change | variable | |\n|---|---|---|---|---|---|\n"
                + section.settings.map(row).joined()
        }.joined(separator: "\n")
    }

    private static func section(of setting: Setting) -> String {
        setting.pathComponents.count > 1 ? setting.pathComponents[0] : "The member"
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
        case .text: "text"
        case .boolean: "on or off"
        case .integer(let range, let unit):
            "number" + (range.lowerBound == .min ? "" : " from \(range.lowerBound)")
                + (range.upperBound >= Int64(Int32.max) ? "" : " to \(range.upperBound)")
                + (unit.map { ", \($0)" } ?? "")
        case .choice(let choices): choices.joined(separator: ", ")
        case .address(let port): port.map { "host:port, port \($0)" } ?? "host:port"
        case .hostListWithPort(let port): "addresses:port, port \(port)"
        case .list: "list"
        case .lines: "list of lines"
        case .mapping: "names with values"
        case .listOfMappings: "list of names with values"
        case .commandLineOptions: "options"
        case .textOrList: "text or list"
        case .anything: "any"
        }
    }

    private static func words(for effect: Setting.ChangeAppliedAt) -> String {
        switch effect {
        case .reload: "reload"
        case .agentRestart: "restart"
        case .bootstrap: "bootstrap"
        case .nextCycle: "next turn"
        case .postgresRestart: "pending restart"
        }
    }
}
