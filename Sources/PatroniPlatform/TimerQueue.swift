// The timers of the system clock.

import CPlatform
import Glibc
import PatroniSupport
import Synchronization

/// Runs handlers at their deadlines, on a single thread that only wakes up when one is due.
///
/// Almost every timer is a timeout that gets cancelled. The timers of Swift's runtime wake a thread when they are
/// created, and again when they expire, even after a cancellation.
final class TimerQueue: Sendable {
    static let shared = TimerQueue()

    private struct Timer {
        var id: UInt64
        var deadline: Moment
        var handler: @Sendable () -> Void
    }

    private struct State {
        var lastID: UInt64 = 0
        /// The earliest deadline is last.
        var timers: [Timer] = []
    }

    private let descriptor: Int32
    private let state = Mutex(State())

    init() {
        descriptor = cplatform_timer_create()
        let code = descriptor < 0 ? errno : DedicatedThread.start(name: "timers") { [self] in run() }
        // Without timers, no deadline would be enforced.
        precondition(code == 0, "could not start the timer thread: \(Errno(code).description)")
    }

    /// `handler` runs on the timer thread, and must not block.
    func schedule(at deadline: Moment, _ handler: @escaping @Sendable () -> Void) -> Alarm {
        let id = modify { state in
            state.lastID += 1
            let index = state.timers.lastIndex { $0.deadline > deadline }.map { $0 + 1 } ?? 0
            state.timers.insert(Timer(id: state.lastID, deadline: deadline, handler: handler), at: index)
            return state.lastID
        }
        return Alarm { [self] in
            // The handler is released outside the lock, because that can cancel other timers.
            _ = modify { state in state.timers.lastIndex { $0.id == id }.map { state.timers.remove(at: $0) } }
        }
    }

    /// Keeps the kernel's timer set to the earliest deadline.
    private func modify<Value: Sendable>(_ change: (inout State) -> Value) -> Value {
        state.withLock { state in
            let earliest = state.timers.last?.id
            let value = change(&state)
            if state.timers.last?.id != earliest {
                // Zero disarms the timer.
                cplatform_timer_set(descriptor, state.timers.last.map { max(1, $0.deadline.nanoseconds) } ?? 0)
            }
            return value
        }
    }

    private func run() {
        var expirations: UInt64 = 0
        while true {
            _ = read(descriptor, &expirations, 8)
            while let timer = removeDueTimer() { timer.handler() }
        }
    }

    private func removeDueTimer() -> Timer? {
        let now = SystemClock().now
        return modify { $0.timers.last?.deadline ?? .distantFuture <= now ? $0.timers.removeLast() : nil }
    }
}
