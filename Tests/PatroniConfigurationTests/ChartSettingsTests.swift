// The Helm chart's changes to the dynamic configuration, and their reversal.

import PatroniConfiguration
import PatroniSupport
import Testing

@Suite struct ChartSettingsTests {
    private static let defaults: JSON = ["synchronous_mode": "quorum", "postgresql": ["use_pg_rewind": true]]

    private func applying(_ values: JSONObject, to stored: JSONObject) throws -> JSONObject {
        var file = values
        file[ChartSettings.key] = ["defaults": Self.defaults, "members": ["shop-0"]]
        return try #require(ChartSettings(file: file)).applied(to: stored)
    }

    private func installed() throws -> JSONObject { try applying([:], to: try #require(Self.defaults.object)) }

    @Test(
        arguments: [
            ["postgresql": ["parameters": ["auto_explain.log_min_duration": "1s"]]], ["synchronous_mode": false],
            ["postgresql": ["use_pg_rewind": .null]], ["slots": ["a": [:]]], ["slots": ["a": true]],
            ["postgresql": [:]],
        ] as [JSONObject])
    func `a revert undoes a change`(values: JSONObject) throws {
        let changed = try applying(values, to: try installed())
        #expect(try applying(values, to: changed) == changed)
        #expect(try applying([:], to: changed) == installed())
    }

    @Test func `a setting from the installation returns to its default`() throws {
        let fromEarlierChart: JSONObject = [
            "synchronous_mode": false, "postgresql": ["use_pg_rewind": true], "ttl": 40,
        ]
        let adopted = try applying(["synchronous_mode": false, "ttl": 40], to: fromEarlierChart)
        #expect(try applying([:], to: adopted) == installed())
    }

    @Test(arguments: [40, 50] as [JSON]) func `an operator's value returns`(chartValue: JSON) throws {
        let edited = try installed().patched(with: ["ttl": 40, "loop_wait": 5])
        let changed = try applying(["ttl": 60], to: try applying(["ttl": chartValue], to: edited))
        #expect(changed["ttl"] == 60 && changed["loop_wait"] == 5)
        #expect(try applying([:], to: changed) == edited)
    }

    @Test func `an operator's later change outlasts the removal`() throws {
        let edited = try applying(["ttl": 60], to: try installed()).patched(with: ["ttl": 40])
        #expect(try applying([:], to: edited)["ttl"] == 40)
        #expect(try applying([:], to: try applying(["ttl": 60], to: edited))["ttl"] == 40)
    }

    @Test func `a copy of the configuration is not the chart's file`() throws {
        #expect(try ChartSettings(file: installed()) == nil)
        #expect(try DynamicSettings.preservingRecords(in: [:], replacing: installed())[ChartSettings.key] != nil)
    }
}
