// A first configuration file. From a real server: `TakingOver` among the integration tests.
// Facts: CFG-306, CFG-307, CFG-308, CFG-309.

import PatroniConfiguration
import PatroniSupport
import SystemPackage
import Testing

@testable import PatroniAgent
@testable import PatroniPostgres

@Suite struct DraftTests {
    private func draft(_ environment: JSONObject = [:]) -> String {
        var draft = ConfigurationDraft(host: "db1", address: "10.0.0.1")
        draft.applyEnvironmentSettings(environment)
        return draft.text
    }

    private func tree(_ text: String) throws -> JSONObject {
        try #require(try YAML.parse(Array(text.utf8), source: "draft").object)
    }

    @Test func `it is a configuration as soon as the gaps are filled`() throws {
        let text = draft()
        #expect(text.contains(ConfigurationDraft.placeholder))
        let filled = text.replacing("#FIXME", with: "x")
        _ = try AgentConfiguration(local: try tree(filled))
    }

    static let scopes: [(String, String?)] = [("15/main", "15-main"), ("demo", "demo"), ("", nil), ("/", nil)]

    @Test(arguments: scopes)
    func `a running server's cluster_name becomes a scope without slashes`(name: String, scope: String?) {
        #expect(ConfigurationDraft.scope(fromClusterName: name) == scope)
    }

    @Test func `what the environment says is no gap`() throws {
        let tree = try tree(draft(["scope": "demo", "embedded": ["path": "/x"], "name": "other"]))
        #expect(tree["scope"] == "demo")
        #expect(tree["name"] == "other")
        #expect(tree["etcd3"] == nil)
    }

    @Test(arguments: [
        (9, ["wal_keep_segments", "md5"], ["wal_keep_size", "rewinder", "scram"]),
        (12, ["wal_keep_segments", "scram-sha-256", "rewinder"], ["wal_keep_size", "md5"]),
        (15, ["wal_keep_size", "scram-sha-256", "rewinder"], ["wal_keep_segments", "md5"]),
    ])
    func `it fits the version of PostgreSQL`(version: Int, present: [String], absent: [String]) {
        let text = ConfigurationDraft(host: "db1", address: "10.0.0.1", version: version).text
        for word in present { #expect(text.contains(word), "\(text)") }
        for word in absent { #expect(!text.contains(word), "\(text)") }
    }

    @Test func `whoever validates it finds nothing but the store that isn't named yet`() async throws {
        var draft = ConfigurationDraft(
            host: "db1", address: "10.0.0.1", binaries: BinDirectoryLocator.installedDirectory() ?? "")
        draft.applyEnvironmentSettings(["etcd3": ["url": "http://10.0.0.1:2379"]])
        let check = ConfigurationCheck(ignoresListenPorts: true, portProbeTimeout: .milliseconds(1))
        #expect(await check.errors(in: try tree(draft.text)) == [])
    }

    @Test func `sections stand in the order in which they are read`() throws {
        let sections = draft().split(separator: "\n").filter { $0.first?.isLetter == true }.map {
            $0.prefix { $0 != ":" }
        }
        #expect(sections == ["scope", "name", "restapi", "etcd3", "bootstrap", "postgresql", "tags"])
    }
}
