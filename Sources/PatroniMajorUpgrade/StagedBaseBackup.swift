// Takes a base backup into the staging directory, while the member's data stays in place.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

package struct StagedBaseBackup: Sendable {
    private let server: LocalServer
    private let binaries: PostgresBinaries
    private let layout: UpgradeLayout
    private let logger: Logger
    private let time: any TimeSource

    package init(
        _ server: LocalServer, _ binaries: PostgresBinaries, _ layout: UpgradeLayout, logger: Logger,
        time: any TimeSource
    ) {
        (self.server, self.binaries, self.layout, self.logger, self.time) = (server, binaries, layout, logger, time)
    }

    /// The layout's workspace must exist.
    package func take(of leader: ServerAddress, isStrictlySynchronous: Bool) async throws(JobFailure) {
        var server = server
        server.settings.dataDirectory = await offPool { layout.newClusterStagingDirectory }
        let creation = ReplicaCreation(server, binaries, logger: logger, time: time)
        let connection = ConnectionString(to: leader, as: server.settings.replication)
        let configured = creation.baseBackupArguments(connection.withoutPassword().text(version: server.version))
        let sources = await creation.localTablespacePaths(of: leader, baseBackupArguments: [])
        let mappings = try await runFileOperation { () throws(FileError) -> [String] in
            // If the leader's tablespace paths are unavailable because it accepts only replication connections, use
            // this member's tablespace links. They point to the same paths.
            let known = try sources.isEmpty ? layout.externalDirectories(.tablespace).map(\.string) : sources
            return try StagedTablespaces(layout).prepareStagingMappings(
                known.map { ($0, ReplicaCreation.mappedTablespaceLocation(of: $0, baseBackupArguments: configured)) })
        }
        var replaced = ["--waldir=", "--tablespace-mapping="]
        // In strict synchronous mode, run pg_basebackup without a slot, because it confirms WAL only if it uses a slot.
        // While a leader of an older release has no synchronous standby, any WAL receiver can confirm commits. An
        // unfinished base backup must not do so.
        if isStrictlySynchronous { replaced += ["--slot=", "--create-slot"] }
        var arguments = configured.filter { argument in !replaced.contains(where: argument.hasPrefix) }
        if isStrictlySynchronous { arguments.append("--no-slot") }
        // The password file belongs to the running replica.
        try await layout.workspace.runRequiringSuccess(
            binaries.path(.baseBackup), arguments + mappings, with: binaries,
            environment: connection["password"].map { ["PGPASSWORD": $0] } ?? [:],
            by: .distantFuture)
    }
}
