// The write with which the agent tests a primary's storage and replication.

import PatroniPlatform
import PatroniSupport

enum TestWrite {
    /// Commits an empty logical message, which needs no table.
    static let statement = "SELECT pg_catalog.pg_logical_emit_message(true, 'patroni', '')"

    private static let pollInterval: Duration = .milliseconds(100)
    /// PostgreSQL 17 has renamed wait events such as `WALSync` to `WalSync`.
    private static let blockedWritesQuery = """
        SELECT 1 FROM pg_catalog.pg_stat_get_activity(NULL)
        WHERE application_name IN ($1, $2, $3) AND backend_xid IS NOT NULL AND wait_event ILIKE 'wal%' LIMIT 1
        """

    /// Returns whether an earlier write of the agent still waits for the disk shortly before `deadline`.
    ///
    /// Start no test write if it does. A backend that is flushing WAL ignores cancel requests and keeps its connection
    /// slot, so repeated tests would use up `max_connections`, including the slots that are reserved for superusers.
    static func remainsBlocked(
        until deadline: Moment, time: any TimeSource, query: (String, [String?]) async throws(SQLError) -> [SQLRow]
    ) async throws(SQLError) -> Bool {
        let applicationNames = [ConnectionPurpose.heartbeat, .restAPI, .patroni].map(\.rawValue)
        while try await !query(blockedWritesQuery, applicationNames).isEmpty {
            // A query that times out closes its connection, so the last one needs some time.
            if time.now + pollInterval * 3 >= deadline { return true }
            await time.sleep(until: time.now + pollInterval)
        }
        return false
    }
}
