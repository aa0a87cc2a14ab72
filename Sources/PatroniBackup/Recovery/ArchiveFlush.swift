// Makes the primary archive everything that it has written so far.

import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport

struct ArchiveFlush: Sendable {
    /// The last segment that the primary has completed.
    let segment: WALSegmentName
    /// The primary's time immediately before the last commit in the archived WAL.
    let time: WallTime
    /// The ID of that commit, including its epoch.
    private let transactionID: UInt64
    /// The databases on the primary that an interrupted DROP DATABASE has left unusable.
    let invalidDatabases: [String]
    /// The reason why the latest WAL is not in the archive, or nil if it is.
    private(set) var failure: BackupError?

    /// How long the archiver is allowed to make no progress.
    private static let stallTimeout = Duration.seconds(30)

    /// Commits an empty transaction, switches to a new WAL segment, and waits until the old segment is archived. The
    /// commit is required, because only a later transaction proves that the archive reaches a time.
    /// Returns nil if the server is in recovery.
    init?(on primary: ConnectionString, time clock: any TimeSource) async throws(SQLError) {
        let connection = try await SQLConnection.open(primary, by: clock.now + .seconds(10), time: clock)
        func query(_ sql: String, _ parameters: [String?] = []) async throws(SQLError) -> SQLRow? {
            try await connection.query(sql, parameters, by: clock.now + .seconds(30)).first
        }
        if try await query("SELECT pg_catalog.pg_is_in_recovery() AS standby")?.bool("standby") != false { return nil }
        _ = try await query("SET synchronous_commit TO local")
        let commit = try await query(
            """
            SELECT pg_catalog.txid_current(), (extract(epoch FROM pg_catalog.clock_timestamp()) * 1e6)::int8 AS now
            """)
        // After a concurrent switch, the result is the start of the open segment. Whether pg_walfile_name() maps that
        // LSN to the previous segment depends on the version.
        let end = try await query("SELECT pg_catalog.pg_switch_wal() AS lsn")?.lsn("lsn") ?? LSN(1)
        let name = try await query("SELECT pg_catalog.pg_walfile_name($1)", [LSN(end.rawValue - 1).description])?[0]
        guard let now = commit?.time("now"), let segment = name.flatMap({ WALSegmentName($0) }) else { return nil }
        (self.segment, time, transactionID) = (segment, now, commit?[0].flatMap { UInt64($0) } ?? 0)
        invalidDatabases = try await connection.query(
            RecoveryResult.invalidDatabasesQuery, by: clock.now + .seconds(30)
        )
        .compactMap { $0[0] }
        var (archived, deadline): (String?, Moment) = (nil, clock.now + Self.stallTimeout)
        while true {
            let status = try await query(
                """
                SELECT archived_count, (pg_catalog.pg_stat_file($1, true)).size IS NOT NULL AS is_waiting
                FROM pg_catalog.pg_stat_archiver
                """, ["pg_wal/archive_status/\(segment).ready"])
            if status?.bool("is_waiting") == false { break }
            if status?[0] != archived { (archived, deadline) = (status?[0], clock.now + Self.stallTimeout) }
            if clock.now >= deadline {
                failure = BackupError(
                    "the primary could not archive WAL segment \(segment)",
                    hint: "Run \"patronictl why\", and check the primary's log for errors from archive_command.")
                break
            }
            await clock.sleep(until: clock.now + .milliseconds(200))
        }
        await connection.close()
    }

    /// The WAL has only the low 32 bits of an ID, so an ID of a distant epoch would select another transaction. An ID
    /// can be somewhat ahead of the primary if a restore has abandoned its timeline.
    func requireCurrentEpoch(ofTransaction id: UInt64) throws(BackupError) {
        guard id > UInt32.max, id > transactionID + 1 << 31 || transactionID >= id + 1 << 32 else { return }
        throw BackupError(
            "transaction \(id) belongs to another epoch: the primary's current transaction ID is \(transactionID)")
    }

    /// Sets ``failure`` if `archive_command` has reported success without storing the segment in `repository`.
    mutating func verify(in repository: PgBackRest, _ database: StanzaInfo.Database) async throws(BackupError) {
        guard failure == nil, try await !repository.hasArchived([segment], in: database) else { return }
        failure = BackupError(
            "the primary has archived WAL segment \(segment), but it is not in the repository",
            hint: "Check archive_command on the primary.")
    }
}
