// Waits with a deadline for work that cannot be interrupted.

import PatroniSupport
import Synchronization

/// Runs `work` in a separate task and waits for it until the deadline. At the deadline, this cancels the task and
/// returns nil, but the work might continue. Use it for work that can hang on a failed disk, DNS or C code.
package func withDeadline<Value: Sendable>(
    _ deadline: Moment, time: any TimeSource = SystemClock(), _ work: @escaping @Sendable () async -> Value
) async -> Value? {
    let pending = PendingValue<Value>()
    let task = Task { pending.resolve(await work()) }
    return await withTaskCancellationHandler {
        defer { task.cancel() }
        return await pending.value(by: deadline, time: time)
    } onCancel: {
        task.cancel()
    }
}

/// A value that is set asynchronously. Any number of tasks can wait for it, each with its own deadline.
package final class PendingValue<Value: Sendable>: Sendable {
    private struct State {
        var value: Value?
        var waiters: [(number: Int, continuation: CheckedContinuation<Value?, Never>)] = []
        /// The ID of the most recent waiter. Each waiter has a unique ID, so that its timeout cannot resume another
        /// waiter.
        var lastWaiterID = 0
    }

    private let state = Mutex(State())

    package init() {}

    /// Sets the value and resumes all waiting tasks. Later callers receive it immediately.
    package func resolve(_ value: Value) {
        let waiters = state.withLock { state in
            defer { state.waiters = [] }
            state.value = value
            return state.waiters
        }
        for waiter in waiters { waiter.continuation.resume(returning: value) }
    }

    /// The value, or nil if it has not been set yet.
    package var resolvedValue: Value? { state.withLock { $0.value } }

    /// Waits for the value. Returns nil if the deadline passes first.
    package func value(by deadline: Moment, time: any TimeSource) async -> Value? {
        var alarm: Alarm?
        defer { alarm?.cancel() }
        return await withCheckedContinuation { continuation in
            let (value, number) = state.withLock { state in
                state.lastWaiterID += 1
                if state.value == nil { state.waiters.append((state.lastWaiterID, continuation)) }
                return (state.value, state.lastWaiterID)
            }
            if let value { return continuation.resume(returning: value) }
            alarm = time.alarm(at: deadline) { [self] in timeOutWaiter(id: number) }
        }
    }

    private func timeOutWaiter(id number: Int) {
        let waiter = state.withLock { state in
            state.waiters.firstIndex { $0.number == number }.map { state.waiters.remove(at: $0) }
        }
        waiter?.continuation.resume(returning: nil)
    }
}
