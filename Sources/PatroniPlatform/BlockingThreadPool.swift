// A thread pool for blocking calls. Threads are created on demand and exit after an idle timeout.

import Dispatch
import Synchronization

/// A thread pool that starts each call immediately, on a new thread if none is idle. The most recently used thread is
/// reused first, so that surplus threads stay idle and exit.
final class BlockingThreadPool: Sendable {
    /// The shared pool. Its idle timeout slightly exceeds the default `loop_wait`, so an idle agent creates no new
    /// threads.
    static let shared = BlockingThreadPool(threadIdleTimeout: .seconds(12))

    /// Receives each call first, and returns true if it will run the call itself. Tests in virtual time set it, because
    /// their clock must not advance while a call runs on another thread.
    let interceptor = Mutex<(@Sendable (_ call: @escaping @Sendable () -> Void) -> Bool)?>(nil)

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
        if let intercept = interceptor.withLock({ $0 }), intercept(body) { return }
        let assignment = state.withLock { state -> WorkerAssignment in
            state.queuedCalls.append(body)
            if let semaphore = state.idleThreadSemaphores.popLast() { return .wake(semaphore) }
            state.threadCount += 1
            return .newThread
        }
        switch assignment {
        case .wake(let semaphore): semaphore.signal()
        case .newThread:
            // Use a 2 MiB stack, which is enough for every blocking call. The kernel allocates only the pages that are
            // used.
            let code = DedicatedThread.start(name: "blocking", stackBytes: 2 << 20) { self.runWorker() }
            if code == 0 { return }
            let others = state.withLock { state in
                state.threadCount -= 1
                return state.threadCount
            }
            // Crash if the new thread could not be started and the pool has no other thread, because the queued call
            // would hang silently. If other threads exist, one of them runs the call later.
            precondition(others > 0, "could not start a thread: \(Errno(code).description)")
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
            // The pool's last thread waits without a timeout, so that the pool still works if the system can no longer
            // create threads.
            if isLast {
                semaphore.wait()
            } else if semaphore.wait(timeout: .now() + threadIdleTimeout) == .timedOut, retireIdleThread(semaphore) {
                return
            }
        }
    }

    /// Tries to remove an idle thread from the pool, and returns true if the thread must exit. A thread that has just
    /// been given work, or is the last one, stays in the pool. In that case the method waits for work and returns
    /// false.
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

/// Limits how many blocking calls run at once, so that calls that hang on a failed disk cannot occupy all threads.
/// Additional calls wait in a FIFO queue.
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
