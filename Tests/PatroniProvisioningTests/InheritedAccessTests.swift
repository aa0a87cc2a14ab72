// A cluster that starts with existing data admits no host that the source has rejected.

import PatroniPostgres
import PatroniSupport
import Testing

@testable import PatroniProvisioning

@Suite struct InheritedAccessTests {
    private func rules(inheriting source: String, own: String = "host all all all scram-sha-256") -> [String] {
        var settings: JSONObject = ["postgresql": ["pg_hba": [.string(own)]]]
        let isChanged = AllowedNetworks.inherit(
            from: source.split(separator: "\n").compactMap { HBARule($0) }, superuser: "patroni", in: &settings)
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

    @Test(arguments: [
        ("host all all 10.0.0.0 255.255.0.0 md5", "10.0.0.0/16"),
        ("host a, b \"c d\" app.example md5 # all", "app.example"),
    ])
    func `every form of an address is inherited`(source: String, address: String) {
        #expect(rules(inheriting: source).last == "host all all \(address) scram-sha-256")
    }

    @Test(arguments: [
        (
            "all",
            ["host all all 10.0.0.0/24", "hostssl replication rep 10.0.0.0/24", "hostssl replication rep 10.9.0.0/24"]
        ),
        ("10.1.0.0/16", ["host all all 10.1.0.0/16", "hostssl replication rep 10.1.0.0/16"]),
    ])
    func `a standby cluster admits the operator's networks, or else those of its source`(
        own: String, expected: [String]
    ) {
        let rules = ["host all all \(own) scram-sha-256", "hostssl replication replicator \(own) scram-sha-256"]
        var settings: JSONObject = ["postgresql": ["pg_hba": JSON(strings: rules)]]
        let source = ["host all all 10.0.0.0/24 md5", "host replication rep 10.9.0.0/24 md5"].compactMap { HBARule($0) }
        _ = StandbySource.adaptRules(
            in: &settings, to: source, superuser: "postgres", replication: "rep", systemUser: "postgres")
        let adapted = (settings["postgresql"]?["pg_hba"]).stringArray.filter { !$0.contains("samehost") }
        #expect(adapted == expected.map { $0 + " scram-sha-256" })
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
