// Settings by role, and the validation of `site` and `name`.
// Facts: NEXT-002, NEXT-055, NEXT-056, NEXT-057, NEXT-060, CFG-012, CFG-100, CFG-102, CFG-104.

import PatroniSupport
import Testing

@testable import PatroniConfiguration

@Suite struct RoleOverridesTests {
    private func configuration(_ patch: JSONObject, dynamic: JSONObject = [:]) throws -> AgentConfiguration {
        var local: JSONObject = [
            "scope": "shop", "name": "pg1", "restapi": ["listen": "127.0.0.1:8008"], "embedded": ["path": "/dcs"],
            "postgresql": ["listen": "127.0.0.1:5432", "data_dir": "/data"],
        ]
        local.apply(patch: patch)
        return try AgentConfiguration(local: local, dynamic: dynamic)
    }

    @Test func `a role overrides the base settings, and a local section replaces the dynamic one`() throws {
        let settings = try configuration(
            [
                "postgresql": [
                    "parameters": ["work_mem": "1MB"], "pg_hba": ["base"], "parameters_primary": ["jit": "off"],
                ]
            ],
            dynamic: [
                "postgresql": [
                    "parameters_replica": ["Work_Mem": "2MB", "max_connections": 30], "pg_hba_replica": ["replica"],
                    "parameters_primary": ["work_mem": "3MB"],
                ]
            ]
        ).postgres
        #expect(settings.applyingOverrides(for: .replica).parameters == ["work_mem": "2MB"])
        #expect(settings.applyingOverrides(for: .replica).hbaLines == ["replica"])
        #expect(settings.applyingOverrides(for: .primary).parameters == ["work_mem": "1MB", "jit": "off"])
        #expect(settings.applyingOverrides(for: .primary).hbaLines == ["base"])
        #expect(settings.applyingOverrides(for: .standbyLeader) == settings)
    }

    /// NEXT-059.
    @Test func `pg_hosts has a variant for each role`() throws {
        let settings = try configuration(
            ["postgresql": ["pg_hosts": ["base"]]], dynamic: ["postgresql": ["pg_hosts_replica": ["replica"]]]
        ).postgres
        #expect(settings.applyingOverrides(for: .primary).hostsLines == ["base"])
        #expect(settings.applyingOverrides(for: .replica).hostsLines == ["replica"])
    }

    @Test func `rules that would survive a role change are reported`() {
        let dynamic: JSONObject = ["postgresql": ["pg_hba_primary": ["rule"]]]
        #expect(
            RoleOverrides.missingListWarnings(local: [:], dynamic: dynamic).first?.contains("pg_hba_replica") == true)
        #expect(RoleOverrides.missingListWarnings(local: ["postgresql": ["pg_hba": ["rule"]]], dynamic: dynamic) == [])
    }

    @Test(
        arguments: [
            ["site": ""], ["name": "__patroni_strict_sync_replica_placeholder__"],
            ["postgresql": ["pg_hba_replica": "text"]],
        ] as [JSONObject])
    func `invalid values are refused`(patch: JSONObject) {
        #expect(throws: ConfigurationError.self) { try configuration(patch) }
    }
}
