// Queries the primary for the state of its synchronous standbys.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport

extension ServerInspector {
    /// Queries `synchronous_standby_names` and the primary's flush LSN. This query runs before the WAL senders are
    /// queried, so a standby that has reached this LSN has all WAL that was written before the setting was read
    /// (HA-182).
    private static let settingsQuery = PreparedStatement(
        "patroni_synchronous",
        """
        SELECT current_setting('synchronous_standby_names') AS names, current_setting('synchronous_commit') AS level,
         pg_current_wal_flush_lsn() AS position, current_setting('server_version_num')::int >= 100000 AS any
        """)

    /// Queries the WAL senders together with their replication slots. The slot is needed to verify a standby's
    /// identity, because any client can choose its `application_name`.
    private static let walSendersQuery = PreparedStatement(
        "patroni_streams",
        """
        SELECT a.application_name, w.state, w.sync_state, w.write_lsn, w.flush_lsn, w.replay_lsn,
         (SELECT slot_name FROM pg_get_replication_slots() WHERE active_pid = w.pid LIMIT 1) AS slot,
         (SELECT string_agg(slot_name, ',') FROM pg_get_replication_slots()) AS slots
         FROM pg_stat_get_wal_senders() AS w, pg_stat_get_activity(w.pid) AS a ORDER BY a.backend_start, w.pid
        """)

    /// Returns the state of synchronous replication. Throws on a replica.
    func synchronousStatus(by deadline: Moment) async throws(SQLError) -> SynchronousStatus {
        let row = try await query(Self.settingsQuery, by: deadline).first
        let streams = try await query(Self.walSendersQuery, by: deadline).map(StandbyStream.init)
        return SynchronousStatus(
            standbyNames: row?["names"] ?? "", synchronousCommitLevel: row?["level"] ?? "on",
            endOfWAL: row?.lsn("position") ?? .zero,
            streams: streams, supportsQuorumCommit: row?["any"] != "f")
    }
}

extension StandbyStream {
    fileprivate init(_ row: SQLRow) {
        let name = MemberName(row["application_name"] ?? "")
        let slots = (row["slots"] ?? "").split(separator: ",")
        self.init(
            name: name, isStreaming: row["state"] == "streaming", syncState: row["sync_state"] ?? "async",
            written: row.lsn("write_lsn"), flushed: row.lsn("flush_lsn"), replayed: row.lsn("replay_lsn"),
            isOtherClientUsingMemberName: row["slot"] != name.slotName && slots.contains { $0 == name.slotName })
    }
}
