// Starts the next turn: an event at once, or the clock when nothing happens.

import PatroniPlatform
import PatroniSupport
import Synchronization

/// Collects events between turns. Any number of them start one turn. One task waits at a time.
final class WakeUps: Sendable {
    /// What happened; the text stands in the agent's log when the loop turns too often.
    enum Cause: String, Sendable, Hashable {
        case leaderKey = "the leader key"
        case stored = "news in the store"
        case member = "a member's news"
        case postgres = "PostgreSQL"
        case receiver = "the WAL receiver"
        case synchronous = "synchronous replication"
        case silence = "the leader's silence"
        case checkpoint = "a checkpoint's end"
        case job = "a task's end"
        case request = "an operator's request"
        case signal = "a signal"
        /// The rules asked for another turn at once.
        case rules = "the rules"
    }

    private struct State {
        /// The first event that no wait has returned yet.
        var pending: Cause?
        /// Told what has happened; nil when the time is over.
        var waiter: CheckedContinuation<Cause?, Never>?
        /// Which wait this is: an alarm that comes too late must not end the next one.
        var wait = 0
    }

    private let state = Mutex(State())

    /// Start a turn as soon as the current one has ended.
    func wake(_ cause: Cause) {
        let waiter = state.withLock { state in
            if state.waiter == nil { state.pending = state.pending ?? cause }
            return state.waiter.take()
        }
        waiter?.resume(returning: cause)
    }

    /// Returns the cause of the next ``wake(_:)``, at once if one is pending, or nil at `deadline`.
    @discardableResult func wait(until deadline: Moment, time: any TimeSource) async -> Cause? {
        var alarm: Alarm?
        defer { alarm?.callOff() }
        return await withCheckedContinuation { continuation in
            let (number, pending) = state.withLock { state -> (Int, Cause?) in
                state.wait += 1
                let pending = state.pending.take()
                if pending == nil { state.waiter = continuation }
                return (state.wait, pending)
            }
            if let pending { return continuation.resume(returning: pending) }
            alarm = time.alarm(at: deadline) { [self] in expire(number) }
        }
    }

    private func expire(_ number: Int) {
        let waiter = state.withLock { state in state.wait == number ? state.waiter.take() : nil }
        waiter?.resume(returning: nil)
    }
}
