// Drops failover slots that were created while this server was the primary. PostgreSQL 17 and later synchronize such
// slots to replicas, but synchronize none while a replica has an unsynchronized slot of the same name.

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
        by deadline: Moment, time: any TimeSource = SystemTime()
    ) async throws(SQLError) -> [String] {
        // PostgreSQL's slot synchronization uses the same user and database.
        let source = server.connection(toLeader: ServerAddress(leader), as: server.settings.replication)
        let found = try await SQLConnection.queryOnce(
            source,
            """
            SELECT slot_name FROM pg_catalog.pg_replication_slots AS slot
            WHERE slot_name = ANY($1::name[]) AND pg_catalog.to_jsonb(slot)->>'failover' = 'true'
            """, ["{" + names.joined(separator: ",") + "}"], by: deadline, time: time)
        var dropped: [String] = []
        for name in found.compactMap({ $0[0] }) {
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
