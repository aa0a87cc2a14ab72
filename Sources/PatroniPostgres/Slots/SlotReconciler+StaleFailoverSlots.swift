// Drops failover slots left over from this server's time as the primary. In PostgreSQL 17 and later, such a slot blocks
// all slot synchronization to the replica if the new primary has a failover slot of the same name.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

extension SlotReconciler {
    /// Drops each of the named slots if the leader has a failover slot of the same name, and returns the dropped names.
    /// PostgreSQL's slot synchronization re-creates them within seconds. A slot that only this server has is kept,
    /// because it might be the last copy and does not block the synchronization.
    static func dropStaleFailoverSlots(
        _ names: [String], resyncedFrom leader: Endpoint, _ server: LocalServer, _ connection: SQLConnection,
        by deadline: Moment, time: any TimeSource = SystemClock()
    ) async throws(SQLError) -> [String] {
        // Connect with the same user and database as PostgreSQL's slot synchronization.
        let source = server.connection(toLeader: ServerAddress(leader), as: server.settings.replication)
        let found = try await SQLConnection.queryOnce(
            source,
            """
            SELECT slot_name FROM pg_catalog.pg_replication_slots AS slot
            WHERE slot_name = ANY($1::name[]) AND pg_catalog.to_jsonb(slot)->>'failover' = 'true'
            """, ["{" + names.joined(separator: ",") + "}"], by: deadline, time: time)
        return try await dropUnsynchronizedSlots(found.compactMap { $0[0] }, connection, by: deadline)
    }

    /// Drops the named slots of a replica, unless they are active or synchronized. Returns the dropped names.
    static func dropUnsynchronizedSlots(_ names: [String], _ connection: SQLConnection, by deadline: Moment)
        async throws(SQLError) -> [String]
    {
        var dropped: [String] = []
        for name in names {
            let rows = try await connection.query(
                """
                SELECT pg_catalog.pg_drop_replication_slot(slot_name) FROM pg_catalog.pg_replication_slots AS slot
                WHERE slot_name = $1 AND NOT active AND pg_catalog.pg_is_in_recovery()
                 AND pg_catalog.to_jsonb(slot)->>'synced' = 'false'
                """, [name], by: deadline)
            if !rows.isEmpty { dropped.append(name) }
        }
        return dropped
    }
}
