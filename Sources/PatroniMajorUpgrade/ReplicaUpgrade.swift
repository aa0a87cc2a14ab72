// Upgrades a replica by taking a base backup of the new cluster while its old data stays in place.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import PatroniWALRecovery
import SystemPackage

struct ReplicaUpgrade: Sendable {
    let configuration: MemberConfiguration
    let newBinaries: PostgresBinaries
    let newVersion: Int
    let isStrictlySynchronous: Bool
    let logger: Logger
    let time: any TimeSource

    private var layout: UpgradeLayout { configuration.layout }
    private var oldVersion: Int { configuration.server.version / 10000 }

    /// Returns the reason why the new cluster does not fit next to the old one, or nil if it fits. This call blocks.
    static func spaceShortageReason(in layout: UpgradeLayout) throws(FileError) -> String? {
        let own = try ["base", "global"].map { layout.dataDirectory.appending($0) } + layout.externalDirectories(.wal)
        var needs = [(directory: layout.dataDirectory, bytes: own.reduce(0) { $0 + AuxiliaryFileCopier.size(of: $1) })]
        for directory in try layout.externalDirectories(.tablespace) {
            let index = needs.firstIndex { FileStamp.areOnSameFileSystem($0.directory, directory) == true }
            let bytes = AuxiliaryFileCopier.size(of: directory)
            if let index { needs[index].bytes += bytes } else { needs.append((directory, bytes)) }
        }
        for (directory, bytes) in needs {
            let (needed, free) = (bytes + bytes / 10, try FileSystemSpace.at(directory).availableBytes)
            if free < needed {
                return
                    """
                    not enough disk space in "\(directory)" for both the old and the new data (\(needed >> 20) MB \
                    required, \(free >> 20) MB free)
                    """
            }
        }
        return nil
    }

    /// Deletes the table files of the old cluster. The control file and the configuration are kept, so the member still
    /// reports the old cluster until the new one replaces the data directory.
    func discardOldTables() async throws(JobFailure) {
        try await runFileOperation { () throws(FileError) in
            try FileTree.removeContents(layout.dataDirectory.appending("base"))
            try PendingOldDataDeletion.removeTablespaces(of: layout.dataDirectory, version: oldVersion)
        }
    }

    /// Clones the upgraded leader and applies this member's own configuration files. It always uses pg_basebackup,
    /// because other methods would restore backups of the old cluster.
    func clone(
        _ leader: ServerAddress, expecting identifier: SystemIdentifier, keepsOldData: Bool
    ) async throws(JobFailure) {
        let staged = try await runFileOperation { () throws(FileError) -> FilePath in
            try layout.workspace.create()
            return layout.newClusterStagingDirectory
        }
        try await takeBaseBackup(of: leader, into: staged)
        let reader = ControlDataReader(dataDirectory: staged, binaries: newBinaries, time: time)
        guard (try? await reader.read(by: time.now + .seconds(60)))?.systemIdentifier == identifier else {
            throw JobFailure(
                "the base backup from \(leader) does not have the system identifier of the upgraded cluster")
        }
        try await configuration.copyFiles(to: staged, for: newBinaries, by: time.now + .seconds(600))
        try await runFileOperation { () throws(FileError) in
            // Restore this member's data directory permissions, because pg_basebackup copied the primary's.
            try FileOwnership.setMode(try FileOwnership.of(layout.dataDirectory)?.mode ?? 0o700, of: staged)
            try StagedTablespaces(layout).moveStagedFilesIntoPlace()
            try UpgradedClusterMarker(
                systemIdentifier: identifier, oldVersion: oldVersion, binDirectory: newBinaries.binDirectory,
                oldDataDestination: layout.unusedPathForOldData(version: oldVersion),
                walDirectory: try ExternalWALDirectory(layout).copyOldWALToWorkspace(),
                oldDataDeletionScope: keepsOldData ? nil : .everything
            ).write(in: layout)
        }
    }

    private func takeBaseBackup(of leader: ServerAddress, into staged: FilePath) async throws(JobFailure) {
        var server = configuration.server
        (server.version, server.settings.dataDirectory) = (newVersion * 10000, staged)
        let creation = ReplicaCreation(server, newBinaries, logger: logger, time: time)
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
        // While the leader has no synchronous standby, any WAL receiver can confirm commits, and an unfinished base
        // backup must not do so.
        if isStrictlySynchronous { replaced += ["--slot=", "--create-slot"] }
        var arguments = configured.filter { argument in !replaced.contains(where: argument.hasPrefix) }
        if isStrictlySynchronous { arguments.append("--no-slot") }
        try await layout.workspace.runRequiringSuccess(
            newBinaries.path(.baseBackup), arguments + mappings, with: newBinaries,
            environment: await ServerConfiguration(server).writePassfileAndReturnEnvironment(for: connection),
            by: .distantFuture)
    }

    /// Saves the WAL of commits that only this member has, before its old data is replaced. `lastTimeline` is the
    /// timeline on which the primary was upgraded. Returns nil if this member is on that timeline. The server must be
    /// stopped.
    func preserveUnreplicatedCommits(
        _ control: ControlData, comparedWith leader: ServerAddress, lastTimeline: Timeline
    ) async throws(JobFailure) -> DivergedWAL? {
        let server = configuration.server
        guard let own = control.newestTimeline else { throw JobFailure("the control file contains no timeline") }
        let rows = await offPool { HistoryFile.read(own, in: server.files.walDirectory)?.history.rows ?? [] }
        let upgraded = try await history(of: leader).filter { $0.timeline <= lastTimeline }
        guard let (timeline, position) = UpgradeTimeline.divergencePoint(of: own, own: rows, upgraded: upgraded) else {
            return nil
        }
        let fork = DivergencePoint(
            timeline: timeline, lsn: position, localTimelines: [own] + rows.map(\.timeline).reversed(),
            systemIdentifier: control.systemIdentifier,
            minimumLocalWALEnd: max(control.checkpoint ?? .zero, control.minimumRecoveryEnd ?? .zero))
        return await DivergedWALPreserver(server: server, logger: logger, time: time)
            .preserveWAL(after: fork, catalogServer: server.connection(toLeader: leader, as: server.rewindUser))
    }

    private func history(of leader: ServerAddress) async throws(JobFailure) -> [TimelineHistory.Row] {
        let deadline = time.now + .seconds(10)
        do throws(SQLError) {
            let connection = try await SQLConnection.open(
                configuration.server.settings.replicationConnection(to: leader), by: deadline, time: time)
            let timeline = try await ReplicationCommands.identifySystem(connection, by: deadline).timeline
            let text = try await ReplicationCommands.timelineHistory(timeline, on: connection, by: deadline)
            await connection.close()
            return TimelineHistory(historyFile: text).rows
        } catch { throw JobFailure("could not read the timeline history of \(leader): \(error)") }
    }
}
