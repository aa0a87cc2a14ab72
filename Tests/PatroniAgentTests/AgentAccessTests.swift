// Preflight finds a pg_hba that locks the agent out before PostgreSQL has loaded it.

import PatroniConfiguration
import PatroniSupport
import Testing

@testable import PatroniAgent

@Suite("The agent's access to PostgreSQL") struct AgentAccessTests {
    private func preflight(_ rules: [String], _ more: JSONObject = [:], isLocal: Bool = true) throws -> Preflight {
        let hba: JSON = ["pg_hba": .array(rules.map(JSON.string))]
        var tree: JSONObject = [
            "scope": "shop", "name": "pg1", "embedded": ["path": "/nonexistent/store"],
            "restapi": ["listen": "127.0.0.1:1"],
            "postgresql": [
                "listen": "0.0.0.0:5432", "data_dir": "/nonexistent/data",
                "authentication": ["superuser": ["username": "admin"], "replication": ["username": "replicator"]],
            ],
        ]
        tree.apply(patch: isLocal ? ["postgresql": hba] : ["bootstrap": ["dcs": ["postgresql": hba]]])
        tree.apply(patch: ["postgresql": .object(more)])
        let loader = ConfigurationLoader(path: nil, environment: ["PATRONI_CONFIGURATION": tree.text()])
        return Preflight(
            configuration: try LayeredConfiguration(loader: loader, loaded: try loader.load(), at: .current),
            dcsTimeout: .seconds(1))
    }

    static let cases: [([String], AgentHBACheck.Verdict)] = [
        (["host all all all md5"], .allowed), (["host postgres app,admin 127.0.0.0 255.0.0.0 md5 # agent"], .allowed),
        (["hostnossl all admin all reject", "host all all samehost md5"], .allowed),
        (["local all all peer", "host all all 10.0.0.0/24 md5", "host replication all all md5"], .denied),
        (["host all admin all reject", "host all all all md5"], .denied), (["host shop all all md5"], .denied),
        (["host all all ::1/128 md5"], .denied), (["host all +admins all md5"], .unknown),
        (["host all app, admin all md5"], .unknown), (["host all \"admin\" all md5"], .unknown),
        (["host all all localhost md5"], .unknown), (["include more.conf"], .unknown),
    ]

    @Test(arguments: cases) func `the first matching rule decides`(_ rules: [String], _ verdict: AgentHBACheck.Verdict)
        async throws
    {
        #expect(await AgentHBACheck(try preflight(rules).postgresSettings)?.verdict == verdict)
    }

    @Test func `the socket and TLS settings select the rules`() async throws {
        func verdict(_ rule: String, _ more: JSONObject, as user: String = "admin") async throws -> AgentHBACheck
            .Verdict?
        {
            await AgentHBACheck(try preflight([rule], more).postgresSettings, systemUser: user)?.verdict
        }
        #expect(try await verdict("local all all peer", ["use_unix_socket": true]) == .allowed)
        #expect(try await verdict("local all all peer", ["use_unix_socket": true], as: "postgres") == .denied)
        #expect(try await verdict("host all all all md5", ["use_unix_socket": true]) == .denied)
        #expect(try await verdict("hostssl all all all md5", ["parameters": ["ssl": "off"]]) == .denied)
    }

    @Test(arguments: [true, false]) func `the advice names the place that takes effect`(isLocal: Bool) async throws {
        let narrowed = "host all all 10.0.0.0/24 md5"
        let finding = try #require(await preflight([narrowed], isLocal: isLocal).connectionFinding(isRunning: false))
        let remedy = try #require(finding.remedy)
        #expect(finding.verdict == .failure && remedy.contains("edit-config") != isLocal)
        let rule = String(remedy.split(separator: "\"")[1])
        #expect(try await preflight([rule, narrowed], isLocal: isLocal).connectionFinding(isRunning: false) == nil)
    }
}
