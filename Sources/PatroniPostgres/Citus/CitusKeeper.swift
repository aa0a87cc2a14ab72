// Schedules changes to `pg_dist_node` and limits how long clients are blocked. This code uses no clock and no SQL.

import PatroniClusterModel
import PatroniSupport

/// A queue that applies one change at a time, because Citus locks the table for each change.
///
/// During a switchover, a worker sends three notices (``CitusNotice``). The first opens a transaction that hides the
/// worker's primary, and the last commits it. Statements that need the worker block until then and are routed to the
/// new primary (HA-333).
struct CitusKeeper: Sendable {
    struct Order: Sendable, Hashable {
        let number: Int
        let wanted: CitusTopology
        /// The notice that caused the update, or nil if the periodic comparison caused it.
        let notice: CitusNotice?

        /// Whether the transaction stays open for the next notice.
        var isPreparation: Bool { notice.map { $0.kind != .afterPromote } ?? false }
        var hidesPrimary: Bool { notice?.kind == .beforeDemote }
        var cooldown: Duration { notice?.cooldown ?? .seconds(10) }
    }

    struct OpenTransaction: Sendable, Hashable {
        var group: Int
        /// The time at which the transaction is rolled back and the blocked clients receive errors.
        var end: Moment
    }

    enum Step: Sendable, Hashable {
        case nothing
        case wait(until: Moment)
        case change(Order)
        case rollBack
    }

    /// The pending updates, at most one per group, oldest first.
    private(set) var orders: [Order] = []
    private(set) var transaction: OpenTransaction?
    private var noticedAt: [Int: Moment] = [:]
    private var count = 0

    /// Queues the update for a worker's notice and returns its ID.
    mutating func take(_ notice: CitusNotice, _ wanted: CitusTopology, at now: Moment) -> Int {
        noticedAt[wanted.group] = now
        return add(wanted, notice)
    }

    /// Queues an update for each group. `seen` is the time at which the DCS was read. A group is skipped if its worker
    /// has sent a notice since then, or if the change announced by a notice is incomplete.
    mutating func compare(_ all: [CitusTopology], seen: Moment) {
        for wanted in all where transaction?.group != wanted.group {
            if let noticed = noticedAt[wanted.group], noticed >= seen { continue }
            if orders.contains(where: { $0.wanted.group == wanted.group && $0.notice != nil }) { continue }
            _ = add(wanted, nil)
        }
    }

    private mutating func add(_ wanted: CitusTopology, _ notice: CitusNotice?) -> Int {
        count += 1
        let order = Order(number: count, wanted: wanted, notice: notice)
        if let index = orders.firstIndex(where: { $0.wanted.group == wanted.group }) {
            orders[index] = order
        } else {
            orders.append(order)
        }
        return count
    }

    /// Returns the next step. While a transaction is open, only updates for its group are applied. Otherwise the
    /// coordinator's update has priority.
    func next(at now: Moment) -> Step {
        if let transaction {
            if let order = orders.first(where: { $0.wanted.group == transaction.group }) { return .change(order) }
            return now >= transaction.end ? .rollBack : .wait(until: transaction.end)
        }
        let first = orders.first { $0.wanted.group == CitusGroup.coordinator } ?? orders.first
        return first.map(Step.change) ?? .nothing
    }

    /// Removes an update that was applied or has failed. `isOpen` is true if its transaction is still open.
    mutating func ended(_ order: Order, isOpen: Bool, at now: Moment) {
        orders.removeAll { $0.number == order.number }
        transaction =
            isOpen ? OpenTransaction(group: order.wanted.group, end: now + (order.notice?.patience ?? .zero)) : nil
    }

    /// Records that the agent or the server rolled back the transaction.
    mutating func transactionEnded() { transaction = nil }
}
