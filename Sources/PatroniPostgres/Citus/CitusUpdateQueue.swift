// Schedules changes to `pg_dist_node` and limits how long clients are blocked. This code uses no clock and no SQL.

import PatroniClusterModel
import PatroniSupport

/// A queue that applies one change at a time, because Citus locks the table for each change.
///
/// During a switchover, a worker sends three notices (``CitusNotice``). The first opens a transaction that hides the
/// worker's primary, and the last commits it. Statements that need the worker block until then and are routed to the
/// new primary (HA-333).
struct CitusUpdateQueue: Sendable {
    struct Update: Sendable, Hashable {
        let id: Int
        let desired: CitusTopology
        /// The notice that caused the update, or nil if the periodic comparison caused it.
        let notice: CitusWorkerNotification?

        /// Whether the transaction stays open for the next notice.
        var keepsTransactionOpen: Bool { notice.map { $0.kind != .afterPromote } ?? false }
        var hidesPrimary: Bool { notice?.kind == .beforeDemote }
        var cooldown: Duration { notice?.cooldown ?? .seconds(10) }
    }

    struct OpenTransaction: Sendable, Hashable {
        var group: Int
        /// The time at which the transaction is rolled back and the blocked clients receive errors.
        var deadline: Moment
    }

    enum Step: Sendable, Hashable {
        case idle
        case wait(until: Moment)
        case change(Update)
        case rollBack
    }

    /// The pending updates, at most one per group, oldest first.
    private(set) var updates: [Update] = []
    private(set) var transaction: OpenTransaction?
    private var lastNoticeTimes: [Int: Moment] = [:]
    private var lastID = 0

    /// Queues the update for a worker's notice and returns its ID.
    mutating func enqueue(_ notice: CitusWorkerNotification, _ desired: CitusTopology, at now: Moment) -> Int {
        lastNoticeTimes[desired.group] = now
        return add(desired, notice)
    }

    /// Queues an update for each group. `seen` is the time at which the DCS was read. A group is skipped if its worker
    /// has sent a notice since then, or if the change announced by a notice is incomplete.
    mutating func reconcile(_ all: [CitusTopology], readAt seen: Moment) {
        for desired in all where transaction?.group != desired.group {
            if let noticed = lastNoticeTimes[desired.group], noticed >= seen { continue }
            if updates.contains(where: { $0.desired.group == desired.group && $0.notice != nil }) { continue }
            _ = add(desired, nil)
        }
    }

    private mutating func add(_ desired: CitusTopology, _ notice: CitusWorkerNotification?) -> Int {
        lastID += 1
        let update = Update(id: lastID, desired: desired, notice: notice)
        if let index = updates.firstIndex(where: { $0.desired.group == desired.group }) {
            updates[index] = update
        } else {
            updates.append(update)
        }
        return lastID
    }

    /// Returns the next step. While a transaction is open, only updates for its group are applied. Otherwise the
    /// coordinator's update has priority.
    func nextStep(at now: Moment) -> Step {
        if let transaction {
            if let update = updates.first(where: { $0.desired.group == transaction.group }) { return .change(update) }
            return now >= transaction.deadline ? .rollBack : .wait(until: transaction.deadline)
        }
        let first = updates.first { $0.desired.group == CitusGroup.coordinator } ?? updates.first
        return first.map(Step.change) ?? .idle
    }

    /// Removes an update that was applied or has failed. `isOpen` is true if its transaction is still open.
    mutating func finish(_ update: Update, isOpen: Bool, at now: Moment) {
        updates.removeAll { $0.id == update.id }
        transaction =
            isOpen ? OpenTransaction(group: update.desired.group, deadline: now + (update.notice?.timeout ?? .zero)) : nil
    }

    /// Records that the agent or the server rolled back the transaction.
    mutating func clearTransaction() { transaction = nil }
}
