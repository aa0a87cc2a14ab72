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

    /// Implements ``DataReplacing/stageBaseBackup(of:_:deletion:)``. The caller rolls back after an error.
    func stageBaseBackup(
        of leader: ServerAddress, expecting identifier: SystemIdentifier, hasUnreplicatedCommits: Bool,
        deletion: OldDataDeletion
    ) async throws(JobFailure) -> Bool {
        let (obstacle, shortage, isDelayed) = try await runFileOperation { () throws(FileError) in
            (
                layout.blockers(version: newVersion).first,
                try StagingSpace(in: layout).shortage(),
                configuration.isDelayedReplica
            )
        }
        let hasUniqueData = hasUnreplicatedCommits || isDelayed
        if let reason = obstacle ?? shortage, deletion == .forbidden || deletion == .allowedIfRedundant && hasUniqueData
        {
            let wait = hasUniqueData ? "" : "wait until another replica has been upgraded, or "
            throw JobFailure(
                "cannot take a base backup of the upgraded primary while keeping the old data directory: "
                    + reason.suggesting("\(wait)run \"patronictl reinit\" to delete the old data").text)
        }
        if obstacle != nil { return false }
        let discardsOldTables = shortage != nil || deletion == .requestedByOperator
        if let refusal = JobToken.current.reasonToAbort(at: time.now) { throw JobFailure(refusal) }
        if discardsOldTables {
            logger.warning(
                "deleting the table files of the old PostgreSQL version to make room for a base backup of the upgraded primary"
            )
            try await discardOldTables()
        }
        try await clone(leader, expecting: identifier, keepsOldData: hasUniqueData && !discardsOldTables)
        return true
    }

    /// Deletes the table files of the old cluster. The control file and the configuration are kept, so the member still
    /// reports the old cluster until the new one replaces the data directory.
    private func discardOldTables() async throws(JobFailure) {
        try await runFileOperation { () throws(FileError) in
            try FileTree.removeContents(layout.dataDirectory.appending("base"))
            try PendingOldDataDeletion.removeTablespaces(of: layout.dataDirectory, version: oldVersion)
        }
    }

    /// Clones the upgraded leader and applies this member's own configuration files. It always uses pg_basebackup,
    /// because other methods would restore backups of the old cluster.
    private func clone(
        _ leader: ServerAddress, expecting identifier: SystemIdentifier, keepsOldData: Bool
    ) async throws(JobFailure) {
        let staged = try await runFileOperation { () throws(FileError) -> FilePath in
            try layout.workspace.create()
            return layout.newClusterStagingDirectory
        }
        var server = configuration.server
        server.version = newVersion * 10000
        try await StagedBaseBackup(server, newBinaries, layout, logger: logger, time: time)
            .take(of: leader, isStrictlySynchronous: isStrictlySynchronous)
        try await copyConfiguration(to: staged, expecting: identifier)
        try await runFileOperation { () throws(FileError) in
            try StagedTablespaces(layout).moveStagedFilesIntoPlace()
            var marker = marker(for: identifier, keepsOldData: keepsOldData)
            marker.walDirectory = try ExternalWALDirectory(layout).copyOldWALToWorkspace()
            try marker.write(in: layout)
        }
    }

    /// Verifies the staged cluster's identity, and gives it this member's configuration files and permissions.
    func copyConfiguration(to staged: FilePath, expecting identifier: SystemIdentifier) async throws(JobFailure) {
        let reader = ControlDataReader(dataDirectory: staged, binaries: newBinaries, time: time)
        guard (try? await reader.read(by: time.now + .seconds(60)))?.systemIdentifier == identifier else {
            throw JobFailure("the leader's data does not have the system identifier of the upgraded cluster")
        }
        try await configuration.copyFiles(to: staged, for: newBinaries, by: time.now + .seconds(600))
        try await runFileOperation { () throws(FileError) in
            try FileOwnership.setMode(try FileOwnership.of(layout.dataDirectory)?.mode ?? 0o700, of: staged)
        }
    }

    /// This call blocks.
    func marker(for identifier: SystemIdentifier, keepsOldData: Bool) -> UpgradedClusterMarker {
        UpgradedClusterMarker(
            systemIdentifier: identifier, oldVersion: oldVersion, binDirectory: newBinaries.binDirectory,
            oldDataDestination: layout.unusedPathForOldData(version: oldVersion),
            oldDataDeletionScope: keepsOldData ? nil : .everything)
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
