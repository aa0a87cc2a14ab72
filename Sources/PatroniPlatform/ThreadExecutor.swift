// Dedicated threads for blocking calls, because the cooperative pool has only one thread per core.

import CPlatform
import PatroniSupport
import Synchronization

/// An operating system thread that runs one closure and exits.
package enum DedicatedThread {
    /// Starts the thread. Returns zero, or an error number if it could not be created.
    @discardableResult
    package static func start(
        name: String, stackBytes: Int = 256 * 1024, _ body: @escaping @Sendable () -> Void
    ) -> Int32 {
        let box = Unmanaged.passRetained(ClosureBox(body))
        let code = name.withCString { name in
            cplatform_thread_start(
                name, stackBytes,
                { context in
                    guard let context else { return }
                    Unmanaged<ClosureBox>.fromOpaque(context).takeRetainedValue().body()
                }, box.toOpaque())
        }
        if code != 0 { box.release() }
        return code
    }

    private final class ClosureBox: Sendable {
        let body: @Sendable () -> Void
        init(_ body: @escaping @Sendable () -> Void) { self.body = body }
    }
}

/// A serial executor that runs jobs outside Swift's cooperative thread pool, so that an actor using it can block
/// without stalling other tasks.
///
/// The executor occupies a thread only while it has jobs.
package final class ThreadExecutor: SerialExecutor {
    private struct Queue {
        var jobs: [UnownedJob] = []
        var isRunning = false
    }

    private let queue = Mutex(Queue())
    /// The ID of the thread that is currently running jobs.
    private let currentThreadID = Atomic<Int32>(0)

    package init() {}

    package func enqueue(_ job: consuming ExecutorJob) {
        let unowned = UnownedJob(job)
        let needsThread = queue.withLock { queue in
            queue.jobs.append(unowned)
            defer { queue.isRunning = true }
            return !queue.isRunning
        }
        if needsThread { BlockingThreadPool.shared.run { self.run() } }
    }

    /// Crashes unless it is called on this executor's thread. This ensures that blocking work never runs on Swift's
    /// cooperative thread pool.
    package func preconditionOnThread() {
        let executorThread = currentThreadID.load(ordering: .relaxed)
        precondition(executorThread == SystemInfo.threadID, "blocking work is not running on its dedicated thread")
    }

    private func run() {
        currentThreadID.store(SystemInfo.threadID, ordering: .relaxed)
        while true {
            let jobs = queue.withLock { queue in
                defer { queue.jobs.removeAll(keepingCapacity: true) }
                if queue.jobs.isEmpty { queue.isRunning = false }
                return queue.jobs
            }
            if jobs.isEmpty { return }
            for job in jobs { job.runSynchronously(on: asUnownedSerialExecutor()) }
        }
    }
}

/// Runs a short blocking call, such as a file operation, on a thread outside Swift's cooperative thread pool and
/// returns its result.
package func offPool<Value: Sendable, Failure: Error>(
    _ body: @escaping @Sendable () throws(Failure) -> Value
) async throws(Failure) -> Value {
    let result: Result<Value, Failure> = await withCheckedContinuation { continuation in
        blockingCallLimiter.run {
            do throws(Failure) { continuation.resume(returning: .success(try body())) } catch {
                continuation.resume(returning: .failure(error))
            }
        }
    }
    return try result.get()
}

/// Runs a blocking call outside Swift's cooperative thread pool, and returns nil if it has not finished by the
/// deadline. The call then keeps running, and its result is discarded. Use this for calls that can hang on a failed
/// disk.
package func offPool<Value: Sendable>(
    by deadline: Moment, time: any TimeSource = SystemClock(), _ body: @escaping @Sendable () -> Value
) async -> Value? {
    let pending = PendingValue<Value>()
    blockingCallLimiter.run { pending.resolve(body()) }
    return await pending.value(by: deadline, time: time)
}

/// Allows at most 64 concurrent `offPool` calls, so that a failed disk cannot tie up all threads.
private let blockingCallLimiter = BlockingCallLimiter(limit: 64)
