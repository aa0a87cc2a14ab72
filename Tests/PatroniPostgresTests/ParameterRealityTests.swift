// What we hold true of every setting, beside what the server under test says itself (`make versions`: each major version).

import PatroniConfiguration
import TestSupport
import Testing

@testable import PatroniPostgres

@Suite("Parameters and reality", .fewAtATime) struct ParameterRealityTests {
    /// A setting that only Debian's builds have.
    private static let ofSomeBuilds: Set<String> = ["extension_destdir"]

    @Test func `the rules are those of this server`() async throws {
        try await withServer { server in
            _ = try await server.start()
            let rows = try await ServerInspector(server.settings, .heartbeat).query(
                """
                SELECT lower(name) AS name, vartype, unit, min_val, max_val, array_to_string(enumvals, ',') AS words,
                 current_setting('server_version_num') AS version
                 FROM pg_settings WHERE context <> 'internal' AND name !~ '\\.' ORDER BY name
                """, by: soon())
            let version = Int(try #require(rows.first?.int("version")))
            let known = [
                ParameterRule.settingsAtoD, ParameterRule.settingsEtoL, ParameterRule.settingsMtoZ,
                ParameterRule.recoverySettings,
            ].joined().filter { $0.applies(to: version) }
            let rules = Dictionary(grouping: known) { $0.name.lowercased() }
            for (name, rules) in rules { #expect(rules.count == 1, "\(name) has two rules for \(version)") }

            let names = Set(rows.compactMap { $0["name"] })
            let retired = Set(rules.keys).subtracting(names).subtracting(Self.ofSomeBuilds)
            #expect(retired.sorted() == [], "\(version) does not know these any more")
            // Minor versions bring new ones: then the server's programs are asked.
            let told = await OfflineSettingsReader.supportedSettings(server.programs, by: soon())
            let dropped = names.subtracting(rules.keys).subtracting(told).subtracting(Self.ofSomeBuilds)
            #expect(dropped.sorted() == [], "\(version) knows these, and they would be left out")
            for row in rows {
                guard let rule = rules[row["name"] ?? ""]?.first else { continue }
                #expect(Self.agrees(rule, row), "\(rule) but \(row["vartype"] ?? "") \(row["min_val"] ?? "")")
            }
        }
    }

    private static func agrees(_ rule: ParameterRule, _ row: SQLRow) -> Bool {
        let words = (row["words"] ?? "").split(separator: ",").map { $0.lowercased() }
        switch rule.kind {
        case .bool: return row["vartype"] == "bool"
        case .integer(let low, let high, let unit):
            return row["vartype"] == "integer" && row["unit"] == unit && row.int("min_val") == low
                && row.int("max_val") == high
        case .real(let low, let high, let unit):
            // The server prints six digits.
            let limits = [row["min_val"], row["max_val"]].map { $0.flatMap(Double.init) ?? .infinity }
            return row["vartype"] == "real" && row["unit"] == unit && limits[0] == low
                && (limits[1] == high || limits[1] > 1e300 && high > 1e300)
        // A build may lack some: lz4, for instance.
        case .enumeration(let known):
            return row["vartype"] == "enum" ? Set(words).isSubset(of: known) : rule.name == "recovery_target"
        case .boolOrKeyword(let known):
            return row["vartype"] == "enum" && Set(words).isSubset(of: known + ["on", "off"])
        case .text: return row["vartype"] == "string"
        }
    }
}
