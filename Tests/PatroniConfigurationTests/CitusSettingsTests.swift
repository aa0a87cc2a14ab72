// Which group of a Citus cluster a member belongs to, and what follows from that.
// Facts: CFG-024, CFG-025, CFG-187, CFG-188.

import PatroniClusterModel
import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite struct CitusSettingsTests {
    private func agent(_ patch: String) throws -> AgentConfiguration {
        try AgentConfiguration(local: try tree(minimal).patched(with: try tree(patch)))
    }

    @Test func `a group has a path of its own`() throws {
        let agent = try agent("citus: {group: 2, database: shop}")
        #expect(agent.citus == CitusSettings(group: 2, database: "shop"))
        #expect(agent.clusterID == ClusterID(namespace: "service", scope: "orders", citusGroup: 2))
        #expect(agent.citus?.isCoordinator == false)
    }

    @Test(arguments: ["citus: {database: shop}", "citus: {}", "citus: null", "citus: {group: null, database: shop}"])
    func `without a number there is no group`(patch: String) throws {
        let agent = try agent(patch)
        #expect(agent.citus == nil && agent.clusterID.citusGroup == nil)
    }

    @Test func `a database without a group is named`() throws {
        let lines = IgnoredSettings.warnings(inLocal: ["citus": ["database": "shop"]], dynamic: [:])
        #expect(lines == ["Citus support is disabled: setting \"citus.database\" is set, but \"citus.group\" is not"])
        #expect(IgnoredSettings.warnings(inLocal: ["citus": ["database": "shop", "group": 0]], dynamic: [:]).isEmpty)
    }

    @Test(
        arguments: [
            ("{}", "quorum"), ("bootstrap: {dcs: {ttl: 40}}", "quorum"),
            ("bootstrap: {dcs: {synchronous_mode: false}}", false), ("bootstrap: {dcs: {synchronous_mode: on}}", true),
        ] as [(String, JSON)])
    func `a new group waits for a standby unless somebody says otherwise`(patch: String, mode: JSON) throws {
        let local = try tree(minimal).patched(with: try tree("citus: {group: 0, database: c}"))
            .patched(with: try tree(patch))
        #expect(try AgentConfiguration(local: local).bootstrap?.initialDynamicConfiguration["synchronous_mode"] == mode)
    }
}
