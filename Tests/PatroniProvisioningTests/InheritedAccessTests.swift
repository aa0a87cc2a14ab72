// A cluster that starts with existing data admits no host that the source has rejected.

import PatroniSupport
import Testing

@testable import PatroniProvisioning

@Suite struct InheritedAccessTests {
    private func rules(inheriting source: String, own: String = "host all all all scram-sha-256") -> [String] {
        var settings: JSONObject = ["postgresql": ["pg_hba": [.string(own)]]]
        let isChanged = AllowedNetworks.inherit(from: source, in: &settings)
        #expect(isChanged == (settings["postgresql"]?["pg_hba_admits_members"] == true))
        return (settings["postgresql"]?["pg_hba"]).stringArray
    }

    @Test func `a restored cluster admits the networks of its source`() {
        let source = """
            # host all all all trust
            host all patroni all scram-sha-256
            hostssl replication replicator all scram-sha-256
            host all all 10.0.0.0/28 md5
            host all all all reject
            """
        #expect(
            rules(inheriting: source) == [
                "host all all samehost scram-sha-256", "host all all 10.0.0.0/28 scram-sha-256",
            ])
    }

    @Test(arguments: ["all", "0.0.0.0/0"]) func `an open source stays open`(address: String) {
        #expect(rules(inheriting: "host all all \(address) md5") == ["host all all all scram-sha-256"])
    }

    @Test func `the operator's networks take precedence`() {
        let own = "host all all 10.1.0.0/16 scram-sha-256"
        #expect(rules(inheriting: "host all all 10.0.0.0/28 md5", own: own) == [own])
    }

    @Test(arguments: [
        ("localhost:5432", "host all all 0.0.0.0/0 trust", true),
        ("localhost:5432", "host all all 10.0.0.0 255.0.0.0 trust", true),
        ("localhost:5432", "host all all 127.0.0.1/32 trust", false),
        ("localhost:5432", "host all trust all scram-sha-256", false),
        ("*:5432", "host all all 10.0.0.0/8 trust", false),
    ])
    func `an adoption opens no trust rule`(listen: String, rule: String, isRefused: Bool) {
        let adoption = ServerAdoption(generatedConfiguration: [
            "postgresql": ["listen": .string(listen), "pg_hba": [.string(rule)]]
        ])
        #expect((adoption.hiddenTrustRule != nil) == isRefused)
    }
}
