// Threads of our own, for calls that block: the cooperative pool has as few threads as the machine has cores.

import CPlatform
import PatroniSupport
import Synchronization

/// A thread of the operating system that runs one closure and ends.
package enum OwnThread {
    /// Returns an errno when the system has no thread to give.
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

/// An actor's executor whose work never runs on the cooperative pool: the actor may block without stopping others.
///
/// It has a thread only while there is something to do.
package final class ThreadExecutor: SerialExecutor {
    private struct Queue {
        var jobs: [UnownedJob] = []
        var isRunning = false
    }

    private let queue = Mutex(Queue())
    /// The thread that runs jobs just now.
    private let thread = Atomic<Int32>(0)

    package init() {}

    package func enqueue(_ job: consuming ExecutorJob) {
        let unowned = UnownedJob(job)
        let needsThread = queue.withLock { queue in
            queue.jobs.append(unowned)
            defer { queue.isRunning = true }
            return !queue.isRunning
        }
        if needsThread { BlockingThreads.shared.run { self.run() } }
    }

    /// Stops the program when it is called from another thread: what blocks must never get onto the cooperative pool.
    package func preconditionOnThread() {
        let mine = thread.load(ordering: .relaxed)
        precondition(mine == Machine.threadID, "blocking work has left its own thread")
    }

    private func run() {
        thread.store(Machine.threadID, ordering: .relaxed)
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

/// Runs a short blocking call (a file, a directory) off the cooperative pool and returns what it gave.
package func offPool<Value: Sendable, Failure: Error>(
    _ body: @escaping @Sendable () throws(Failure) -> Value
) async throws(Failure) -> Value {
    let result: Result<Value, Failure> = await withCheckedContinuation { continuation in
        blockingCalls.run {
            do throws(Failure) { continuation.resume(returning: .success(try body())) } catch {
                continuation.resume(returning: .failure(error))
            }
        }
    }
    return try result.get()
}

/// As `offPool`, but gives up at the deadline with nil: the call goes on alone and its result is dropped. For what a
/// dead disk could hold for ever.
package func offPool<Value: Sendable>(
    by deadline: Moment, time: any TimeSource = SystemTime(), _ body: @escaping @Sendable () -> Value
) async -> Value? {
    let answer = PendingAnswer<Value>()
    blockingCalls.run { answer.give(body()) }
    return await answer.value(by: deadline, time: time)
}

/// Even if a dead disk holds all of these, there are threads for everything else.
private let blockingCalls = BlockingCalls(limit: 64)
