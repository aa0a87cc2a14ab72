// The checks of the running server's state. One statement serves all of them.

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

    /// Returns the evidence of corruption separately, because the log might have a more specific one.
    func addFindings(to health: inout MemberHealth) async throws(SQLError) -> ClusterProblem? {
        let rows = try await connection.query(Self.stateQuery, by: deadline)
        guard let row = rows.first else { return nil }
        health.synchronousCommit = row["level"]
        if !row.bool("logs_errors") { health.logCheckObstacle = "log_destination or log_min_messages excludes them" }
        let gap =
            row.bool("has_archiver") ? try await StreamedArchive.timelineGap(on: name, connection, by: deadline) : nil
        health.problems += [archivingProblem(in: row), gap, WraparoundCheck.problem(on: name, in: row)].compactMap(
            \.self)
        for slot in (row["lost_slots"] ?? "").split(separator: ",") {
            health.problems.append(
                ClusterProblem(
                    .slotUnusable, on: name, about: String(slot),
                    message: "Replication slot \"\(slot)\" on \(name) has been invalidated.",
                    advice: "Drop the slot, create it again, and resynchronize its consumer."))
        }
        for slot in (row["abandoned_slots"] ?? "").split(separator: ",") {
            health.problems.append(
                ClusterProblem(
                    .slotAbandoned, on: name, about: String(slot),
                    message: "Replication slot \"\(slot)\" on \(name) has no consumer, and retains WAL.",
                    advice: "Start its consumer. If it will not return, drop the slot with pg_drop_replication_slot().")
            )
        }
        health.problems += [restrictionProblem(in: row), lockProblem(in: row)].compactMap(\.self)
        health.problems += try await stallProblems(since: rows)
        return checksumProblem(in: row)
    }

    private static let stateQuery = PreparedStatement(
        "patroni_health",
        """
        SELECT current_setting('synchronous_commit') AS level,
         current_setting('log_destination') ~* 'stderr|csvlog|jsonlog'
          AND current_setting('log_min_messages') NOT IN ('log', 'fatal', 'panic') AS logs_errors,
         EXISTS (\(StreamedArchive.clientsQuery)) AS has_archiver, (\(lostSlotsQuery)) AS lost_slots,
         (\(abandonedSlotsQuery)) AS abandoned_slots,
         (\(restrictionQuery)) AS restriction, archive.*, blocker.*, checksums.*, wraparound.*, lag.*
        FROM (\(archiveQuery)) AS archive LEFT JOIN (\(blockerQuery)) AS blocker ON true
         LEFT JOIN (\(checksumQuery)) AS checksums ON true LEFT JOIN (\(WraparoundCheck.query)) AS wraparound ON true
         LEFT JOIN (\(lagQuery)) AS lag ON true
        """)

    // MARK: Archiving

    private static let archiveQuery = """
        SELECT (SELECT last_failed_time > coalesce(last_archived_time, '-infinity') FROM pg_stat_archiver) AS is_failing,
         count(*) AS pending, min(modification) < now() - interval '5 min' AS is_overdue,
         bool_or(current_setting('archive_mode') = 'on' AND pg_is_in_recovery()) AS is_backlog,
         extract(epoch FROM now() - greatest(min(modification), pg_postmaster_start_time(),
          (SELECT last_archived_time FROM pg_stat_archiver)))::bigint AS idle_seconds
        FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready' AND (current_setting('archive_mode') = 'always'
         OR current_setting('archive_mode') = 'on'
          AND (NOT pg_is_in_recovery() OR current_setting('wal_keep_size') = '\(ArchiveBacklog.unlimitedKeepSize)MB'))
        """

    private func archivingProblem(in row: SQLRow) -> ClusterProblem? {
        guard let pending = row.int("pending"), pending > 0 else { return nil }
        let idle = Duration.seconds(row.int("idle_seconds") ?? 0)
        let state: String
        if row.bool("is_backlog") {
            if idle < .seconds(20) { return nil }
            state = "has not caught up since the member was the primary"
        } else if row.bool("is_failing") {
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
    private static let lostSlotsQuery = """
        SELECT string_agg(slot_name, ',' ORDER BY slot_name)
        FROM (SELECT slot_name FROM pg_replication_slots WHERE wal_status = 'lost' ORDER BY 1 LIMIT 10) AS lost
        """

    /// The inactive logical slots that lag by `max_wal_size`, or by half of the WAL at which they are invalidated.
    private static let abandonedSlotsQuery = """
        SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM (SELECT slot_name FROM pg_replication_slots AS slot
         WHERE NOT active AND wal_status <> 'lost' AND to_jsonb(slot)->>'synced' IS DISTINCT FROM 'true'
          AND CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END
           - confirmed_flush_lsn > least(pg_size_bytes(current_setting('max_wal_size')),
            pg_size_bytes(nullif(current_setting('max_slot_wal_keep_size'), '-1')) / 2) ORDER BY 1 LIMIT 10) AS abandoned
        """

    // MARK: Corruption

    /// The counter is cumulative, so only the failures of the last day are evidence of a page that is still corrupt.
    private static let checksumQuery = """
        SELECT datname AS corrupt_database, checksum_failures,
         extract(epoch FROM now() - checksum_last_failure)::bigint AS failure_seconds
        FROM pg_stat_database WHERE checksum_last_failure > now() - interval '1 day' ORDER BY checksum_last_failure DESC LIMIT 1
        """
    static let corruptionAdvice =
        "A data page is corrupt. Check the storage, switch over if this is the primary, and reinitialize this member."

    private func checksumProblem(in row: SQLRow) -> ClusterProblem? {
        guard let count = row.int("checksum_failures"), let seconds = row.int("failure_seconds") else { return nil }
        let place = row["corrupt_database"].map { "database \"\($0)\"" } ?? "the shared catalogs"
        return ClusterProblem(
            .serverError, on: name, about: LogErrorMonitor.corruptionSubject,
            message: """
                PostgreSQL on \(name) has counted checksum failures in \(place) (total: \(count), last: \
                \(Duration.seconds(seconds).roundedDescription) ago).
                """, advice: Self.corruptionAdvice)
    }

    // MARK: Clients

    /// The test write uses only one database and a superuser, so it does not detect these settings. A limit of 0 for a
    /// role is a common way to lock it.
    private static let restrictionQuery = """
        WITH sessions AS (SELECT datid, usesysid FROM pg_stat_get_activity(NULL) WHERE backend_type = 'client backend')
        SELECT text FROM (
         SELECT format('Database "%s" %s.', datname, CASE WHEN NOT datallowconn THEN 'has ALLOW_CONNECTIONS false'
          WHEN datconnlimit = 0 THEN 'has CONNECTION LIMIT 0' WHEN is_full THEN 'has reached its CONNECTION LIMIT'
          ELSE 'has default_transaction_read_only = on' END) AS text
         FROM pg_database AS d, LATERAL (SELECT datconnlimit >= 0
          AND datconnlimit <= (SELECT count(*) FROM sessions WHERE datid = d.oid) AS is_full) AS usage
         WHERE NOT datistemplate AND (NOT datallowconn OR is_full OR EXISTS (SELECT FROM pg_db_role_setting,
          unnest(setconfig) AS entry WHERE setdatabase = d.oid AND setrole = 0
           AND entry ~* '^default_transaction_read_only=(on|[ty1])'))
         UNION ALL SELECT format('Role "%s" has reached its CONNECTION LIMIT.', rolname) FROM pg_roles AS r
         WHERE rolconnlimit > 0 AND NOT rolsuper AND rolconnlimit <= (SELECT count(*) FROM sessions WHERE usesysid = r.oid)
        ) AS restrictions WHERE NOT pg_is_in_recovery() ORDER BY text LIMIT 1
        """

    private func restrictionProblem(in row: SQLRow) -> ClusterProblem? {
        row["restriction"].map {
            ClusterProblem(
                .clientsRejected, on: name, message: $0,
                advice: "If that is not intended, change it with ALTER DATABASE or ALTER ROLE.")
        }
    }

    /// Selects a holder of a lock that is not working, or that blocks a whole table. `pg_blocking_pids` is expensive, and
    /// returns 0 for a prepared transaction.
    private static let blockerQuery = """
        SELECT blocker.pid AS blocker_pid, holder.state LIKE 'idle in%' AS is_idle, holder.usename AS blocker_user,
         extract(epoch FROM now() - holder.xact_start)::bigint AS blocker_seconds
        FROM (SELECT pid, wait_event FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND backend_type = 'client backend'
          AND wait_event <> 'advisory' AND query_start < now() - interval '5 s' ORDER BY query_start LIMIT 3) AS waiter,
         unnest(pg_blocking_pids(waiter.pid)) AS blocker (pid) LEFT JOIN pg_stat_activity AS holder ON holder.pid = blocker.pid
        WHERE blocker.pid = 0 OR holder.state LIKE 'idle in%' AND holder.state_change < now() - interval '5 s'
         OR waiter.wait_event = 'relation' AND holder.state = 'active' AND holder.wait_event_type IS DISTINCT FROM 'Lock'
          AND holder.xact_start < now() - interval '5 s'
        ORDER BY is_idle DESC LIMIT 1
        """

    private func lockProblem(in row: SQLRow) -> ClusterProblem? {
        guard let pid = row.int("blocker_pid") else { return nil }
        let activity = row.bool("is_idle") ? "is idle in a transaction" : "is running a statement"
        let origin = TransactionOrigin(user: row["blocker_user"], seconds: row.int("blocker_seconds"))
        let holder = pid == 0 ? "a prepared transaction" : "session \(pid) \(origin), which \(activity)"
        return ClusterProblem(
            .sessionsBlocked, on: name, message: "Sessions on \(name) are waiting for a lock of \(holder).",
            advice: pid == 0
                ? TransactionOrigin.preparedTransactionAdvice
                : "To release the lock, end that transaction, for example with pg_terminate_backend(\(pid)).")
    }

    // MARK: Stalls

    /// Returns the position of each consumer of WAL that is behind: the standbys by name, and the local replay without
    /// a name.
    private func laggingPositions(in rows: [SQLRow]) -> [MemberName?: (at: LSN, isBlocked: Bool)] {
        var positions: [MemberName?: (at: LSN, isBlocked: Bool)] = [:]
        for row in rows {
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

    private func stallProblems(since rows: [SQLRow]) async throws(SQLError) -> [ClusterProblem] {
        var stalled = laggingPositions(in: rows)
        let end = time.now + Self.stallDuration
        var pause = Duration.milliseconds(50)
        while !stalled.isEmpty, time.now < end {
            await time.sleep(until: min(end, time.now + pause))
            pause *= 4
            stalled = laggingPositions(in: try await connection.query(Self.lagQuery, by: deadline)).filter {
                stalled[$0.key]?.at == $0.value.at
            }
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
