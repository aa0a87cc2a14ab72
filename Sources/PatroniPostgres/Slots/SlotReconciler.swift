// Reconciles the server's replication slots with the desired slots (HA-278 to HA-282).

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniSupport

/// The result of one pass of reconciling the server's replication slots with the desired slots.
struct SlotReconciliationResult: Sendable, Hashable {
    var performedActions: [SlotAction] = []
    /// Error messages for the agent's log. The next pass retries the failed actions.
    var failures: [String] = []
    /// The reason why each desired slot is missing or unusable, keyed by slot name.
    var problemsBySlotName: [String: SlotProblem] = [:]
    /// The names of the replica's logical slots whose required WAL is not in `pg_wal`.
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
    /// The slots at the start of the pass.
    var existing: [ExistingSlot] = []
    var isPrimary = false
    /// See ``Member/slotsWithoutPosition``.
    var slotsWithoutPosition: [String] = []

    /// The WAL that the replica's logical slots require, and that precedes its oldest segment.
    var missingWAL: Range<LSN>? {
        let first = existing.filter { slotsMissingWAL.contains($0.name) }.compactMap(\.restartLSN).min()
        guard let first, let oldestWAL, first < oldestWAL else { return nil }
        return first..<oldestWAL
    }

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
    /// A logical slot has no position until its creation is complete, or once it is invalidated, so that no replica
    /// copies it then.
    fileprivate mutating func recordPositions(of slots: [ExistingSlot], _ desired: DesiredSlots, isPrimary: Bool) {
        for slot in slots where !slot.isFailover {
            let isPermanent = desired.logical[slot.name]?.kind == slot.kind
            if isPermanent, slot.isLost {
                problemsBySlotName[slot.name] =
                    isPrimary
                    ? SlotProblem(
                        "has been invalidated, so its consumer has missed changes",
                        remedy: SlotReconciler.replacementAdvice)
                    : SlotProblem(
                        "has been invalidated", remedy: "The agent copies it again if the primary has a valid slot")
                continue
            }
            slotLSNs[slot.name] = slot.kind == .physical ? slot.restartLSN : slot.confirmedLSN
            guard isPermanent, slot.confirmedLSN == nil else { continue }
            problemsBySlotName[slot.name] = SlotProblem(
                "is being created", remedy: "Wait until the open transactions have ended")
        }
    }

    /// Reports the slots in a primary's history that no longer exist.
    fileprivate mutating func recordHistory(_ history: Set<String>, _ desired: DesiredSlots) {
        slotsWithoutPosition = history.subtracting(slotLSNs.keys).sorted()
        for name in slotsWithoutPosition where !existing.contains(where: { $0.name == name }) {
            guard let slot = desired.logical[name] else { continue }
            let problem = SlotProblem(
                "was not created again, because its consumer could skip commits",
                remedy: """
                    Run "SELECT pg_create_logical_replication_slot('\(name)', \(SQLQuoting.literal(slot.plugin)))" in \
                    database "\(slot.database)", adding any options that the slot had, and then resynchronize the consumer
                    """)
            problemsBySlotName[name] = problem
            failures.append("logical slot \"\(name)\" \(problem)")
        }
    }

    fileprivate mutating func record(_ error: SQLError, of action: SlotAction) {
        failures.append("\(SlotReconciler.failureMessage(action)): \(error)")
        switch action {
        case .createPhysical, .createLogical:
            problemsBySlotName[action.slotName] = SlotProblem(Redaction.redactText("could not be created: \(error)"))
        // SQLSTATE 58P01 is undefined_file, which means that a WAL segment is missing.
        case .advanceLogical where error.sqlState == "58P01": slotsMissingWAL.append(action.slotName)
        case .advanceLogical:
            problemsBySlotName[action.slotName] = SlotProblem(Redaction.redactText("could not be advanced: \(error)"))
        case .drop, .advancePhysical: break
        }
    }
}

enum SlotReconciler {
    static let replacementAdvice =
        "Drop the slot, wait until the agent has created it again, and then resynchronize the consumer"

    /// A query that lists the replication slots and reports whether the server is in recovery. It returns one row even
    /// if there are no slots. Temporary slots are omitted (HA-283).
    private static let slotsQuery = PreparedStatement(
        "patroni_slots",
        """
        SELECT pg_catalog.pg_is_in_recovery(), slot_name, slot_type, active, restart_lsn, xmin IS NOT NULL, wal_status,
         database, plugin, confirmed_flush_lsn, catalog_xmin, pg_catalog.to_jsonb(slot)->>'failover',
         pg_catalog.to_jsonb(slot)->>'synced', pg_catalog.current_setting('max_slot_wal_keep_size') <> '-1'
        FROM (SELECT 1) AS always LEFT JOIN pg_catalog.pg_replication_slots AS slot ON NOT temporary
        """)

    /// The statements of `reader` are not logged. It might be unable to log in while `connection` still works.
    static func fetchSlots(
        _ connection: SQLConnection, preferring reader: ServerInspector? = nil, by deadline: Moment
    ) async throws(SQLError) -> (slots: [ExistingSlot], leftovers: [String], isPrimary: Bool) {
        let polled = try? await reader?.query(slotsQuery, by: deadline - .seconds(3))
        let rows = if let polled { polled } else { try await connection.query(slotsQuery, by: deadline) }
        let leftovers = rows.filter { $0[0] == "t" && $0[11] == "true" && $0[3] == "f" && $0[12] == "false" }.compactMap
        { $0[1] }
        let slots = rows.compactMap { row -> ExistingSlot? in
            guard let name = row[1] else { return nil }
            let isLogical = row[2] == "logical"
            var slot = ExistingSlot(
                name: name, kind: isLogical ? .logical(database: row[7] ?? "", plugin: row[8] ?? "") : .physical,
                isActive: row[3] == "t", restartLSN: row[4].flatMap { LSN($0) },
                confirmedLSN: row[9].flatMap { LSN($0) }, holdsBackVacuum: row[5] == "t",
                isLost: row[6] == "lost", catalogXmin: TransactionID(row[10]))
            slot.isFailover = row[11] == "true"
            slot.isBounded = row[13] == "t" && !slot.isLost
            return slot
        }
        return (slots, leftovers, rows.first?[0] == "f")
    }

    /// A callback that returns the names of the slots that are no longer desired but must not be dropped yet. It
    /// receives all existing slots except those in `ignore_slots`.
    typealias RetentionFilter = @Sendable (_ slots: [ExistingSlot]) async -> Set<String>

    /// A callback that records the existing slots in the ``LogicalSlotHistory``, and returns its names.
    typealias HistoryUpdate = @Sendable (_ existing: [ExistingSlot], _ isPrimary: Bool) async -> Set<String>

    /// Runs one pass: reads the slots, plans the actions and performs them. A failed action does not prevent the
    /// others. Logical slots are created and advanced by `worker`, for which the pass waits only briefly.
    static func reconcile(
        _ desired: DesiredSlots, ignored: IgnoredSlots, isPaused: Bool, mayCleanHorizons: Bool,
        _ connection: SQLConnection, by deadline: Moment, pollingWith reader: ServerInspector? = nil,
        worker: LogicalSlotWorker? = nil, spare: RetentionFilter? = nil, updateHistory: HistoryUpdate? = nil
    ) async throws(SQLError) -> SlotReconciliationResult {
        let (all, leftovers, isPrimary) = try await fetchSlots(connection, preferring: reader, by: deadline)
        let slots = all.filter { !$0.isFailover }
        let history = await updateHistory?(all, isPrimary) ?? []
        var result = SlotReconciliationResult()
        (result.existing, result.isPrimary, result.staleFailoverSlots) = (all, isPrimary, leftovers)
        if !isPrimary {
            result.slotsToCopy = SlotPlan.missingLogicalSlots(desired, existing: slots)
            for slot in slots where desired.logical[slot.name] != nil {
                result.catalogXmins[slot.name] = slot.catalogXmin
            }
        }
        // A promoted replica can have such a copy too.
        let idle = slots.filter {
            desired.logical[$0.name]?.kind == $0.kind && !$0.isLost && !(isPrimary && $0.isActive)
        }
        if !idle.isEmpty, let oldest = await oldestWAL(connection, by: deadline) {
            let names = idle.filter { $0.restartLSN ?? oldest < oldest }.map(\.name)
            if !isPrimary { (result.oldestWAL, result.slotsMissingWAL) = (oldest, names) }
            for name in names where isPrimary {
                result.problemsBySlotName[name] = SlotProblem(
                    "requires WAL that this primary does not have",
                    remedy: "\(replacementAdvice). If the former primary still has the slot, switch back to it instead")
            }
        }
        let spared = await spare?(slots.filter { !ignored.matches($0, isPrimary: isPrimary) }) ?? []
        let actions = SlotPlan.actions(
            desired: desired, existing: all, ignored: ignored, isPaused: isPaused,
            mayDropSlotsHoldingBackVacuum: mayCleanHorizons,
            isPrimary: isPrimary, spared: spared, history: history)
        var logicalActions: [SlotAction] = []
        for action in actions where !result.slotsMissingWAL.contains(action.slotName) {
            if action.database != nil {
                logicalActions.append(action)
                continue
            }
            do throws(SQLError) {
                if try await perform(action, connection, by: deadline) {
                    result.performedActions.append(action)
                } else {
                    result.failures.append("\(failureMessage(action)): the slot is active")
                }
            } catch {
                result.record(error, of: action)
                if await !connection.isOpen { break }
            }
        }
        let outcomes = await worker?.perform(
            logicalActions, keeping: { isNeeded($0, desired, isPrimary: isPrimary) }, within: .seconds(2))
        for outcome in outcomes ?? [] {
            if let error = outcome.error {
                result.record(error, of: outcome.action)
            } else {
                result.performedActions.append(outcome.action)
            }
        }
        let hasChanged = !result.performedActions.isEmpty || !logicalActions.isEmpty
        let refreshed = hasChanged ? try? await fetchSlots(connection, by: deadline) : nil
        result.recordPositions(of: refreshed?.slots ?? slots, desired, isPrimary: isPrimary)
        if isPrimary { result.recordHistory(history, desired) }
        return result
    }

    private static func isNeeded(_ action: SlotAction, _ desired: DesiredSlots, isPrimary: Bool) -> Bool {
        let slot = desired.logical[action.slotName]
        if case .createLogical(_, let requested) = action { return isPrimary && slot?.kind == requested.kind }
        return !isPrimary && slot?.database == action.database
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
            let name = row[0], let size = row[1].flatMap({ UInt64($0) })
        else { return nil }
        return LSN(startOfSegment: name, size: size)
    }

    private static func perform(
        _ action: SlotAction, _ connection: SQLConnection, by deadline: Moment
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
        case .createLogical, .advanceLogical: return false
        case .advancePhysical(let name, let position):
            _ = try await connection.query(
                "SELECT pg_catalog.pg_replication_slot_advance($1, $2::pg_lsn)", [name, position.description],
                by: deadline)
            return true
        }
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
