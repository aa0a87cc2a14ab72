// A handle for any running process. It detects the exit immediately and never signals a process that has reused the
// PID.

import CPlatform
import Glibc
import PatroniSupport
import Synchronization

/// A handle to a running process, based on its pidfd. It detects the exit as soon as it happens, without waiting for
/// the zombie to be reaped.
package final class ProcessHandle: Sendable {
    package let pid: Int32
    /// The start time, which distinguishes this process from a later one with the same PID.
    package let startTicksSinceBoot: UInt64?
    private let descriptor: Descriptor?
    private let isOurChild: Bool
    private let state = Mutex(State())

    private struct State {
        var hasExited = false
        var waitStatus: Int32?
        var lastWaiterID = 0
        var waiters: [Int: CheckedContinuation<Void, Never>] = [:]
        /// The ID of the registration with ``DescriptorMonitor``.
        var monitorID: UInt64?
    }

    /// Creates a handle, or returns nil if the process does not exist or is a zombie.
    ///
    /// Pass `isOurChild: true` if the calling process started the target process. The handle then reaps the target when
    /// it exits. Other processes are never reaped.
    package init?(pid: Int32, isOurChild: Bool = false) {
        guard pid > 0 else { return nil }
        let fd = cplatform_pidfd_open(pid)
        if fd < 0, errno == ESRCH || errno == EINVAL { return nil }
        // Kernels before 5.3 and some containers do not support pidfd, in which case /proc is polled.
        descriptor = fd < 0 ? nil : Descriptor(fd)
        self.pid = pid
        self.isOurChild = isOurChild
        let entry = ProcessTable.entry(pid)
        startTicksSinceBoot = entry?.startTicksSinceBoot
        if !isOurChild, entry?.isAlive != true { return nil }
    }

    /// Creates a handle for a newly started orphan process, which this process does not reap. The orphan might already
    /// have exited.
    init(orphan pid: Int32) {
        let fd = cplatform_pidfd_open(pid)
        let isReaped = fd < 0 && errno == ESRCH
        descriptor = fd < 0 ? nil : Descriptor(fd)
        self.pid = pid
        isOurChild = false
        startTicksSinceBoot = ProcessTable.entry(pid)?.startTicksSinceBoot
        state.withLock { $0.hasExited = isReaped }
    }

    deinit {
        if let watch = state.withLock({ $0.monitorID }) { DescriptorMonitor.shared.cancel(watch) }
    }

    /// Whether the process has exited, even if it is still a zombie.
    package var hasExited: Bool {
        if state.withLock({ $0.hasExited }) { return true }
        guard kernelReportsExit else { return false }
        recordExit()
        return true
    }

    /// The wait status from waitpid(2). It is available only for child processes that have exited.
    package var waitStatus: Int32? { hasExited ? state.withLock { $0.waitStatus } : nil }

    private var kernelReportsExit: Bool {
        if let descriptor {
            var poll = pollfd(fd: descriptor.fd, events: Int16(POLLIN), revents: 0)
            return Glibc.poll(&poll, 1, 0) > 0
        }
        guard let entry = ProcessTable.entry(pid), entry.isAlive else { return true }
        return startTicksSinceBoot.map { $0 != entry.startTicksSinceBoot } ?? false
    }

    /// Returns when the process has exited, or early when the task is cancelled.
    package func waitForExit() async {
        guard descriptor != nil else { return await pollForExit() }
        let waiter = state.withLock { state in
            state.lastWaiterID += 1
            return state.lastWaiterID
        }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let isDone = state.withLock { state in
                    if state.hasExited || Task.isCancelled { return true }
                    state.waiters[waiter] = continuation
                    startWatching(&state)
                    return false
                }
                if isDone { continuation.resume() }
            }
        } onCancel: {
            state.withLock { $0.waiters.removeValue(forKey: waiter) }?.resume()
        }
    }

    /// Waits for the exit until the deadline. Returns whether the process has exited.
    package func waitForExit(by deadline: Moment, time: any TimeSource = SystemClock()) async -> Bool {
        if hasExited { return true }
        await withTaskGroup(of: Void.self) { group in
            group.addTask { await self.waitForExit() }
            group.addTask { await time.sleep(until: deadline) }
            await group.next()
            group.cancelAll()
        }
        return hasExited
    }

    /// Sends a signal. Returns false if the process has already exited.
    package func send(_ signal: Int32) throws(Errno) -> Bool {
        if hasExited { return false }
        let result = descriptor.map { cplatform_pidfd_send_signal($0.fd, signal) } ?? kill(pid, signal)
        if result == 0 { return true }
        let error = Errno.last
        if error == .noSuchProcess { return false }
        throw error
    }

    private func startWatching(_ state: inout State) {
        guard state.monitorID == nil, let descriptor else { return }
        state.monitorID = DescriptorMonitor.shared.whenReadable(descriptor) { [weak self] in self?.recordExit() }
    }

    private func recordExit() {
        let (waiters, watch) = state.withLock { state in
            if isOurChild, !state.hasExited {
                var status: Int32 = 0
                if waitpid(pid, &status, WNOHANG) == pid { state.waitStatus = status }
            }
            state.hasExited = true
            defer {
                state.waiters.removeAll()
                state.monitorID = nil
            }
            return (Array(state.waiters.values), state.monitorID)
        }
        if let watch { DescriptorMonitor.shared.cancel(watch) }
        for waiter in waiters { waiter.resume() }
    }

    private func pollForExit() async {
        let time = SystemClock()
        while !hasExited, !Task.isCancelled { await time.sleep(until: time.now + .milliseconds(50)) }
    }
}

/// A file descriptor that is closed when its last reference is released.
final class Descriptor: Sendable {
    let fd: Int32
    init(_ fd: Int32) { self.fd = fd }
    deinit { close(fd) }
}
