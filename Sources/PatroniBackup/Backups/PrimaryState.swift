// The primary's identity, WAL position and archiving status.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct PrimaryState: Sendable {
    var systemIdentifier: String
    var majorVersion: Int
    var lineage: WALLineage
    /// The number of the segment that is being written. All earlier segments are complete.
    var currentSegment: UInt64
    var isArchiveModeOn: Bool
    var usesPgBackRest: Bool
    /// The files that PostgreSQL has yet to archive.
    var pendingFileCount: Int64
    /// Whether the last attempt to archive a file has failed, or no file has been archived for five minutes although
    /// files are pending. PostgreSQL does not count a hanging `archive_command` as a failure.
    var isArchiverStuck: Bool

    private static let query = """
        SELECT system_identifier, current_setting('server_version_num')::int / 10000 AS version,
               pg_walfile_name(pg_current_wal_flush_lsn()) AS segment, pg_current_wal_flush_lsn() AS lsn,
               (SELECT setting FROM pg_settings WHERE name = 'wal_segment_size') AS segment_size,
               current_setting('archive_mode') <> 'off' AS is_on,
               current_setting('archive_command') LIKE '%pgbackrest%' AS uses_pgbackrest, pending,
               pending > 0 AND (last_failed_time >= greatest(last_archived_time, pg_postmaster_start_time())
                                OR greatest(oldest, last_archived_time) < now() - interval '5 min') AS is_stuck
        FROM pg_control_system(), pg_stat_archiver,
             (SELECT count(*) AS pending, min(modification) AS oldest
              FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') AS status
        """

    init(of postgres: PostgresSettings, using session: ServerInspector? = nil) async throws(BackupError) {
        guard let row = try await postgres.query(Self.query, using: session).first,
            let identifier = row["system_identifier"],
            let version = row.int("version"), let segment = row["segment"].flatMap({ WALSegmentName($0) }),
            let position = row.lsn("lsn"), let size = row.int("segment_size").map(UInt64.init(clamping:)), size > 0
        else { throw BackupError("could not read the archiving status: PostgreSQL returned an unexpected result") }
        let wal = postgres.dataDirectory.appending("pg_wal")
        let history = await offPool { HistoryFile.read(segment.timeline, in: wal)?.history }
        (systemIdentifier, majorVersion) = (identifier, Int(version))
        lineage = WALLineage(
            timeline: segment.timeline, history: history ?? TimelineHistory(rows: []), segmentSize: size)
        currentSegment = position.rawValue / size
        (isArchiveModeOn, usesPgBackRest) = (row.bool("is_on"), row.bool("uses_pgbackrest"))
        (pendingFileCount, isArchiverStuck) = (row.int("pending") ?? 0, row.bool("is_stuck"))
    }

    /// Why PostgreSQL does not even attempt to archive WAL with pgBackRest, or nil if it does.
    var archivingObstacle: BackupError? {
        if !isArchiveModeOn {
            return BackupError(
                "archive_mode is off", hint: "Run \"patronictl backup setup\" to enable it with a rolling restart.")
        }
        if usesPgBackRest { return nil }
        return BackupError(
            "archive_command does not run pgBackRest",
            hint: "Run \"patronictl config explain archive_command\" to find the setting, and remove it.")
    }

    var archiving: BackupReport.Archiving {
        BackupReport.Archiving(isFailing: archivingObstacle != nil || isArchiverStuck, pendingFiles: pendingFileCount)
    }

    /// PostgreSQL considers all segments before this number archived.
    var firstUnarchivedSegment: UInt64 { currentSegment - min(currentSegment, UInt64(clamping: pendingFileCount)) }

    /// Returns whether this database was created by a major upgrade of the stanza's current database. The timeline
    /// history must record the upgrade, and must continue the stanza's WAL.
    func isUpgrade(of database: StanzaInfo.Database, archive: ArchivedWAL) -> Bool {
        guard database.majorVersion < majorVersion,
            let upgrade = lineage.history.rows.last(where: \.endedWithMajorUpgrade)
        else { return false }
        let end = upgrade.switchpoint.rawValue / lineage.segmentSize
        // Shutdowns during the upgrade can add a few segments to the old timeline.
        let last = archive.segments.first { $0.timeline == upgrade.timeline }.map(lineage.number)
        return last.map { $0 <= end + 2 } ?? archive.segments.contains(where: lineage.contains)
    }
}

extension PostgresSettings {
    /// Runs a query on the local server, by default on a new connection.
    func query(_ sql: String, using session: ServerInspector? = nil) async throws(BackupError) -> [SQLRow] {
        let time = SystemClock()
        let deadline = time.now + .seconds(20)
        do throws(SQLError) {
            guard let session else {
                let server = localConnection(.patroni, statementTimeout: false)
                return try await SQLConnection.queryOnce(server, sql, by: deadline, time: time)
            }
            await session.update(self)
            return try await session.query(sql, by: deadline)
        } catch { throw BackupError("could not query PostgreSQL: \(error)") }
    }
}
