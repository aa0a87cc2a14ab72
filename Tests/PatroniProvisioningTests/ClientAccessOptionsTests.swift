// The options of `init` and `join` that restrict the networks, and the files that the pooler's setup installs.

import ArgumentParser
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniProvisioning

@Suite struct ClientAccessOptionsTests {
    private func restricted(to networks: String...) throws -> JSONObject {
        var settings: JSONObject = [
            "postgresql": [
                "pg_hba": [
                    "hostnossl all postgres all reject", "local all all peer", "hostssl replication replicator all md5",
                ]
            ]
        ]
        let options = try AllowedNetworks.parse(networks.flatMap { ["--allow-network", $0] })
        _ = try options.apply(to: &settings, nodeAddress: "10.0.0.1")
        return settings
    }

    @Test func `only the rules that admit clients are restricted`() throws {
        let admitted = ["samehost", "10.0.0.0/24", "fd00::/64"].map { "hostssl replication replicator \($0) md5" }
        let rules = try restricted(to: "10.0.0.0/24", "fd00::/64")["postgresql"]?["pg_hba"]
        #expect(rules.stringArray == ["hostnossl all postgres all reject", "local all all peer"] + admitted)
    }

    @Test(arguments: ["10.0.1.0/24", "10.0.0.0/33", "all", "10.0.0.0/24 trust", ""])
    func `an unusable network is refused`(network: String) {
        #expect(throws: NodeError.self) { try restricted(to: network) }
    }

    @Test func `a node outside the networks cannot join`() throws {
        let settings = try restricted(to: "10.0.0.0/24")
        try AllowedNetworks.requireReplication(from: "10.0.0.2", under: settings)
        try AllowedNetworks.requireReplication(from: "10.0.1.2", under: try restricted())
        #expect(throws: NodeError.self) { try AllowedNetworks.requireReplication(from: "10.0.1.2", under: settings) }
    }

    @Test func `the examples are the files that the setup installs`() throws {
        let directory = FilePath(#filePath).parent.parent.parent.appending("examples/pgbouncer")
        #expect(try FileReading.text(directory.appending("pgbouncer.ini")) == PoolerTemplates.pgBouncer)
        #expect(
            try FileReading.text(directory.appending("pgbouncer.conf"))
                == PoolerTemplates.dropIn(agentUnit: Services.agent))
    }
}
