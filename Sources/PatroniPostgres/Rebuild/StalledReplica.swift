// A running or starting replica that has an upstream server, but receives no WAL.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

package struct StalledReplica: Sendable {
    private let postmaster: Postmaster
    /// The WAL receiver's connection string.
    package let upstream: ConnectionString
    package let hasRestoreCommand: Bool
    package let walDirectory: FilePath
    package let systemIdentifier: SystemIdentifier
    /// The replay has reached at least this LSN.
    package let replayed: LSN
    /// Whether ``replayed`` is the current position. It is older if the server does not accept connections yet.
    package let isPositionCurrent: Bool

    /// Returns nil in any other state.
    @PostgresActor
    package init?(_ base: BaseComponents) async {
        let deadline = base.time.now + .seconds(5)
        guard let postmaster = base.tracker.runningPostmaster, let recovery = base.writer.writtenRecoverySettings,
            let upstream = recovery.upstream,
            let control = try? await base.instance.controlDataReader.read(by: deadline)
        else { return nil }
        // The status connection is reserved for the HA cycle.
        let rows = try? await SQLConnection.queryOnce(
            base.connections.maintenanceConnectionString, "SELECT pg_catalog.pg_last_wal_replay_lsn() AS replayed",
            by: deadline, time: base.time)
        let current = rows?.first?.lsn("replayed")
        let directory = base.instance.settings.dataDirectory
        let backupStart = current == nil ? await offPool { Self.backupStart(in: directory) } : nil
        // pg_rewind sets the minimum recovery point to the source's position, which is ahead of the local WAL.
        var recorded = control.backupStart == nil ? control.minimumRecoveryEnd : control.checkpoint
        // The end of an earlier backup in the WAL clears `backupStart` too soon.
        if current == nil, let position = await base.snapshotWait.replayPosition(of: postmaster) {
            recorded = recorded.map { min($0, position.segmentStart) }
        }
        guard let replayed = current ?? backupStart ?? recorded, replayed > .zero,
            !postmaster.hasExited
        else { return nil }
        (self.postmaster, self.upstream, systemIdentifier) = (postmaster, upstream, control.systemIdentifier)
        hasRestoreCommand = recovery.parameters["restore_command"]?.isEmpty == false
        (walDirectory, self.replayed, isPositionCurrent) = (directory.appending("pg_wal"), replayed, current != nil)
    }

    package var isRunning: Bool { !postmaster.hasExited }

    package func isSameReplication(as other: StalledReplica) -> Bool {
        postmaster.pid == other.postmaster.pid && upstream == other.upstream
    }

    /// Whether the segment is in `pg_wal` and complete. Only a complete segment has a status file. This call blocks.
    package func hasComplete(_ segment: String) -> Bool {
        FileReading.exists(walDirectory.appending(segment))
            && [".done", ".ready"].contains {
                FileReading.exists(walDirectory.appending("archive_status/\(segment)\($0)"))
            }
    }

    /// Makes the startup process check `pg_wal` now, instead of after `wal_retrieve_retry_interval`.
    @PostgresActor
    package static func wake(_ base: BaseComponents) { try? base.tracker.reload() }

    /// PostgreSQL renames `backup_label` as soon as it has read the backup's checkpoint record.
    private static func backupStart(in directory: FilePath) -> LSN? {
        let prefix = "START WAL LOCATION: "
        guard let label = try? FileReading.text(directory.appending("backup_label")), label.hasPrefix(prefix) else {
            return nil
        }
        return LSN(String(label.dropFirst(prefix.count).prefix { $0 != " " }))
    }
}
