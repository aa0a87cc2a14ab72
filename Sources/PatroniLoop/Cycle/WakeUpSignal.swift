// Starts the next HA cycle as soon as an event occurs, or at a deadline.

import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Coalesces the events between two cycles into one wake-up. Only one task is allowed to wait at a time.
final class WakeUpSignal: Sendable {
    /// The kind of event. The raw value is logged when cycles run too often.
    enum Cause: String, Sendable, Hashable {
        case leaderKeyChanged = "leader lock change"
        case dcsChanged = "DCS change"
        case memberKeyChanged = "member key change"
        case postgresChanged = "PostgreSQL state change"
        case walReceiver = "WAL receiver"
        case synchronousReplication = "synchronous replication"
        case heartbeatStatusChanged = "heartbeat status change"
        case checkpointFinished = "checkpoint completion"
        case jobFinished = "task completion"
        case apiRequest = "REST API request"
        case processSignal = "signal"
        /// The rules requested another cycle immediately.
        case requestedByRules = "decision rules"
    }

    private struct State {
        /// The earliest event that occurred while no task was waiting. The next wait returns it immediately.
        var pendingCause: Cause?
        /// The continuation of the waiting task. It is resumed with the cause of the wake-up, or with nil at the
        /// deadline.
        var waiter: CheckedContinuation<Cause?, Never>?
        /// Identifies the current wait, so that a late alarm cannot end the next wait.
        var waitID = 0
    }

    private let state = Mutex(State())

    /// Requests a cycle. If a cycle is running, the next one starts as soon as it ends.
    func wake(_ cause: Cause) {
        let waiter = state.withLock { state in
            if state.waiter == nil { state.pendingCause = state.pendingCause ?? cause }
            return state.waiter.take()
        }
        waiter?.resume(returning: cause)
    }

    /// Waits for a call to ``wake(_:)`` and returns its cause, or returns nil at `deadline`. If a wake-up is already
    /// pending, returns immediately.
    @discardableResult func wait(until deadline: Moment, time: any TimeSource) async -> Cause? {
        var alarm: Alarm?
        defer { alarm?.cancel() }
        return await withCheckedContinuation { continuation in
            let (waitID, pending) = state.withLock { state -> (Int, Cause?) in
                state.waitID += 1
                let pending = state.pendingCause.take()
                if pending == nil { state.waiter = continuation }
                return (state.waitID, pending)
            }
            if let pending { return continuation.resume(returning: pending) }
            alarm = time.alarm(at: deadline) { [self] in timeOutWait(id: waitID) }
        }
    }

    private func timeOutWait(id waitID: Int) {
        let waiter = state.withLock { state in state.waitID == waitID ? state.waiter.take() : nil }
        waiter?.resume(returning: nil)
    }
}
