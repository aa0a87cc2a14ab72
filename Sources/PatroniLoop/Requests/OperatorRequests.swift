// What operators and signals have asked of this agent, and not got yet.

import PatroniConfiguration
import PatroniHA
import PatroniSupport

/// Requests are handled between turns, as a turn works with what it saw at its beginning.
struct OperatorRequests: Sendable {
    typealias Request = @Sendable (isolated Agent) async -> Void

    private var waiting: [Request] = []
    private(set) var scheduledRestart: ScheduledRestart?
    private(set) var isReloadRequested = false
    private(set) var isShuttingDown = false
    /// No turn follows any more: requests are refused at once.
    private(set) var hasEnded = false
    /// Until then a failover drill keeps this member away, unless another one leads.
    private(set) var absentUntil: Moment?

    var isEmpty: Bool { waiting.isEmpty }
    mutating func add(_ request: @escaping Request) { waiting.append(request) }
    mutating func takeFirst() -> Request? { waiting.isEmpty ? nil : waiting.removeFirst() }

    mutating func schedule(_ restart: ScheduledRestart?) { scheduledRestart = restart }
    mutating func reload(_ isRequested: Bool) { isReloadRequested = isRequested }
    mutating func shutDown() { isShuttingDown = true }
    mutating func end() { hasEnded = true }
    mutating func stayAway(until end: Moment?) { absentUntil = end }
}
