// The role of a cluster whose local configuration and data directory disagree.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage
import Testing

@Suite(.inVirtualTime) struct CopiedDataTests {
    enum Role { case primary, standby, conflict }

    private static let started = #"postgres "--cluster_name=dr" "--port=5432""#
    private static let cases: [([String: String], Role)] = [
        (["backup_label": ""], .standby),
        (["backup_label": "", "patroni.dcs": #"{"owner": "dr/m"}"#], .standby),
        (["standby.signal": "", "postmaster.opts": "postgres"], .standby),
        (["postmaster.opts": started, "patroni.dcs": #"{"owner": "dr/other"}"#], .conflict),
        (["postmaster.opts": #"postgres "--cluster_name=shop""#], .conflict),
        (["postmaster.opts": started, "standby.signal": ""], .primary),
        (["postmaster.opts": "postgres", "standby.signal": "", "patroni.dcs": #"{"owner": "dr/m"}"#], .primary),
    ]

    @Test(arguments: cases)
    func `only the member's own copy of the dynamic configuration overrides standby_cluster`(
        files: [String: String], expected: Role
    ) async throws {
        let rig = try await Rig()
        let directory = FilePath(rig.data("m"))
        try FileTree.create(directory)
        for (name, text) in files.merging(["patroni.dynamic.json": #"{"ttl": 40}"#], uniquingKeysWith: { $1 }) {
            let file = try FileDescriptor.open(
                directory.appending(name), .writeOnly, options: .create, permissions: .ownerReadWrite)
            _ = try file.closeAfter { try file.writeAll(text.utf8) }
        }
        let text = """
            {"scope": "dr", "name": "m", "embedded": {"path": "\(directory).db"},
             "bootstrap": {"dcs": {"standby_cluster": {"host": "source"}}},
             "restapi": {"listen": "127.0.0.1:1", "connect_address": "127.0.0.1:1"},
             "postgresql": {"listen": "127.0.0.1:1", "connect_address": "127.0.0.1:1", "data_dir": "\(directory)",
                            "authentication": {"superuser": {"username": "a"}, "replication": {"username": "b"}}}}
            """
        let loader = ConfigurationLoader(path: nil, environment: ["PATRONI_CONFIGURATION": text])
        let configuration = try LayeredConfiguration(loader: loader, loaded: loader.load(), at: .current)
        #expect(configuration.cluster.isStandbyCluster == (expected == .standby))
        #expect((configuration.clusterRoleConflict != nil) == (expected == .conflict))
        withExtendedLifetime(rig) {}
    }
}
