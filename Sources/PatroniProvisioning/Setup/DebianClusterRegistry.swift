// Takes a member's data directory out of the control of Debian's PostgreSQL packages.

import PatroniPlatform
import PatroniPostgres
import SystemPackage

struct DebianClusterRegistry: Sendable {
    let host: Host

    private var etc: FilePath { host.layout.root.appending("etc") }

    /// Unregisters `dataDirectory`, so that Debian's tools cannot start, upgrade or drop it. Returns the clusters that
    /// were registered.
    @discardableResult
    func unregister(_ dataDirectory: FilePath) async throws(NodeError) -> [DebianCluster] {
        let clusters = await clusters(owning: dataDirectory)
        if clusters.isEmpty { return [] }
        // Reinstalling the package would otherwise create a cluster "main" on the existing data directory.
        try writeEtcFile(
            "postgresql-common/createcluster.d/patroni.conf", text: "create_main_cluster = false\n", commentMarker: "#")
        // Keep apt from automatically removing the PostgreSQL server packages, which it does for versions that have no
        // registered cluster.
        try writeEtcFile(
            "apt/apt.conf.d/02autoremove-patroni", text: "APT::NeverAutoRemove { \"^postgresql-[0-9]+\"; };\n",
            commentMarker: "//")
        for cluster in clusters {
            let file = cluster.configurationFile
            try await Self.renameWithAdoptedSuffix(file, host.tools)
            host.printLine(
                """
                unregistered the Debian cluster \(cluster.version)/\(cluster.name): renamed "\(file)" with the \
                suffix \(Self.adoptedFileSuffix)
                """)
        }
        return clusters
    }

    func clusters(owning dataDirectory: FilePath) async -> [DebianCluster] {
        await DebianCluster.clusters(containing: dataDirectory, root: etc.appending("postgresql"))
    }

    static let adoptedFileSuffix = ".adopted"

    /// Renames a configuration file that is no longer used, without overwriting an earlier one.
    static func renameWithAdoptedSuffix(_ file: FilePath, _ tools: ToolRunner) async throws(NodeError) {
        try await tools.run(["mv", "--backup=numbered", "-T", "--", file.string, file.string + adoptedFileSuffix])
        try NodeError.catching { try DurableFile.syncDirectory(file.parent) }
    }

    private func writeEtcFile(_ name: String, text: String, commentMarker: String) throws(NodeError) {
        let path = etc.appending(name)
        try NodeError.catching { try FileTree.create(path.removingLastComponent(), mode: 0o755) }
        try OwnedFile.write(path, "\(commentMarker) patroni manages PostgreSQL on this node.\n" + text, for: .all)
    }
}
