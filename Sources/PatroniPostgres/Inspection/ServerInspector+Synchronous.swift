// Queries the primary for the state of its synchronous standbys.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport

extension ServerInspector {
    /// Queries `synchronous_standby_names`, the primary's flush LSN and the WAL senders. A session reloads its settings
    /// only between statements, so a standby that has reached this LSN has all WAL that was written before the setting
    /// was read (HA-182). The LSN is read before the senders, because they depend on it laterally.
    ///
    /// The slot is needed to verify a standby's identity, because any client can choose its `application_name`.
    private static let synchronousQuery = PreparedStatement(
        "patroni_synchronous",
        """
        SELECT current_setting('synchronous_standby_names') AS names, current_setting('synchronous_commit') AS level,
         flushed AS position, txid_current_snapshot() AS snapshot, sender.*
        FROM pg_current_wal_flush_lsn() AS flushed LEFT JOIN LATERAL (
         SELECT w.pid, a.backend_start, a.application_name, w.state, w.sync_state, w.sent_lsn, w.write_lsn, w.flush_lsn, w.replay_lsn,
          (SELECT slot_name FROM pg_get_replication_slots() WHERE active_pid = w.pid LIMIT 1) AS slot,
          (SELECT string_agg(slot_name, ',') FROM pg_get_replication_slots()) AS slots
         FROM pg_stat_get_wal_senders() AS w, pg_stat_get_activity(w.pid) AS a WHERE flushed IS NOT NULL OFFSET 0
        ) AS sender ON true ORDER BY sender.backend_start, sender.pid
        """)

    /// Returns the state of synchronous replication. Throws on a replica.
    func synchronousStatus(by deadline: Moment) async throws(SQLError) -> SynchronousStatus {
        let rows = try await query(Self.synchronousQuery, by: deadline)
        if let flushed = rows.first?.lsn("position"), flushed != lastFlush?.lsn, let snapshot = rows.first?["snapshot"]
        {
            lastFlush = (flushed, snapshot)
        }
        return SynchronousStatus(
            standbyNames: rows.first?["names"] ?? "", synchronousCommitLevel: rows.first?["level"] ?? "on",
            endOfWAL: rows.first?.lsn("position") ?? .zero,
            streams: rows.filter { $0["pid"] != nil }.map(StandbyStream.init))
    }
}

extension ServerInspector {
    /// Returns whether a transaction has committed since the flush LSN reached `flushed`. Only `synchronous_commit = off` allows
    /// that. The result is false unless ``synchronousStatus(by:)`` has seen that LSN.
    func hasCommitted(sinceFlushOf flushed: LSN, by deadline: Moment) async -> Bool {
        guard let lastFlush, lastFlush.lsn == flushed else { return false }
        return await hasCommitted(since: lastFlush.snapshot, by: deadline)
    }

    /// Without a response, the result is true, because such commits cannot be ruled out.
    func hasCommitted(since snapshot: String, by deadline: Moment) async -> Bool {
        let sql = """
            SELECT 1 FROM (SELECT txid_snapshot_xip($1::txid_snapshot) UNION ALL
             SELECT generate_series(txid_snapshot_xmax($1), txid_snapshot_xmax(txid_current_snapshot()) - 1)) AS s (xid)
            WHERE txid_status(xid) = 'committed' LIMIT 1
            """
        return (try? await query(sql, [snapshot], by: deadline))?.isEmpty != true
    }
}

extension StandbyStream {
    fileprivate init(_ row: SQLRow) {
        let name = MemberName(row["application_name"] ?? "")
        let slots = (row["slots"] ?? "").split(separator: ",")
        // A diverged replica briefly streams the end of the old timeline, and reports an LSN beyond it.
        let hasDiverged = row.lsn("flush_lsn") ?? .zero > row.lsn("sent_lsn") ?? .zero
        self.init(
            name: name, isStreaming: row["state"] == "streaming" && !hasDiverged,
            syncState: row["sync_state"] ?? "async",
            written: row.lsn("write_lsn"), flushed: row.lsn("flush_lsn"), replayed: row.lsn("replay_lsn"),
            isOtherClientUsingMemberName: row["slot"] != name.slotName && slots.contains { $0 == name.slotName })
    }
}
