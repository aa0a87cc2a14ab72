// `patroni unregister`: protects the data directory of an existing member from Debian's PostgreSQL packages.

import ArgumentParser
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import SystemPackage

struct UnregisterCommand: NodeCommand {
    static let configuration = CommandConfiguration(
        commandName: "patroni unregister",
        abstract: "Unregister this member's data directory from Debian's cluster list (pg_lsclusters).",
        discussion: """
            Debian deletes the data directory of a registered cluster when its postgresql-N package is purged. To \
            prevent that, this command renames the cluster's postgresql.conf in /etc/postgresql. PostgreSQL keeps \
            running. "patroni init", "patroni join" and package upgrades unregister the data directory automatically.
            """)

    func execute() async throws(NodeError) {
        try await Host.withExclusiveAccess { host throws(NodeError) in try await Self.run(on: host) }
    }

    static func run(on host: Host) async throws(NodeError) {
        // Do nothing on a node without a configuration file. Such a node is either a witness, which has no database, or
        // is still being set up. The setup unregisters the Debian cluster itself.
        if try NodeRecord.read(host.layout) != nil, !FileReading.exists(host.layout.configurationFile) { return }
        let loader = ConfigurationLoader(path: host.layout.configurationDirectory.string, environment: [:])
        let postgres = try NodeError.catching {
            try LayeredConfiguration(loader: loader, loaded: try loader.load(), at: .current).local.postgres
        }
        let registry = DebianClusterRegistry(host: host)
        for cluster in await registry.clusters(owning: postgres.dataDirectory)
        where FileReading.areSameFile(cluster.configurationDirectory, postgres.configDirectory) {
            throw NodeError(
                """
                cannot unregister the Debian cluster \(cluster.version)/\(cluster.name): this member still uses that \
                cluster's configuration directory
                HINT: Copy "\(cluster.configurationDirectory)" to a location outside /etc/postgresql, set \
                postgresql.config_dir to the copy, and restart patroni.service.
                """)
        }
        let clusters = try await registry.unregister(postgres.dataDirectory)
        let isPackageUpgrade = EnvironmentVariables.value("DPKG_MAINTSCRIPT_NAME") != nil
        if clusters.isEmpty, !isPackageUpgrade {
            host.printLine("\"\(postgres.dataDirectory)\" is not registered as a Debian cluster.")
        }
        let configured = Parameters(postgres.parameters)
        let missing = clusters.flatMap(\.customParameters).filter { configured[$0] == nil }
        guard !missing.isEmpty else { return }
        host.printLine(
            "WARNING: these parameters from Debian's configuration are missing from the cluster's configuration: "
                + "\(missing.joined(separator: ", "))\nHINT: Add them with \"patronictl edit-config -p NAME=VALUE\".")
    }
}
