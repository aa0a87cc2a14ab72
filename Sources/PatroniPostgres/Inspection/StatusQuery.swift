// The status queries and the parsing of their rows. The same SQL works on PostgreSQL 13 to 19.

import PatroniClusterModel
import PatroniSupport

enum StatusQuery {
    /// The query for the server's role, timeline and LSNs, as one row. It calls functions instead of views, which
    /// avoids permission checks and joins. It must take no lock that clients do not need: `pg_control_checkpoint()`, for
    /// example, waits while a checkpoint syncs the control file.
    ///
    /// The search for a recovery conflict is skipped only if the server has replayed all that it is streaming. Without a
    /// WAL receiver, the received LSN is null or unrelated to the WAL that remains to be replayed.
    static let statement = PreparedStatement(
        "patroni_status",
        """
        SELECT pg_is_in_recovery() AS in_recovery,
         CASE WHEN pg_is_in_recovery() THEN NULL
          ELSE ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::bigint END AS timeline,
         CASE WHEN pg_is_in_recovery() THEN NULL ELSE pg_current_wal_flush_lsn() END AS written,
         CASE WHEN pg_is_in_recovery() THEN NULL ELSE pg_current_wal_insert_lsn() END AS inserted,
         pg_last_wal_replay_lsn() AS replayed, pg_last_wal_receive_lsn() AS received,
         CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END AS is_paused,
         \(SQLRow.epochMicrosecondsSQL("pg_last_xact_replay_timestamp()")) AS replayed_time,
         r.status AS receiver, r.written_lsn AS receiver_written, r.latest_end_lsn AS latest_end,
         CASE WHEN r.latest_end_lsn IS NULL THEN NULL ELSE r.received_tli END AS received_timeline,
         r.sender_host, r.sender_port, current_setting('restore_command') AS restore_command,
         \(SQLRow.epochMicrosecondsSQL("pg_postmaster_start_time()")) AS started, \(SQLRow.epochMicrosecondsSQL("pg_conf_load_time()")) AS reloaded,
         current_setting('server_version_num') AS version,
         current_setting('recovery_min_apply_delay') AS apply_delay,
         CASE WHEN pg_is_in_recovery()
          AND (r.status = 'streaming' AND pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn()) IS NOT TRUE
          THEN EXISTS (\(RecoveryConflict.blockedReplayQuery)) END AS is_blocked
         FROM pg_stat_get_wal_receiver() AS r
        """)

    struct Snapshot {
        var server: RunningServer
        /// The timeline that is being received, or nil until the WAL receiver has had a message from its upstream.
        var receivedTimeline: Timeline?
        /// The primary's WAL insert LSN, which includes WAL that is not yet on disk.
        var insertLSN: LSN?
        /// The time at which this session last read the configuration files.
        var lastReloadTime: WallTime?
        /// A replica's `recovery_min_apply_delay` with its unit, or nil if replay is not delayed.
        var applyDelay: String?

        init?(_ row: SQLRow) {
            func timeline(_ name: String) -> Timeline? { row.int(name).flatMap { Timeline(number: $0) } }
            receivedTimeline = timeline("received_timeline")
            insertLSN = row.lsn("inserted")
            lastReloadTime = row.time("reloaded")
            guard let version = row.int("version") else { return nil }
            let recovery: RunningServer.RecoveryState
            if row.bool("in_recovery") {
                recovery = .standby(Self.progress(row))
                applyDelay = row["apply_delay"] == "0" ? nil : row["apply_delay"]
            } else {
                guard let written = row.lsn("written") else { return nil }
                recovery = .primary(position: written)
            }
            server = RunningServer(
                recovery: recovery, timeline: timeline("timeline"), version: Int(version),
                postmasterStartTime: row.time("started"))
        }

        private static func progress(_ row: SQLRow) -> StandbyProgress {
            let received = [row.lsn("received"), row.lsn("receiver_written")].compactMap { $0 }.max()
            let isStreaming = row["receiver"] == "streaming"
            var state: String?
            if isStreaming {
                state = "streaming"
            } else if row["restore_command"]?.isEmpty == false {
                state = "in archive recovery"
            }
            var upstream: Endpoint?
            if isStreaming, let host = row["sender_host"], let port = row.int("sender_port") {
                upstream = Endpoint(host: host, port: Int(port))
            }
            var progress = StandbyProgress(
                received: received, replayed: row.lsn("replayed") ?? .zero, replicationState: state,
                upstream: upstream, isReplayPaused: row.bool("is_paused"), replayedTimestamp: row.time("replayed_time"),
                latestUpstreamLSN: row.lsn("latest_end"))
            if row.bool("is_blocked") { progress.isReplayBlocked = true }
            return progress
        }
    }
}

extension WalSender {
    static let statement = PreparedStatement(
        "patroni_walsenders",
        """
        SELECT w.pid, (SELECT rolname FROM pg_authid WHERE oid = a.usesysid) AS usename, a.application_name,
         host(a.client_addr) AS client_addr, w.state, w.sync_state, w.sync_priority,
         w.write_lsn, w.flush_lsn, w.replay_lsn
         FROM pg_stat_get_wal_senders() AS w, pg_stat_get_activity(w.pid) AS a ORDER BY a.backend_start, w.pid
        """)

    init(_ row: SQLRow) {
        self.init(
            pid: Int32(clamping: row.int("pid") ?? 0), user: row["usename"],
            applicationName: row["application_name"] ?? "", clientAddress: row["client_addr"], state: row["state"],
            syncState: row["sync_state"], syncPriority: Int(row.int("sync_priority") ?? 0),
            written: row.lsn("write_lsn"), flushed: row.lsn("flush_lsn"), replayed: row.lsn("replay_lsn"))
    }
}
