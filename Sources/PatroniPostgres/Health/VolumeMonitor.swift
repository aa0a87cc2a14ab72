// Tracks the space on the volumes of the data directory, the WAL and the tablespaces.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport
import SystemPackage

@PostgresActor
final class VolumeMonitor {
    private struct Volume: Sendable {
        /// The first of PostgreSQL's directories on the volume.
        var path: FilePath
        var usage: VolumeUsage
        var holdsWAL = false
        var holdsTables = false

        func share(of consumers: [SpaceConsumer: Int64]) -> [SpaceConsumer: Int64] {
            consumers.filter { [.tables, .temporaryFiles].contains($0.key) ? holdsTables : holdsWAL }
        }
    }

    private let connections: ServerConnections
    private let time: any TimeSource
    private var histories: [FilePath: VolumeHistory] = [:]

    init(_ connections: ServerConnections, time: any TimeSource) { (self.connections, self.time) = (connections, time) }

    /// Records the current usage. PostgreSQL is queried only if the usage has changed noticeably.
    func sample(isServerRunning: Bool) async {
        let settings = connections.settings
        let volumes = await offPool { Self.volumes(of: ServerFiles(settings)) }
        let now = time.now
        var consumers: [SpaceConsumer: Int64] = [:]
        let changed = volumes.filter(hasChanged)
        if isServerRunning, !changed.isEmpty {
            let includesTables = changed.contains { $0.usage.percentage >= 50 }
            consumers = await measureConsumers(includingTables: includesTables, by: now + .seconds(60))
        }
        for volume in volumes {
            histories[volume.path, default: VolumeHistory()]
                .record(volume.usage, consumers: volume.share(of: consumers), at: now)
        }
    }

    func reports(isServerRunning: Bool) async -> [VolumeReport] {
        let settings = connections.settings
        let volumes = await offPool { Self.volumes(of: ServerFiles(settings)) }
        let filling = volumes.filter { isServerRunning && $0.usage.percentage >= VolumeReport.warningPercentage }
        let consumers =
            filling.isEmpty
            ? [:]
            : await measureConsumers(includingTables: filling.contains(where: hasChanged), by: time.now + .seconds(1))
        return volumes.map { volume in
            (histories[volume.path] ?? VolumeHistory())
                .report(on: volume.path.string, volume.usage, consumers: volume.share(of: consumers), at: time.now)
        }
    }

    private func hasChanged(_ volume: Volume) -> Bool { histories[volume.path]?.hasChanged(to: volume.usage) == true }

    /// Returns the sizes that could be measured before the deadline. For the tables, PostgreSQL has to stat every file.
    private func measureConsumers(includingTables: Bool, by deadline: Moment) async -> [SpaceConsumer: Int64] {
        var sizes: [SpaceConsumer: Int64] = [:]
        if let row = try? await connections.diagnosticsInspector.query(Self.retentionQuery, by: deadline).first {
            if let slot = row["slot_name"] { sizes[.slot(slot)] = row.int("retained") }
            (sizes[.archive], sizes[.temporaryFiles]) = (row.int("unarchived"), row.int("temporary"))
        }
        guard includingTables else { return sizes }
        let local = connections.settings.localConnection(.restAPI, statementTimeout: false)
        sizes[.tables] = try? await SQLConnection.queryOnce(
            local, DatabaseSizeCache.sizeQuery, by: deadline, time: time
        )
        .first?.int("size")
        return sizes
    }

    private static let retentionQuery = """
        SELECT slot.slot_name, pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery()
          THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) ELSE pg_current_wal_lsn() END,
          slot.restart_lsn)::bigint AS retained,
         (SELECT count(*) FROM pg_ls_dir('pg_wal/archive_status') AS name WHERE name LIKE '%.ready')
          * pg_size_bytes(current_setting('wal_segment_size')) AS unarchived,
         (SELECT coalesce(sum(size), 0) FROM pg_ls_tmpdir()) AS temporary
        FROM (SELECT) AS always LEFT JOIN (SELECT slot_name, restart_lsn FROM pg_replication_slots
         WHERE restart_lsn IS NOT NULL ORDER BY restart_lsn LIMIT 1) AS slot ON true
        """

    /// This call blocks.
    private nonisolated static func volumes(of files: ServerFiles) -> [Volume] {
        let links = files.dataDirectory.appending("pg_tblspc")
        let tablespaces = ((try? FileReading.entryNames(in: links)) ?? []).sorted().map { links.appending($0) }
        var (volumes, devices) = ([Volume](), [dev_t]())
        for path in [files.dataDirectory, files.walDirectory] + tablespaces {
            var info = stat()
            guard stat(path.string, &info) == 0, let space = try? FileSystemSpace.at(path), space.totalBytes > 0
            else { continue }
            let index = devices.firstIndex(of: info.st_dev) ?? devices.count
            if index == devices.count {
                let usage = VolumeUsage(
                    used: Int64(clamping: space.usedBytes), available: Int64(clamping: space.availableBytes))
                devices.append(info.st_dev)
                volumes.append(Volume(path: FileReading.linkTarget(path) ?? path, usage: usage))
            }
            if path == files.walDirectory { volumes[index].holdsWAL = true } else { volumes[index].holdsTables = true }
        }
        return volumes
    }
}
