// Starts the next HA cycle as soon as an event occurs, or at a deadline.

import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Coalesces the events between two cycles into one wake-up. Only one task is allowed to wait at a time.
final class WakeUpSignal: Sendable {
    /// The kind of event. The raw value is logged when cycles run too often.
    enum Cause: String, Sendable, Hashable {
        case leaderKey = "the leader key"
        case dcs = "news in the store"
        case member = "a member's news"
        case postgres = "PostgreSQL"
        case receiver = "the WAL receiver"
        case synchronous = "synchronous replication"
        case heartbeat = "the leader's silence"
        case checkpoint = "a checkpoint's end"
        case job = "a task's end"
        case request = "an operator's request"
        case signal = "a signal"
        /// The rules requested another cycle immediately.
        case rules = "the rules"
    }

    private struct State {
        /// The first event that no wait has returned yet.
        var pending: Cause?
        /// Resumed with the event, or with nil at the deadline.
        var waiter: CheckedContinuation<Cause?, Never>?
        /// Identifies the current wait, so that a late alarm cannot end the next wait.
        var waitID = 0
    }

    private let state = Mutex(State())

    /// Requests a cycle. If a cycle is running, the next one starts as soon as it ends.
    func wake(_ cause: Cause) {
        let waiter = state.withLock { state in
            if state.waiter == nil { state.pending = state.pending ?? cause }
            return state.waiter.take()
        }
        waiter?.resume(returning: cause)
    }

    /// Returns the cause of the pending or next ``wake(_:)``, or nil at `deadline`.
    @discardableResult func wait(until deadline: Moment, time: any TimeSource) async -> Cause? {
        var alarm: Alarm?
        defer { alarm?.cancel() }
        return await withCheckedContinuation { continuation in
            let (waitID, pending) = state.withLock { state -> (Int, Cause?) in
                state.waitID += 1
                let pending = state.pending.take()
                if pending == nil { state.waiter = continuation }
                return (state.waitID, pending)
            }
            if let pending { return continuation.resume(returning: pending) }
            alarm = time.alarm(at: deadline) { [self] in expire(waitID) }
        }
    }

    private func expire(_ waitID: Int) {
        let waiter = state.withLock { state in state.waitID == waitID ? state.waiter.take() : nil }
        waiter?.resume(returning: nil)
    }
}
