// Schedules changes to `pg_dist_node` and limits how long a worker's switchover can block clients. The caller supplies
// the current time and runs the SQL.

import PatroniClusterModel
import PatroniSupport

/// A queue of `pg_dist_node` updates. It applies one update at a time, because Citus locks the table for each change.
///
/// During its switchover, a Citus worker sends three notifications (``CitusWorkerNotification``) to the coordinator. The first
/// opens a transaction that gives the worker's primary an unreachable address, and the last commits that transaction.
/// Statements that need the worker block until the commit and are then routed to the new primary (HA-333).
struct CitusUpdateQueue: Sendable {
    struct Update: Sendable, Hashable {
        let id: Int
        let desired: CitusTopology
        /// The worker's switchover notification that caused the update, or nil if the update comes from the periodic
        /// comparison of `pg_dist_node` with the DCS.
        let switchoverNotification: CitusWorkerNotification?

        /// Whether the transaction on `pg_dist_node` stays open after this update, until the worker's next switchover
        /// notification.
        var keepsTransactionOpen: Bool { switchoverNotification.map { $0.kind != .afterPromote } ?? false }
        var makesPrimaryUnreachable: Bool { switchoverNotification?.kind == .beforeDemote }
        var lockCooldown: Duration { switchoverNotification?.runningStatementGracePeriod ?? .seconds(10) }
    }

    struct OpenTransaction: Sendable, Hashable {
        var group: Int
        /// The time at which the transaction is rolled back and the blocked clients receive errors.
        var deadline: Moment
    }

    enum Step: Sendable, Hashable {
        case idle
        case wait(until: Moment)
        case applyUpdate(Update)
        case rollBack
    }

    /// The pending `pg_dist_node` updates, oldest first. There is at most one for each Citus group.
    private(set) var updates: [Update] = []
    private(set) var transaction: OpenTransaction?
    private var lastNotificationTimeByGroup: [Int: Moment] = [:]
    private var lastUpdateID = 0

    /// Queues the `pg_dist_node` update for a worker's switchover notification, and returns the ID of the update.
    mutating func enqueue(_ notice: CitusWorkerNotification, _ desired: CitusTopology, at now: Moment) -> Int {
        lastNotificationTimeByGroup[desired.group] = now
        return add(desired, notice)
    }

    /// Queues an update for each Citus group, based on a topology read from the DCS. Skips a group that has sent a
    /// switchover notification since the read, or that still has a switchover in progress.
    mutating func reconcile(_ all: [CitusTopology], readAt seen: Moment) {
        for desired in all where transaction?.group != desired.group {
            if let noticed = lastNotificationTimeByGroup[desired.group], noticed >= seen { continue }
            if updates.contains(where: { $0.desired.group == desired.group && $0.switchoverNotification != nil }) {
                continue
            }
            _ = add(desired, nil)
        }
    }

    private mutating func add(_ desired: CitusTopology, _ notice: CitusWorkerNotification?) -> Int {
        lastUpdateID += 1
        let update = Update(id: lastUpdateID, desired: desired, switchoverNotification: notice)
        if let index = updates.firstIndex(where: { $0.desired.group == desired.group }) {
            updates[index] = update
        } else {
            updates.append(update)
        }
        return lastUpdateID
    }

    /// Returns what the caller must do next. While a transaction is open, only updates for the Citus group of that
    /// transaction are applied. Otherwise the update for the coordinator's group comes first.
    func nextStep(at now: Moment) -> Step {
        if let transaction {
            if let update = updates.first(where: { $0.desired.group == transaction.group }) {
                return .applyUpdate(update)
            }
            return now >= transaction.deadline ? .rollBack : .wait(until: transaction.deadline)
        }
        let first = updates.first { $0.desired.group == CitusGroup.coordinator } ?? updates.first
        return first.map(Step.applyUpdate) ?? .idle
    }

    /// Removes an update that was applied or has failed. `isOpen` is true if its transaction is still open.
    mutating func finish(_ update: Update, isOpen: Bool, at now: Moment) {
        updates.removeAll { $0.id == update.id }
        transaction =
            isOpen
            ? OpenTransaction(
                group: update.desired.group,
                deadline: now + (update.switchoverNotification?.clientPauseTimeout ?? .zero)) : nil
    }

    /// Records that the open `pg_dist_node` transaction was rolled back.
    mutating func clearTransaction() { transaction = nil }
}
