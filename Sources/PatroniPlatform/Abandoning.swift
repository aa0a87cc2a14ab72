// Stops waiting, at a deadline, for work that can't be stopped.

import PatroniSupport
import Synchronization

/// Runs `work` in a task of its own and waits for it until the deadline; then returns nil, and the work goes on
/// alone (it is cancelled, but may not notice). For work that a dead disk, a name server or C code can hold up.
package func abandoning<Value: Sendable>(
    by deadline: Moment, time: any TimeSource = SystemTime(), _ work: @escaping @Sendable () async -> Value
) async -> Value? {
    let answer = PendingAnswer<Value>()
    let task = Task { answer.give(await work()) }
    return await withTaskCancellationHandler {
        defer { task.cancel() }
        return await answer.value(by: deadline, time: time)
    } onCancel: {
        task.cancel()
    }
}

/// An answer that any number of tasks wait for, each until its own deadline.
package final class PendingAnswer<Value: Sendable>: Sendable {
    private struct State {
        var value: Value?
        var waiters: [(number: Int, continuation: CheckedContinuation<Value?, Never>)] = []
        /// Numbers the waits: an alarm that comes too late must not end another one.
        var last = 0
    }

    private let state = Mutex(State())

    /// Has no value yet.
    package init() {}

    /// Hands the value to all tasks that wait, and to those that ask later.
    package func give(_ value: Value) {
        let waiters = state.withLock { state in
            defer { state.waiters = [] }
            state.value = value
            return state.waiters
        }
        for waiter in waiters { waiter.continuation.resume(returning: value) }
    }

    /// Nil while there is none.
    package var given: Value? { state.withLock { $0.value } }

    /// Nil at the deadline.
    package func value(by deadline: Moment, time: any TimeSource) async -> Value? {
        var alarm: Alarm?
        defer { alarm?.callOff() }
        return await withCheckedContinuation { continuation in
            let (value, number) = state.withLock { state in
                state.last += 1
                if state.value == nil { state.waiters.append((state.last, continuation)) }
                return (state.value, state.last)
            }
            if let value { return continuation.resume(returning: value) }
            alarm = time.alarm(at: deadline) { [self] in giveUp(number) }
        }
    }

    private func giveUp(_ number: Int) {
        let waiter = state.withLock { state in
            state.waiters.firstIndex { $0.number == number }.map { state.waiters.remove(at: $0) }
        }
        waiter?.continuation.resume(returning: nil)
    }
}
