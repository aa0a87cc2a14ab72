// The state of the local PostgreSQL server as last observed.

import PatroniClusterModel
import PatroniPorts
import PatroniSupport

final class PostgresStateCache {
    private(set) var latest = ServerObservation(directory: .empty, status: .stopped)
    /// False while the directory in ``latest`` is only the initial value, which a query that times out repeats.
    private(set) var hasReadDirectory = false
    /// When the status query of the last cycle began.
    private(set) var observedAt: Moment
    /// Whether a replica creation method works without a leader. It is updated only while the data directory is empty.
    private(set) var canCloneWithoutLeader = false
    /// Whether the callbacks have been notified that PostgreSQL is running.
    private(set) var hasRunStartCallback = false

    /// Since when PostgreSQL has not responded to any query. It is set only by a query that has timed out.
    private(set) var unresponsiveSince: Moment?

    /// The last response of the running postmaster, if it was a primary then.
    private(set) var lastStatusAsPrimary: ServerStatus?

    /// The primary's LSN at the last query between two cycles.
    private(set) var polledPrimaryLSN: LSN?

    init(at now: Moment) { observedAt = now }

    var status: ServerStatus { latest.status }

    /// The current WAL write position, or nil unless the server is a primary.
    var primaryLSN: LSN? {
        if case .primary(let position)? = status.running?.recovery { position } else { nil }
    }

    /// The delay before a failed operation is retried. It is longer while PostgreSQL rejects connections, because PostgreSQL
    /// logs every rejection.
    func retryDelay(loopWait: Duration) -> Duration { status.loginRefusal == nil ? .seconds(1) : loopWait }

    /// Stores the result of a status query. If `start` is nil, ``observedAt`` is left unchanged.
    func record(_ state: ServerObservation, queriedAt start: Moment? = nil) {
        latest = state
        if case .unresponsive = state.status {
        } else {
            (unresponsiveSince, lastStatusAsPrimary) = (nil, state.status.isPrimary ? state.status : nil)
        }
        if state.directory != .empty || state.status == .stopped { hasReadDirectory = true }
        if let start { observedAt = start }
        if lastStatusAsPrimary == nil { polledPrimaryLSN = nil }
    }

    func recordPoll(primaryLSN: LSN) { polledPrimaryLSN = primaryLSN }

    func recordTimeout(ofQuerySentAt sent: Moment) {
        unresponsiveSince = unresponsiveSince ?? sent + PrimaryLiveness.observationDelay
    }

    /// Discards the time for which the agent itself has kept PostgreSQL from responding.
    func recordSuspension() { unresponsiveSince = nil }

    func recordCloneConfirmed() { latest.isUnconfirmedClone = false }
    func recordCloneCapability(withoutLeader isPossible: Bool) { canCloneWithoutLeader = isPossible }
    func markStartCallbackRun() { hasRunStartCallback = true }
}
