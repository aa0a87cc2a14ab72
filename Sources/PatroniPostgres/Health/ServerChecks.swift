// The checks that query the running server.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport

struct ServerChecks: Sendable {
    let name: MemberName
    /// The members of the cluster. Other replication clients report their position too rarely to be checked.
    let members: [MemberName]
    let connection: SQLConnection
    let time: any TimeSource
    let deadline: Moment

    /// How long replication or replay must stand still with pending WAL to count as stalled.
    private static let stallDuration = Duration.seconds(1)
    /// Less WAL than this might be one incomplete record, which cannot be replayed yet.
    private static let minimumReplayBacklog = ByteCount(1 << 20)

    func addFindings(to health: inout MemberHealth) async throws(SQLError) {
        // Reading `pg_file_settings` updates this session's `pending_restart`, which the next query uses.
        _ = try await connection.query("SELECT count(*) FROM pg_file_settings", by: deadline)
        let row = try await connection.queryWithConfiguredSettings(Self.settingsQuery, by: deadline).first
        health.synchronousCommit = row?["level"]
        if let error = row?["file_error"] ?? row?["hba_error"] ?? row?["library_error"] {
            health.problems.append(
                ClusterProblem(
                    .invalidConfigurationFile, on: name,
                    message: "PostgreSQL on \(name) has an invalid configuration: \(error).",
                    advice: "Correct it. Until then, a reload might have no effect, and a restart might fail."))
        }
        let gap = try await StreamedArchive.timelineGap(on: name, connection, by: deadline)
        let collation = try await CollationCheck.problem(on: name, connection, by: deadline)
        health.problems += [row.flatMap(archivingProblem), gap, collation].compactMap(\.self)
        for slot in try await connection.query(Self.lostSlotsQuery, by: deadline).compactMap({ $0[0] }) {
            health.problems.append(
                ClusterProblem(
                    .slotUnusable, on: name, message: "Replication slot \"\(slot)\" on \(name) has been invalidated.",
                    advice: "Drop the slot, create it again, and resynchronize its consumer."))
        }
        if let setting = row?["unsafe_setting"] {
            health.problems.append(
                ClusterProblem(
                    .unsafeSetting, on: name, message: "\(setting) on \(name), which puts the data at risk.",
                    advice: "Reset it, unless that is intended."))
        }
        if let restriction = try await connection.query(Self.restrictionQuery, by: deadline).first?[0] {
            health.problems.append(
                ClusterProblem(
                    .clientsRejected, on: name, message: restriction,
                    advice: "If that is not intended, change it with ALTER DATABASE."))
        }
        if let blocker = try await connection.query(Self.blockerQuery, by: deadline).first {
            let pid = blocker.int("pid") ?? 0
            let activity = blocker.bool("is_idle") ? "is idle in a transaction" : "is running a statement"
            let holder = pid == 0 ? "a prepared transaction" : "session \(pid), which \(activity)"
            health.problems.append(
                ClusterProblem(
                    .sessionsBlocked, on: name, message: "Sessions on \(name) are waiting for a lock of \(holder).",
                    advice: pid == 0
                        ? "Find it in pg_prepared_xacts, and commit it or roll it back."
                        : "To release the lock, end that transaction, for example with pg_terminate_backend(\(pid))."))
        }
        health.problems += try await stallProblems()
    }

    private func archivingProblem(in row: SQLRow) -> ClusterProblem? {
        guard let pending = row.int("pending"), pending > 0 else { return nil }
        let idle = Duration.seconds(row.int("idle_seconds") ?? 0)
        let state: String
        if row.bool("is_failing") {
            state = "is failing"
        } else if idle >= .seconds(pending > 2 ? 10 : 60) {
            state = "has made no progress for \(idle.roundedDescription)"
        } else if row.bool("is_overdue") {
            state = "is more than 5 min behind"
        } else {
            return nil
        }
        return ClusterProblem(
            .archivingFails, on: name,
            message: "WAL archiving on \(name) \(state), so WAL accumulates (files waiting: \(pending)).",
            advice: "Check archive_command and the PostgreSQL log. Do not delete files in pg_wal.")
    }

    /// This includes the slots that the agent does not manage.
    private static let lostSlotsQuery =
        "SELECT slot_name FROM pg_replication_slots WHERE wal_status = 'lost' ORDER BY 1 LIMIT 10"

    /// The test write uses only one database, so it does not detect these settings.
    private static let restrictionQuery = """
        SELECT format('Database "%s" %s.', datname, CASE WHEN NOT datallowconn THEN 'has ALLOW_CONNECTIONS false'
         WHEN datconnlimit = 0 THEN 'has CONNECTION LIMIT 0' ELSE 'has default_transaction_read_only = on' END)
        FROM pg_database AS d WHERE NOT datistemplate AND NOT pg_is_in_recovery() AND (NOT datallowconn OR datconnlimit = 0
         OR EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) AS entry WHERE setdatabase = d.oid AND setrole = 0
          AND entry ~* '^default_transaction_read_only=(on|[ty1])')) ORDER BY datname LIMIT 1
        """

    /// Selects a holder of a lock that is not working, or that blocks a whole table. `pg_blocking_pids` is expensive, and
    /// returns 0 for a prepared transaction.
    private static let blockerQuery = """
        SELECT blocker.pid, holder.state LIKE 'idle in%' AS is_idle
        FROM (SELECT pid, wait_event FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND backend_type = 'client backend'
          AND wait_event <> 'advisory' AND query_start < now() - interval '5 s' ORDER BY query_start LIMIT 3) AS waiter,
         unnest(pg_blocking_pids(waiter.pid)) AS blocker (pid) LEFT JOIN pg_stat_activity AS holder ON holder.pid = blocker.pid
        WHERE blocker.pid = 0 OR holder.state LIKE 'idle in%' AND holder.state_change < now() - interval '5 s'
         OR waiter.wait_event = 'relation' AND holder.state = 'active' AND holder.wait_event_type IS DISTINCT FROM 'Lock'
          AND holder.xact_start < now() - interval '5 s'
        ORDER BY is_idle DESC LIMIT 1
        """

    /// `pg_file_settings` has the same error for an invalid value as for a change that requires a restart. The error
    /// about the removal of such a parameter has the name only in its text.
    private static let settingsQuery = """
        SELECT current_setting('synchronous_commit') AS level,
         (SELECT name || ' is ' || setting FROM pg_settings WHERE (name, setting) IN (('fsync', 'off'), ('full_page_writes', 'off'),
          ('autovacuum', 'off'), ('zero_damaged_pages', 'on'), ('ignore_checksum_failure', 'on')) LIMIT 1) AS unsafe_setting,
         (SELECT concat(f.error, ' (', f.name || ' in ', f.sourcefile, ', line ' || f.sourceline, ')')
          FROM pg_file_settings AS f WHERE f.error IS NOT NULL AND NOT EXISTS (SELECT FROM pg_settings AS s WHERE s.pending_restart
           AND (lower(s.name) = lower(f.name) OR f.sourcefile IS NULL AND strpos(f.error, s.name) > 0)) LIMIT 1) AS file_error,
         (SELECT format('the library "%s" in shared_preload_libraries is not installed', library)
          FROM (SELECT setting FROM pg_file_settings WHERE lower(name) = 'shared_preload_libraries' ORDER BY seqno DESC LIMIT 1) AS f,
           regexp_split_to_table(f.setting, '[\\s,"]+') AS library, pg_config AS c
          WHERE library ~ '^\\w+$' AND c.name = 'PKGLIBDIR' AND current_setting('dynamic_library_path') = '$libdir'
           AND f.setting NOT LIKE '%/%' AND (pg_stat_file(c.setting || '/' || library || '.so', true)).size IS NULL
          LIMIT 1) AS library_error,
         (SELECT concat('line ', line_number, ' of pg_hba.conf is invalid') FROM pg_hba_file_rules
          WHERE error NOT LIKE '%cannot match%' LIMIT 1) AS hba_error,
         (SELECT last_failed_time > coalesce(last_archived_time, '-infinity') FROM pg_stat_archiver) AS is_failing,
         count(*) AS pending, min(modification) < now() - interval '5 min' AS is_overdue,
         extract(epoch FROM now() - greatest(min(modification), pg_postmaster_start_time(),
          (SELECT last_archived_time FROM pg_stat_archiver)))::bigint AS idle_seconds
        FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready' AND (current_setting('archive_mode') = 'always'
         OR current_setting('archive_mode') = 'on' AND NOT pg_is_in_recovery())
        """

    /// Returns the position of each consumer of WAL that is behind: the standbys by name, and the local replay without
    /// a name.
    private func laggingPositions() async throws(SQLError) -> [MemberName?: (at: LSN, isBlocked: Bool)] {
        var positions: [MemberName?: (at: LSN, isBlocked: Bool)] = [:]
        for row in try await connection.query(Self.lagQuery, by: deadline) {
            guard let position = row.lsn("position"), let target = row.lsn("target") else { continue }
            if let client = row["name"] {
                guard let member = members.first(where: { $0.matches(MemberName(client)) }) else { continue }
                positions[member] = (position, false)
            } else if row.bool("is_blocked") || position.lag(behind: target) >= Self.minimumReplayBacklog {
                positions[nil] = (position, row.bool("is_blocked"))
            }
        }
        return positions
    }

    private static let lagQuery = """
        SELECT * FROM (
         SELECT application_name AS name, write_lsn AS position, false AS is_blocked,
          CASE WHEN pg_is_in_recovery() THEN sent_lsn ELSE pg_current_wal_flush_lsn() END AS target
         FROM pg_stat_replication WHERE state IN ('streaming', 'catchup')
         UNION ALL SELECT NULL, pg_last_wal_replay_lsn(), EXISTS (\(RecoveryConflict.blockedReplayQuery)),
          greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
         WHERE CASE WHEN pg_is_in_recovery() THEN NOT pg_is_wal_replay_paused() END
          AND current_setting('recovery_min_apply_delay') = '0'
        ) AS consumers WHERE position < target OR is_blocked
        """

    private func stallProblems() async throws(SQLError) -> [ClusterProblem] {
        var stalled = try await laggingPositions()
        let end = time.now + Self.stallDuration
        while !stalled.isEmpty, time.now < end {
            await time.sleep(until: time.now + .milliseconds(50))
            stalled = try await laggingPositions().filter { stalled[$0.key]?.at == $0.value.at }
        }
        return stalled.sorted { $0.key ?? name < $1.key ?? name }.map { standby, state in
            if let standby {
                return ClusterProblem(
                    .replicationStalled, on: standby,
                    message: "\(standby) is connected to \(name), but has not received the latest WAL.",
                    advice: "Check the network between them, and the storage and the WAL receiver of \(standby).")
            }
            return ClusterProblem(
                .replayStalled, on: name,
                message: "WAL replay on \(name) is \(state.isBlocked ? "blocked by a query" : "making no progress").",
                advice: state.isBlocked
                    ? "End the long-running transaction on \(name), or lower max_standby_streaming_delay."
                    : "Check the storage and the startup process of \(name).")
        }
    }
}
