// Lets the logical consumers of a primary catch up immediately before it stops, and records their final positions.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// A logical slot as it was when the primary had no more clients.
package struct FinalSlotState: Sendable, Hashable {
    package let name: String
    package let plugin: String
    package let database: String
    package let databaseOID: UInt32
    package let isTwoPhase: Bool
    /// Both positions are nil if the slot is unusable.
    package let restartLSN: LSN?
    package let confirmedLSN: LSN?

    /// Lists the logical slots. `sent_lsn` is null unless a consumer is connected.
    package static let query = """
        SELECT slot_name, plugin, database, datoid, restart_lsn, confirmed_flush_lsn, sent_lsn, wal_status = 'lost' AS is_lost,
         pg_catalog.to_jsonb(slot)->>'two_phase' = 'true' AS is_two_phase
        FROM pg_catalog.pg_replication_slots AS slot LEFT JOIN pg_catalog.pg_stat_replication ON pid = active_pid
        WHERE slot_type = 'logical' AND NOT temporary ORDER BY 1
        """
}

extension FinalSlotState {
    /// Reads a row of ``query``.
    package init(_ row: SQLRow) {
        self.init(
            name: row["slot_name"] ?? "", plugin: row["plugin"] ?? "", database: row["database"] ?? "",
            databaseOID: UInt32(clamping: row.int("datoid") ?? 0), isTwoPhase: row.bool("is_two_phase"),
            restartLSN: row.bool("is_lost") ? nil : row.lsn("restart_lsn"),
            confirmedLSN: row.bool("is_lost") ? nil : row.lsn("confirmed_flush_lsn"))
    }
}

/// Before version 17, a shutdown does not save the LSNs that consumers have confirmed, so they have to be queried. A smart
/// shutdown makes that possible: it refuses new connections, but keeps the WAL senders and the agent's session.
@PostgresActor
package final class ConsumerDrain {
    /// Longer than the 10 s between two confirmations of pg_recvlogical and the JDBC driver.
    private static let stallTimeout = Duration.seconds(15)

    private static let terminationQuery = """
        SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity
        WHERE datid IS NOT NULL AND backend_type <> 'walsender' AND pid <> pg_catalog.pg_backend_pid()
        """

    private let connections: ServerConnections
    private let time: any TimeSource
    private let log: Logger

    /// The latest reading of the last ``run(on:)``. A consumer has confirmed at least these positions.
    package private(set) var slots: [FinalSlotState] = []

    init(connections: ServerConnections, time: any TimeSource, log: Logger) {
        (self.connections, self.time, self.log) = (connections, time, log)
    }

    /// Begins the shutdown if the primary has logical slots, and waits while their connected consumers make progress.
    func run(on postmaster: Postmaster) async {
        slots = []
        var session: SQLConnection?
        do throws(SQLError) {
            let opened = try await SQLConnection.open(connections.maintenanceConnectionString, by: deadline, time: time)
            session = opened
            if try await !readSlots(opened).isEmpty, (try? postmaster.signalStop(.smart)) == false {
                try await waitForConsumers(opened)
            }
        } catch { log.warning("could not wait for the consumers of the logical slots: \(error)") }
        await session?.close()
    }

    private var deadline: Moment { time.now + Self.stallTimeout }

    private func waitForConsumers(_ session: SQLConnection) async throws(SQLError) {
        _ = try await session.query("SET synchronous_commit = local", by: deadline)
        var (end, positions, giveUpAt): (LSN?, [LSN], Moment) = (nil, [], deadline)
        while time.now < giveUpAt, !Task.isCancelled, JobToken.current.reasonToAbort(at: time.now) == nil {
            // The delay also lets a connection appear that was accepted just before the signal.
            await time.sleep(until: time.now + .milliseconds(100))
            if try await session.query(Self.terminationQuery, by: deadline).isEmpty, end == nil {
                // The commit record causes the WAL before it to be flushed and sent.
                end = try await session.query(
                    "SELECT pg_catalog.pg_current_wal_insert_lsn() AS lsn, pg_catalog.txid_current()", by: deadline
                ).first?.lsn("lsn")
            }
            let connected = try await readSlots(session).filter { $0.lsn("sent_lsn") != nil }
            guard let end else { continue }
            let current = connected.flatMap { [$0.lsn("sent_lsn"), $0.lsn("confirmed_flush_lsn")] }.map {
                min($0 ?? end, end)
            }
            if current.allSatisfy({ $0 == end }) { return }
            if exchange(&positions, with: current) != current { giveUpAt = deadline }
        }
    }

    private func readSlots(_ session: SQLConnection) async throws(SQLError) -> [SQLRow] {
        let rows = try await session.query(FinalSlotState.query, by: deadline)
        slots = rows.map(FinalSlotState.init)
        return rows
    }
}
