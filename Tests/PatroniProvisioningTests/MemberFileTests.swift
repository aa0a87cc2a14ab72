// The file that `init` and `join` write: the agent takes it without a warning, and it says what was meant.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniProvisioning

@Suite("The member's file") struct MemberFileTests {
    private func first(
        data: String = "/srv/shop", scope: String = "shop", address: String = "10.0.0.1", store: JSONObject? = nil
    ) -> JSONObject {
        MemberConfigurationBuilder(layout: NodeLayout(), name: "pg1", address: address).firstMemberConfiguration(
            scope: scope, .init(dataDirectory: FilePath(data), binDirectory: "/usr/lib/postgresql/15/bin", port: 5432),
            .init(superuser: "0123", replication: "1e10", restAPI: "00"), dcs: store, locale: "C.UTF-8")
    }

    private func joining(_ theirs: JSONObject) -> JSONObject {
        var invitation = JoinBundle(scope: "shop", clientAddress: "10.0.0.2")
        invitation.peerConfiguration = theirs
        return MemberConfigurationBuilder(layout: NodeLayout(), name: "pg2", address: "10.0.0.2")
            .joiningMemberConfiguration(
                invitation, .init(dataDirectory: "/srv/two", binDirectory: "/opt/bin", port: 5433))
    }

    private func agent(_ tree: JSONObject) throws -> LayeredConfiguration {
        let loader = ConfigurationLoader(
            path: nil, environment: ["PATRONI_CONFIGURATION": LocalConfigurationFile.text(tree)])
        return try LayeredConfiguration(loader: loader, loaded: try loader.load(), at: .current)
    }

    @Test(arguments: ["10.0.0.1", "fd00::1"]) func `the agent has nothing against it`(_ address: String) throws {
        let keeper = try agent(first(address: address))
        #expect(keeper.warnings.isEmpty && keeper.unprotectedAPIWarning == nil, "\(keeper.warnings)")
        #expect(keeper.local.postgres.connectAddress == Endpoint(host: address, port: 5432))
    }

    @Test(arguments: ["/srv/it's: #1", "/srv/\"a\"\\b", "/srv/größe 🐘", "/srv/" + String(repeating: "a b ", count: 80)])
    func `texts stay texts`(_ data: String) throws {
        let tree = first(data: data, scope: "007")
        #expect(try YAML.parse(LocalConfigurationFile.text(tree)) == .object(tree))
    }

    @Test func `a comment of its own stands above each value`() {
        let lines = LocalConfigurationFile.text(first()).split(separator: "\n").map { $0.drop { $0 == " " } }
        for (above, line) in zip(lines, lines.dropFirst()) where line.contains(": ") && line.first?.isLetter == true {
            #expect(above.hasPrefix("# ") && !above.contains("issued the join token"), "\(line)")
        }
    }

    @Test func `a machine that joins shares logins and store, and nothing that belongs to one machine`() throws {
        var theirs = first(store: ["consul": ["host": "127.0.0.1:8500", "cacert": "/etc/consul/ca.pem"]])
        theirs.apply(patch: ["tags": ["nofailover": true], "postgresql": ["parameters": ["ssl_ca_file": "/a"]]])
        let tree = joining(theirs)
        #expect(tree["postgresql"]?["authentication"] == theirs["postgresql"]?["authentication"])
        #expect(tree["consul"]?["cacert"] == "/etc/patroni/tls/consul-cacert.pem")
        #expect(tree["tags"] == .none && tree["postgresql"]?["parameters"]?["ssl_ca_file"] == .none)
        let local = try agent(tree).local
        #expect(local.bootstrap == nil, "it never begins a cluster of its own")
        #expect(local.name.text == "pg2" && local.postgres.dataDirectory == "/srv/two")
    }

    @Test func `an adopted server keeps its parameters, rules and certificate`() {
        let parameters: JSON = [
            "work_mem": "9MB", "wal_log_hints": "off", "ssl": "on", "ssl_cert_file": "/etc/ssl/own.pem",
            "external_pid_file": "/run/15-main.pid",
        ]
        var tree = first()
        ServerAdoption(generatedConfiguration: [
            "bootstrap": ["dcs": ["postgresql": ["parameters": parameters]]],
            "postgresql": ["pg_hba": ["local all all peer"]],
        ]).apply(to: &tree)
        #expect(tree["bootstrap"]?["dcs"]?["postgresql"]?["parameters"] == ["work_mem": "9MB", "wal_log_hints": "on"])
        #expect(tree["postgresql"]?["parameters"]?["ssl_cert_file"] == "/etc/ssl/own.pem")
        #expect(tree["postgresql"]?["pg_hba"]?.array?.last == "local all all peer")
        #expect(
            joining(tree)["postgresql"]?["parameters"]?["ssl_cert_file"]
                == .string(NodeLayout().memberCertificateAndKeyFile.string))
    }
}
