// Reconciles the server's replication slots with the desired slots (HA-278 to HA-282).

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// The result of one pass of reconciling the server's replication slots with the desired slots.
struct SlotReconciliationResult: Sendable, Hashable {
    var performedActions: [SlotAction] = []
    /// Error messages for the agent's log. The next pass retries the failed actions.
    var failures: [String] = []
    /// The reason why each desired slot is missing or unusable, keyed by slot name.
    var problemsBySlotName: [String: String] = [:]
    /// The names of the replica's logical slots whose required WAL is no longer in `pg_wal`. They can be repaired only
    /// by copying them from the primary again.
    var slotsMissingWAL: [String] = []
    /// The oldest LSN in `pg_wal` on a replica that has logical slots.
    var oldestWAL: LSN?
    /// The LSNs of the existing slots, for the DCS status key (HA-288).
    var slotLSNs: [String: LSN] = [:]
    /// The logical slots that a replica must copy from the primary.
    var slotsToCopy: [String] = []
    /// The `catalog_xmin` of each logical slot on a replica.
    var catalogXmins: [String: TransactionID] = [:]
    /// The names of the failover slots left over from this replica's time as the primary. See
    /// ``SlotReconciler/dropStaleFailoverSlots(_:resyncedFrom:_:_:by:time:)``.
    var staleFailoverSlots: [String] = []

    /// Whether the pass created a slot.
    var hasCreatedSlot: Bool {
        performedActions.contains { action in
            switch action {
            case .createPhysical, .createLogical: true
            case .drop, .advancePhysical, .advanceLogical: false
            }
        }
    }
}

extension SlotReconciliationResult {
    fileprivate mutating func record(_ error: SQLError, of action: SlotAction) {
        failures.append("\(SlotReconciler.failureMessage(action)): \(error)")
        switch action {
        case .createPhysical, .createLogical: problemsBySlotName[action.slotName] = "could not be created: \(error)"
        // SQLSTATE 58P01 is undefined_file, which means that a WAL segment is missing.
        case .advanceLogical where error.sqlState == "58P01": slotsMissingWAL.append(action.slotName)
        case .advanceLogical: problemsBySlotName[action.slotName] = "could not be advanced: \(error)"
        case .drop, .advancePhysical: break
        }
    }
}

enum SlotReconciler {
    /// A query that lists the replication slots and reports whether the server is in recovery. It returns one row even
    /// if there are no slots. Temporary slots are omitted (HA-283). Failover slots are listed only if they are
    /// unsynchronized slots on a replica, because PostgreSQL 17 manages the others itself.
    private static let slotsQuery = PreparedStatement(
        "patroni_slots",
        """
        SELECT pg_catalog.pg_is_in_recovery(), slot_name, slot_type, active, restart_lsn, xmin IS NOT NULL, wal_status,
         database, plugin, confirmed_flush_lsn, catalog_xmin, pg_catalog.to_jsonb(slot)->>'failover'
        FROM (SELECT 1) AS always LEFT JOIN pg_catalog.pg_replication_slots AS slot
        ON NOT temporary AND (pg_catalog.to_jsonb(slot)->>'failover' IS DISTINCT FROM 'true'
         OR pg_catalog.to_jsonb(slot)->>'synced' = 'false' AND pg_catalog.pg_is_in_recovery())
        """)

    static func fetchSlots(
        _ connection: SQLConnection, by deadline: Moment
    ) async throws(SQLError) -> (slots: [ExistingSlot], leftovers: [String], isPrimary: Bool) {
        let rows = try await connection.query(slotsQuery, by: deadline)
        let leftovers = rows.filter { $0[11] == "true" && $0[3] == "f" }.compactMap { $0[1] }
        let slots = rows.compactMap { row -> ExistingSlot? in
            guard let name = row[1], row[11] != "true" else { return nil }
            let isLogical = row[2] == "logical"
            return ExistingSlot(
                name: name, kind: isLogical ? .logical(database: row[7] ?? "", plugin: row[8] ?? "") : .physical,
                isActive: row[3] == "t", restartLSN: row[4].flatMap { LSN($0) },
                confirmedLSN: row[9].flatMap { LSN($0) }, holdsBackVacuum: row[5] == "t",
                isLost: row[6] == "lost", catalogXmin: TransactionID(row[10]))
        }
        return (slots, leftovers, rows.first?[0] == "f")
    }

    /// Opens a connection to a database on this server.
    typealias ConnectionFactory = @Sendable (_ database: String) async throws(SQLError) -> SQLConnection

    /// A callback that returns the names of the slots that are no longer desired but must not be dropped yet. It
    /// receives all existing slots except those in `ignore_slots`.
    typealias RetentionFilter = @Sendable (_ slots: [ExistingSlot]) async -> Set<String>

    /// A callback that receives the names of the existing slots, and returns those of the slots that must not be created.
    typealias SuspensionFilter = @Sendable (_ existing: Set<String>) async -> Set<String>

    /// Runs one pass: reads the slots, plans the actions and performs them. A failed action does not prevent the
    /// others. Each logical slot needs a connection to its own database, so logical slots are neither created nor
    /// advanced if `open` is nil.
    static func reconcile(
        _ desired: DesiredSlots, ignored: IgnoredSlots, isPaused: Bool, mayCleanHorizons: Bool,
        _ connection: SQLConnection, by deadline: Moment, open: ConnectionFactory? = nil, spare: RetentionFilter? = nil,
        suspended: SuspensionFilter? = nil
    ) async throws(SQLError) -> SlotReconciliationResult {
        let (slots, leftovers, isPrimary) = try await fetchSlots(connection, by: deadline)
        var result = SlotReconciliationResult()
        result.staleFailoverSlots = leftovers
        for slot in slots { result.slotLSNs[slot.name] = slot.confirmedLSN ?? slot.restartLSN }
        if !isPrimary {
            result.slotsToCopy = SlotPlan.missingLogicalSlots(desired, existing: slots)
            for slot in slots where desired.logical[slot.name] != nil {
                result.catalogXmins[slot.name] = slot.catalogXmin
            }
            let copies = slots.filter { desired.logical[$0.name]?.kind == $0.kind && !$0.isLost }
            if !copies.isEmpty, let oldest = await oldestWAL(connection, by: deadline) {
                result.oldestWAL = oldest
                result.slotsMissingWAL = copies.filter { $0.restartLSN ?? oldest < oldest }.map(\.name)
            }
        }
        let spared = await spare?(slots.filter { !ignored.matches($0, isPrimary: isPrimary) }) ?? []
        let actions = SlotPlan.actions(
            desired: desired, existing: slots, ignored: ignored, isPaused: isPaused,
            mayDropSlotsHoldingBackVacuum: mayCleanHorizons,
            isPrimary: isPrimary, spared: spared)
        let suspendedNames = await suspended?(Set(slots.map(\.name))) ?? []
        for action in actions where !result.slotsMissingWAL.contains(action.slotName) {
            if case .createLogical(let name, _) = action, suspendedNames.contains(name) {
                result.problemsBySlotName[name] = SuspendedSlots.problem
                result.failures.append("logical slot \"\(name)\" \(SuspendedSlots.problem)")
                continue
            }
            do throws(SQLError) {
                if try await perform(action, connection, by: deadline, open: open) {
                    result.performedActions.append(action)
                } else {
                    result.failures.append("\(failureMessage(action)): the slot is active")
                }
            } catch {
                result.record(error, of: action)
                // The error might come from a connection to another database, so the pass ends only if the main
                // connection is closed.
                if await !connection.isOpen { break }
            }
        }
        if !result.performedActions.isEmpty, let refreshed = try? await fetchSlots(connection, by: deadline) {
            // Rebuild the slot LSNs, so that they reflect the slots that were just created, advanced or dropped.
            result.slotLSNs = [:]
            for slot in refreshed.slots { result.slotLSNs[slot.name] = slot.confirmedLSN ?? slot.restartLSN }
        }
        return result
    }

    /// Returns the start LSN of the oldest segment in `pg_wal`. A slot copied from the primary can need older WAL, and
    /// `wal_status` does not show that.
    private static func oldestWAL(_ connection: SQLConnection, by deadline: Moment) async -> LSN? {
        let sql = """
            SELECT pg_catalog.min(pg_catalog.substr(name, 9) COLLATE "C"),
             pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size'))
            FROM pg_catalog.pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'
            """
        guard let row = try? await connection.query(sql, by: deadline).first,
            let number = row[0].flatMap({ UInt64($0, radix: 16) }), let size = row[1].flatMap({ UInt64($0) })
        else { return nil }
        // The name contains the high 32 bits of the LSN and the segment number within that range.
        return LSN((number & ~0xFFFF_FFFF) &+ (number & 0xFFFF_FFFF) &* size)
    }

    private static func perform(
        _ action: SlotAction, _ connection: SQLConnection, by deadline: Moment, open: ConnectionFactory?
    ) async throws(SQLError) -> Bool {
        switch action {
        case .createPhysical(let name):
            // The slot reserves WAL immediately, so that it is retained for a member that connects later.
            _ = try await connection.query(
                """
                SELECT pg_catalog.pg_create_physical_replication_slot($1, true) WHERE NOT EXISTS
                (SELECT 1 FROM pg_catalog.pg_replication_slots WHERE slot_type = 'physical' AND slot_name = $1)
                """, [name], by: deadline)
            return true
        case .drop(let name, _):
            let rows = try await connection.query(
                """
                SELECT pg_catalog.pg_drop_replication_slot(slot_name) FROM pg_catalog.pg_replication_slots
                WHERE slot_name = $1 AND NOT active
                """, [name], by: deadline)
            return !rows.isEmpty
        case .createLogical(let name, let slot):
            try await runInDatabase(
                slot.database, "SELECT pg_catalog.pg_create_logical_replication_slot($1, $2)", [name, slot.plugin],
                open, by: deadline)
            return true
        case .advanceLogical(let name, let database, let position):
            // Advance the slot only if replay has reached it. A newly copied slot can be ahead of replay, and
            // PostgreSQL refuses to move a slot backward.
            let sql = """
                SELECT pg_catalog.pg_replication_slot_advance(slot_name, $2::pg_lsn) FROM pg_catalog.pg_replication_slots
                WHERE slot_name = $1 AND confirmed_flush_lsn <= pg_catalog.pg_last_wal_replay_lsn()
                """
            try await runInDatabase(database, sql, [name, position.description], open, by: deadline)
            return true
        case .advancePhysical(let name, let position):
            _ = try await connection.query(
                "SELECT pg_catalog.pg_replication_slot_advance($1, $2::pg_lsn)", [name, position.description],
                by: deadline)
            return true
        }
    }

    private static func runInDatabase(
        _ database: String, _ sql: String, _ values: [String?], _ open: ConnectionFactory?, by deadline: Moment
    ) async throws(SQLError) {
        guard let connection = try await open?(database) else { return }
        do throws(SQLError) { _ = try await connection.query(sql, values, by: deadline) } catch {
            await connection.close()
            throw error
        }
        await connection.close()
    }

    fileprivate static func failureMessage(_ action: SlotAction) -> String {
        switch action {
        case .createPhysical(let name): "Failed to create physical replication slot '\(name)'"
        case .createLogical(let name, let slot):
            "Failed to create logical replication slot '\(name)' plugin='\(slot.plugin)' in database \(slot.database)"
        case .drop(let name, _): "Failed to drop replication slot '\(name)'"
        case .advancePhysical(let name, let position), .advanceLogical(let name, _, let position):
            "Failed to advance replication slot '\(name)' to \(position)"
        }
    }
}
