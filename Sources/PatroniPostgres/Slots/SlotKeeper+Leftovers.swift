// Failover slots that were made on this server while it was the primary. From 17 on PostgreSQL copies such slots to standbys, and
// refuses to copy any as long as a standby has one of the same name that is no copy.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

extension SlotKeeper {
    /// Drops those that the leader has, too: the copy takes their place within seconds. A slot that only this server has may be
    /// all that is left of it, and keeps no other from being copied. Returns the names.
    static func dropLeftovers(
        _ names: [String], madeAgainFrom leader: Endpoint, _ server: LocalServer, _ connection: SQLConnection,
        by deadline: Moment, time: any TimeSource = SystemTime()
    ) async throws(SQLError) -> [String] {
        // PostgreSQL asks for the leader's slots as this user and in this database.
        let source = server.connection(toLeader: ServerAddress(leader), as: server.settings.replication)
        let found = try await SQLConnection.ask(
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
