// Decides what is done with `pg_dist_node` next, and for how long clients may be kept waiting. Pure: no clock, no SQL.

import PatroniClusterModel
import PatroniSupport

/// One change at a time, as Citus locks the table for each.
///
/// A worker that hands over tells of it three times (``CitusNotice``). The first opens a transaction in which its primary is
/// hidden, the last one commits: statements that need the worker wait so long, and then go to the new primary (HA-333).
struct CitusKeeper: Sendable {
    struct Order: Sendable, Hashable {
        let number: Int
        let wanted: CitusTopology
        /// Nil: the outcome of a regular comparison.
        let notice: CitusNotice?

        /// The transaction stays open for the next notice.
        var isPreparation: Bool { notice.map { $0.kind != .afterPromote } ?? false }
        var hidesPrimary: Bool { notice?.kind == .beforeDemote }
        var cooldown: Duration { notice?.cooldown ?? .seconds(10) }
    }

    struct OpenTransaction: Sendable, Hashable {
        var group: Int
        /// At this time the transaction is rolled back, and clients get their errors after all.
        var end: Moment
    }

    enum Step: Sendable, Hashable {
        case nothing
        case wait(until: Moment)
        case change(Order)
        case rollBack
    }

    /// One for each group, the oldest first.
    private(set) var orders: [Order] = []
    private(set) var transaction: OpenTransaction?
    private var noticedAt: [Int: Moment] = [:]
    private var count = 0

    /// Returns the order's number.
    mutating func take(_ notice: CitusNotice, _ wanted: CitusTopology, at now: Moment) -> Int {
        noticedAt[wanted.group] = now
        return add(wanted, notice)
    }

    /// `seen`: when the store was asked. A group is left out if its worker has sent a notice since, or if the change that a
    /// notice announced is not complete.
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

    /// While a transaction is open only orders for its group are carried out; else the coordinator's order comes first.
    func next(at now: Moment) -> Step {
        if let transaction {
            if let order = orders.first(where: { $0.wanted.group == transaction.group }) { return .change(order) }
            return now >= transaction.end ? .rollBack : .wait(until: transaction.end)
        }
        let first = orders.first { $0.wanted.group == CitusGroup.coordinator } ?? orders.first
        return first.map(Step.change) ?? .nothing
    }

    /// The order was carried out, or can't be. `isOpen`: in a transaction that has not ended.
    mutating func ended(_ order: Order, isOpen: Bool, at now: Moment) {
        orders.removeAll { $0.number == order.number }
        transaction =
            isOpen ? OpenTransaction(group: order.wanted.group, end: now + (order.notice?.patience ?? .zero)) : nil
    }

    /// The transaction was rolled back, here or by the server.
    mutating func transactionEnded() { transaction = nil }
}
