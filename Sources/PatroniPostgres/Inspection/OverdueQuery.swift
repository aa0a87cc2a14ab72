// A status query that has outlasted its deadline.

import PatroniPlatform

/// A query that nobody waits for any more. Releasing it cancels the query.
final class OverdueQuery: Sendable {
    static let timeout = SQLError.timedOut("the status query")

    let connection: SQLConnection
    let end: PendingValue<Void>
    private let task: Task<Void, Never>

    init(on connection: SQLConnection, task: Task<Void, Never>, end: PendingValue<Void>) {
        (self.connection, self.task, self.end) = (connection, task, end)
    }

    deinit { task.cancel() }
}
