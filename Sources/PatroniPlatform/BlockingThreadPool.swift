// A thread pool for blocking calls. Threads are created on demand and exit after an idle timeout.

import Dispatch
import Synchronization

/// Runs every call on a thread immediately. The most recently used thread is reused first, so that surplus threads stay
/// idle and exit.
final class BlockingThreadPool: Sendable {
    /// The shared pool. Its idle timeout slightly exceeds the default `loop_wait`, so an idle agent creates no new
    /// threads.
    static let shared = BlockingThreadPool(threadIdleTimeout: .seconds(12))

    private struct State {
        var queuedCalls: [@Sendable () -> Void] = []
        /// The semaphores of the idle threads.
        var idleThreadSemaphores: [DispatchSemaphore] = []
        var threadCount = 0
    }

    private enum WorkerAssignment { case wake(DispatchSemaphore), newThread }

    private let state = Mutex(State())
    private let threadIdleTimeout: DispatchTimeInterval

    /// Creates a pool whose threads exit after being idle for the given time.
    init(threadIdleTimeout: DispatchTimeInterval) { self.threadIdleTimeout = threadIdleTimeout }

    var threadCount: Int { state.withLock { $0.threadCount } }

    func run(_ body: @escaping @Sendable () -> Void) {
        let assignment = state.withLock { state -> WorkerAssignment in
            state.queuedCalls.append(body)
            if let semaphore = state.idleThreadSemaphores.popLast() { return .wake(semaphore) }
            state.threadCount += 1
            return .newThread
        }
        switch assignment {
        case .wake(let semaphore): semaphore.signal()
        case .newThread:
            // The stack is large enough for every blocking call, and its memory is committed only when used.
            let code = DedicatedThread.start(name: "blocking", stackBytes: 2 << 20) { self.runWorker() }
            if code == 0 { return }
            let others = state.withLock { state in
                state.threadCount -= 1
                return state.threadCount
            }
            // No thread could be started. If other threads exist, one of them runs the work when it becomes free. If
            // there are none, crash with a message, because the work would otherwise hang silently.
            precondition(others > 0, "cannot start a thread: \(Errno(code).description)")
        }
    }

    private func runWorker() {
        let semaphore = DispatchSemaphore(value: 0)
        while true {
            let (body, isLast) = state.withLock { state -> ((@Sendable () -> Void)?, Bool) in
                if !state.queuedCalls.isEmpty { return (state.queuedCalls.removeFirst(), false) }
                state.idleThreadSemaphores.append(semaphore)
                return (nil, state.threadCount == 1)
            }
            if let body {
                body()
                continue
            }
            // The last thread never exits, so that work can continue if the system cannot create threads.
            if isLast {
                semaphore.wait()
            } else if semaphore.wait(timeout: .now() + threadIdleTimeout) == .timedOut, retireIdleThread(semaphore) {
                return
            }
        }
    }

    /// Removes an idle thread from the pool and returns true. If the thread has just been given work or is the last
    /// thread, this method instead waits until the thread has work and returns false.
    private func retireIdleThread(_ semaphore: DispatchSemaphore) -> Bool {
        let isLeaving = state.withLock { state -> Bool in
            guard state.threadCount > 1, let index = state.idleThreadSemaphores.firstIndex(where: { $0 === semaphore })
            else { return false }
            state.idleThreadSemaphores.remove(at: index)
            state.threadCount -= 1
            return true
        }
        if !isLeaving { semaphore.wait() }
        return isLeaving
    }
}

/// Limits the number of concurrent blocking calls and queues the rest in order, so that a failed disk cannot occupy all
/// threads.
final class BlockingCallLimiter: Sendable {
    private struct State {
        var runningCallCount = 0
        var queuedCalls: [@Sendable () -> Void] = []
    }

    private let state = Mutex(State())
    private let limit: Int

    init(limit: Int) { self.limit = limit }

    func run(_ body: @escaping @Sendable () -> Void) {
        let mayRun = state.withLock { state in
            guard state.runningCallCount < limit else {
                state.queuedCalls.append(body)
                return false
            }
            state.runningCallCount += 1
            return true
        }
        guard mayRun else { return }
        BlockingThreadPool.shared.run { [self] in
            var next: (@Sendable () -> Void)? = body
            while let body = next {
                body()
                next = state.withLock { state in
                    if !state.queuedCalls.isEmpty { return state.queuedCalls.removeFirst() }
                    state.runningCallCount -= 1
                    return nil
                }
            }
        }
    }
}
