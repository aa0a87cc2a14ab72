// Threads for calls that block: made when they are needed, kept a while for the next call.

import Dispatch
import Synchronization

/// Gives every call a thread at once. The thread that was busy last is called first, so that surplus threads stay idle and end.
final class BlockingThreads: Sendable {
    /// A little longer than the usual `loop_wait`: a quiet agent makes no threads.
    static let shared = BlockingThreads(patience: .seconds(12))

    private struct State {
        var work: [@Sendable () -> Void] = []
        /// The semaphores of the idle threads.
        var idle: [DispatchSemaphore] = []
        var count = 0
    }

    private enum Help { case call(DispatchSemaphore), newThread }

    private let state = Mutex(State())
    private let patience: DispatchTimeInterval

    /// `patience`: how long a thread waits for the next call.
    init(patience: DispatchTimeInterval) { self.patience = patience }

    var count: Int { state.withLock { $0.count } }

    func run(_ body: @escaping @Sendable () -> Void) {
        let help = state.withLock { state -> Help in
            state.work.append(body)
            if let bell = state.idle.popLast() { return .call(bell) }
            state.count += 1
            return .newThread
        }
        switch help {
        case .call(let bell): bell.signal()
        case .newThread:
            // Enough for everything that blocks; memory is taken only as it is used.
            let code = OwnThread.start(name: "blocking", stackBytes: 2 << 20) { self.serve() }
            if code == 0 { return }
            let others = state.withLock { state in
                state.count -= 1
                return state.count
            }
            // Another thread takes the work when it is free. Without one it would hang silently; a crash says what is wrong.
            precondition(others > 0, "cannot start a thread: \(Errno(code).description)")
        }
    }

    private func serve() {
        let bell = DispatchSemaphore(value: 0)
        while true {
            let (body, isLast) = state.withLock { state -> ((@Sendable () -> Void)?, Bool) in
                if !state.work.isEmpty { return (state.work.removeFirst(), false) }
                state.idle.append(bell)
                return (nil, state.count == 1)
            }
            if let body {
                body()
                continue
            }
            // One thread always stays: work must go on when the machine has no thread to give.
            if isLast {
                bell.wait()
            } else if bell.wait(timeout: .now() + patience) == .timedOut, leaves(bell) {
                return
            }
        }
    }

    /// False when the thread has got another call after all. The last thread never leaves: it waits here for its next call.
    private func leaves(_ bell: DispatchSemaphore) -> Bool {
        let isLeaving = state.withLock { state -> Bool in
            guard state.count > 1, let place = state.idle.firstIndex(where: { $0 === bell }) else { return false }
            state.idle.remove(at: place)
            state.count -= 1
            return true
        }
        if !isLeaving { bell.wait() }
        return isLeaving
    }
}

/// Limits how many calls run at the same time; the others wait in their order: a dead disk must not take all threads.
final class BlockingCalls: Sendable {
    private struct State {
        var running = 0
        var waiting: [@Sendable () -> Void] = []
    }

    private let state = Mutex(State())
    private let limit: Int

    init(limit: Int) { self.limit = limit }

    func run(_ body: @escaping @Sendable () -> Void) {
        let mayRun = state.withLock { state in
            guard state.running < limit else {
                state.waiting.append(body)
                return false
            }
            state.running += 1
            return true
        }
        guard mayRun else { return }
        BlockingThreads.shared.run { [self] in
            var next: (@Sendable () -> Void)? = body
            while let body = next {
                body()
                next = state.withLock { state in
                    if !state.waiting.isEmpty { return state.waiting.removeFirst() }
                    state.running -= 1
                    return nil
                }
            }
        }
    }
}
