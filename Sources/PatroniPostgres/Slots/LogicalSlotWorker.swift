// Creates and advances logical slots in the background.

import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport

/// The statements have no deadline. A creation waits for the open transactions, and an advance decodes all WAL up to its
/// target, so both would start from the beginning after each timeout. A statement is cancelled when its slot is no longer
/// needed. Each database has one connection, on which its slots take turns.
@PostgresActor
final class LogicalSlotWorker {
    /// Opens a connection to a database on this server.
    typealias ConnectionFactory = @Sendable (_ database: String) async throws(SQLError) -> SQLConnection

    struct Outcome: Sendable {
        var action: SlotAction
        var error: SQLError?
    }

    private struct Queue {
        var running: SlotAction?
        var waiting: [SlotAction]
        var task: Task<Void, Never>
    }

    private let open: ConnectionFactory
    private let time: any TimeSource
    private var queues: [String: Queue] = [:]
    private var outcomes: [Outcome] = []

    init(time: any TimeSource, open: @escaping ConnectionFactory) {
        self.time = time
        self.open = open
    }

    /// Cancels the earlier actions for which `isNeeded` is false, adds `actions`, and waits up to `timeout` for the
    /// new ones. Returns the outcomes of all actions that have finished since the last call.
    func perform(_ actions: [SlotAction], keeping isNeeded: @Sendable (SlotAction) -> Bool, within timeout: Duration)
        async -> [Outcome]
    {
        for (database, queue) in queues {
            queues[database]?.waiting.removeAll { !isNeeded($0) }
            if let running = queue.running, !isNeeded(running) { queue.task.cancel() }
        }
        let (added, deadline) = (actions.filter(enqueue), time.now + timeout)
        while time.now < deadline, !Task.isCancelled, added.contains(where: isPending) {
            await time.sleep(until: time.now + .milliseconds(10))
        }
        return exchange(&outcomes, with: [])
    }

    /// Returns false if the slot already has an action. One that is waiting keeps its turn, and gets the new target.
    private func enqueue(_ action: SlotAction) -> Bool {
        guard let database = action.database else { return false }
        guard let queue = queues[database] else {
            queues[database] = Queue(waiting: [action], task: Task { await work(in: database) })
            return true
        }
        if queue.running?.slotName == action.slotName { return false }
        if let index = queue.waiting.firstIndex(where: { $0.slotName == action.slotName }) {
            queues[database]?.waiting[index] = action
            return false
        }
        queues[database]?.waiting.append(action)
        return true
    }

    private func isPending(_ action: SlotAction) -> Bool {
        queues.values.contains { $0.running == action || $0.waiting.contains(action) }
    }

    private func work(in database: String) async {
        var connection: SQLConnection?
        while !Task.isCancelled, let action = queues[database]?.waiting.first {
            queues[database]?.running = action
            queues[database]?.waiting.removeFirst()
            do throws(SQLError) {
                if await connection?.isOpen != true { connection = try await open(database) }
                if let connection { try await Self.execute(action, on: connection) }
                outcomes.append(Outcome(action: action))
            } catch { if !Task.isCancelled { outcomes.append(Outcome(action: action, error: error)) } }
        }
        queues[database] = nil
        // An idle connection would prevent DROP DATABASE.
        await connection?.close()
    }

    private static func execute(_ action: SlotAction, on connection: SQLConnection) async throws(SQLError) {
        switch action {
        case .createLogical(let name, let slot):
            _ = try await connection.query(
                "SELECT pg_catalog.pg_create_logical_replication_slot($1, $2)", [name, slot.plugin], by: .distantFuture)
        case .advanceLogical(let name, _, let position):
            // Advance the slot only if replay has reached it. A newly copied slot can be ahead of replay, and
            // PostgreSQL refuses to move a slot backward. After a promotion, the slot belongs to its consumer.
            let sql = """
                SELECT pg_catalog.pg_replication_slot_advance(slot_name, $2::pg_lsn) FROM pg_catalog.pg_replication_slots
                WHERE slot_name = $1 AND pg_catalog.pg_is_in_recovery()
                 AND confirmed_flush_lsn <= LEAST($2::pg_lsn, pg_catalog.pg_last_wal_replay_lsn())
                """
            _ = try await connection.query(sql, [name, position.description], by: .distantFuture)
        case .createPhysical, .advancePhysical, .drop: break
        }
    }
}

extension SlotAction {
    /// The database in which the action must run, or nil if it can run in any.
    var database: String? {
        switch self {
        case .createLogical(_, let slot): slot.database
        case .advanceLogical(_, let database, _): database
        case .createPhysical, .advancePhysical, .drop: nil
        }
    }
}
