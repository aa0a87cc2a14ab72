// Detects a WAL archive that is written through streaming replication, and the history files that it lacks.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

/// An archive that `pg_receivewal` writes, as for Barman. `pg_receivewal` fetches the history files of only those
/// timelines that it streams, so it never stores a placeholder (``SkippedTimelines``). A recovery to the latest timeline
/// then ends before the first skipped ID, without an error.
enum StreamedArchive {
    /// The agent cannot read the archive, so the operator sets this parameter to the highest skipped ID that has been
    /// dealt with.
    private static let confirmationParameter = "patroni.archived_timeline_gap"

    /// Selects the physical replication clients that write WAL but never replay it, except for base backups.
    static let clientsQuery = """
        SELECT r.application_name FROM pg_catalog.pg_stat_replication AS r JOIN pg_catalog.pg_stat_activity AS a USING (pid)
        WHERE a.datid IS NULL AND r.write_lsn IS NOT NULL AND r.replay_lsn IS NULL
         AND r.application_name NOT IN ('pg_basebackup', 'barman_streaming_backup')
         AND NOT EXISTS (SELECT FROM pg_catalog.pg_replication_slots WHERE active_pid = r.pid AND temporary)
        """

    /// Selects what shows whether a standby cluster has such an archive. Its client might have streamed from the other
    /// site. Only its role is then visible, as a replication role other than `memberRole`.
    static func evidenceQuery(memberRole: String) -> String {
        """
        SELECT EXISTS (\(clientsQuery)) AS is_streaming, pg_catalog.current_setting('archive_command') AS command,
         EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolreplication AND rolcanlogin AND NOT rolsuper
          AND rolname <> \(SQLQuoting.literal(memberRole))) AS has_other_role
        """
    }

    private static let placeholdersQuery = """
        SELECT name, pg_catalog.current_setting('\(confirmationParameter)', true) AS confirmed
        FROM pg_catalog.pg_ls_waldir() WHERE CASE WHEN name ~ '^[0-9A-F]{8}[.]history$'
         THEN pg_catalog.pg_read_binary_file('pg_wal/' || name, 0, 100, true)
          LIKE '%\(SkippedTimelines.placeholderReason)%' END
        ORDER BY name
        """

    /// Returns a problem if timeline IDs have been skipped. Call it only if ``clientsQuery`` has found an archiver.
    static func timelineGap(on member: MemberName, _ connection: SQLConnection, by deadline: Moment)
        async throws(SQLError) -> ClusterProblem?
    {
        let missing = try await connection.query(placeholdersQuery, by: deadline).compactMap { row in
            row["name"].flatMap { UInt32($0.prefix(8), radix: 16) }.flatMap {
                $0 > row.int("confirmed") ?? 0 ? $0 : nil
            }
        }
        guard let last = missing.last else { return nil }
        let files = missing.prefix(maximumListedFiles).map { "\($0.walFileNameComponent).history" }
        let more = missing.count > maximumListedFiles ? ", and so on up to \(last.walFileNameComponent).history" : ""
        return ClusterProblem(
            .timelineGap, on: member,
            message: """
                A promotion has skipped timeline IDs, and the WAL archive that is streamed from \(member) does not \
                receive their history files. A restore of an earlier backup might end before that promotion, without \
                an error.
                """,
            advice: """
                Copy these files from pg_wal on \(member) into the archive, unless it has them: \
                \(files.joined(separator: ", "))\(more). Alternatively, take a new base backup. Then run \
                "patronictl edit-config -p \(confirmationParameter)=\(last)".
                """)
    }

    private static let maximumListedFiles = 10
}
