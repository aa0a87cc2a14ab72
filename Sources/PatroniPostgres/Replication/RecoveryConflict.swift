// The queries that detect and end a conflict between WAL replay and the sessions on a replica.

import Logging
import PatroniSupport

enum RecoveryConflict {
    /// Selects the startup process if it is waiting for a session. `BufferCleanup` is the event's name in PostgreSQL 19.
    static let blockedReplayQuery = """
        SELECT pid, wait_event_type, wait_event FROM pg_catalog.pg_stat_get_activity(NULL) WHERE backend_type = 'startup'
         AND (wait_event_type IN ('Lock', 'BufferPin')
          OR wait_event IN ('RecoveryConflictSnapshot', 'RecoveryConflictTablespace', 'BufferCleanup'))
        """

    /// Terminates the sessions that can be the cause of a conflict, and returns their PIDs. Only for a lock does
    /// PostgreSQL show which sessions those are. Transactions younger than 100 ms are spared, which covers the agent's status queries.
    private static let terminationQuery = """
        SET LOCAL pgaudit.log TO DEFAULT;
        SELECT client.pid, pg_catalog.pg_terminate_backend(client.pid)
        FROM (\(blockedReplayQuery)) AS startup, pg_catalog.pg_stat_get_activity(NULL) AS client
        WHERE client.backend_type = 'client backend' AND client.pid <> pg_catalog.pg_backend_pid()
         AND (client.xact_start > pg_catalog.clock_timestamp() - interval '100 ms') IS NOT TRUE
         AND CASE WHEN startup.wait_event_type = 'Lock' THEN client.pid IN (
           SELECT held.pid FROM pg_catalog.pg_locks AS wanted JOIN pg_catalog.pg_locks AS held USING (database, relation)
           WHERE wanted.pid = startup.pid AND NOT wanted.granted AND held.granted)
          WHEN startup.wait_event = 'RecoveryConflictSnapshot' THEN client.backend_xmin IS NOT NULL
          ELSE client.backend_xmin IS NOT NULL OR client.xact_start IS NOT NULL END
        """

    /// `activity` names what has to wait for the replay.
    static func terminateSessions(
        blocking activity: String, on server: ServerInspector, by deadline: Moment, log: Logger
    ) async {
        guard await server.loginRefusal == nil,
            let rows = try? await server.openConnection(by: deadline).execute(terminationQuery, by: deadline),
            !rows.isEmpty
        else { return }
        let pids = rows.compactMap { $0[0] }.joined(separator: ", ")
        log.warning("terminated the sessions that might block WAL replay, and therefore \(activity): PID \(pids)")
    }
}
