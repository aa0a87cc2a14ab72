// Suspends and resumes all processes of a server.

import Glibc
import PatroniPlatform
import PatroniSupport

/// Suspending PostgreSQL sends SIGSTOP to its processes and also blocks their file writes. The write block is needed
/// because any program of the same user can undo SIGSTOP. A process resumed that way cannot write WAL, so PostgreSQL
/// crashes instead of committing.
///
/// The WAL writer is resumed at once. It acknowledges nothing, and flushes the commits that were made with
/// `synchronous_commit = off`, which a kill at the end of the suspension would otherwise lose.
extension Postmaster {
    private static let signalAttempts = 20
    /// Reading a title can wait for a process that is blocked on its storage.
    private static let titleTimeout: Duration = .milliseconds(200)

    /// Whether the server has been suspended, either by this agent process or by a previous one.
    var isSuspended: Bool { process.areFileWritesBlocked }

    /// Returns whether a server that can still commit has a process other than the WAL writer that is not suspended.
    func hasUnsuspendedProcesses() async -> Bool {
        let pid = pid
        return await offPool { () -> Bool in
            let entries = ProcessTable.all().filter { ($0.pid == pid || $0.parentPID == pid) && $0.isAlive }
            guard entries.contains(where: { !$0.isSuspended && !ServerProcess($0).isWALWriter }) else { return false }
            let children = entries.filter { $0.pid != pid }.map(ServerProcess.init)
            return children.contains(where: \.mightCommit) || children.count(where: \.isWriter) == 2
        }
    }

    /// Sends SIGSTOP to every process. It does not wait for the children to stop, because a process with a pending
    /// SIGSTOP cannot return from its system call.
    private func sendStopSignals(stopTimeout: Duration, _ time: any TimeSource) async {
        _ = try? process.send(SIGSTOP)
        if await stopChildrenOnce() { return }
        // A scan of all processes is slow on a busy host, so only the postmaster is polled.
        let pid = pid
        let deadline = time.now + stopTimeout
        while time.now < deadline, await !offPool({ Self.hasStopped(pid) }) {
            await time.sleep(until: time.now + .milliseconds(5))
        }
        _ = await stopChildrenOnce()
    }

    /// Returns false if a child might have been missed, because a pending SIGSTOP does not abort a `fork` in progress.
    private func stopChildrenOnce() async -> Bool {
        let pid = pid
        return await offPool {
            let isComplete = Self.hasStopped(pid)
            for child in ProcessTable.children(of: pid) { _ = try? ProcessHandle(pid: child.pid)?.send(SIGSTOP) }
            return isComplete
        }
    }

    private static func hasStopped(_ pid: Int32) -> Bool {
        // A stopped process has the state "t" if it is being traced, for example by strace.
        ProcessTable.entry(pid).map { $0.isSuspended || $0.state == "t" || !$0.isAlive } ?? true
    }

    /// Suspends every process, unless the server is shutting down and can no longer commit. `onSignalled` runs before the
    /// wait for the children to stop.
    ///
    /// `stopTimeout` limits the wait for the postmaster to stop. It must outlast the fencing deadline, which the caller
    /// postpones afterwards, so that a postmaster that can still create a backend is fenced.
    package func suspend(
        time: any TimeSource = SystemClock(), stopTimeout: Duration = .seconds(1),
        onSignalled: @Sendable () async -> Void = {}
    ) async {
        await sendStopSignals(stopTimeout: stopTimeout, time)
        await onSignalled()
        await signalChildren(SIGSTOP, before: nil, time)
        let process = process
        let isStopping = await offPool(by: time.now + Self.titleTimeout, time: time) {
            Fencer.isPastLastCommit(process)
        }
        if isStopping == true, await isFenced() {
            _ = await resume(before: nil, time: time)
            return
        }
        await offPool {
            // Block file writes only for processes that have actually stopped. A process that is still in a system call
            // might be performing a write that must not fail.
            let entries = [ProcessTable.entry(process.pid)].compactMap(\.self) + ProcessTable.children(of: process.pid)
            for entry in entries where entry.isSuspended { ProcessHandle(pid: entry.pid)?.setFileWritesBlocked(true) }
        }
        await offPool(by: time.now + Self.titleTimeout, time: time) { () -> Void in
            let writer = ProcessTable.children(of: process.pid).first { ServerProcess($0).isWALWriter }
            guard let handle = writer.flatMap({ ProcessHandle(pid: $0.pid) }) else { return }
            handle.setFileWritesBlocked(false)
            _ = try? handle.send(SIGCONT)
        }
    }

    /// Resumes all PostgreSQL processes, with the postmaster last. If the deadline `end` passes first, suspends them
    /// again and returns false.
    package func resume(before end: Moment?, time: any TimeSource = SystemClock()) async -> Bool {
        if let end, time.now >= end { return false }
        // Allow the postmaster to write files first, so that no new child process inherits the write restriction.
        process.setFileWritesBlocked(false)
        await signalChildren(SIGCONT, before: end, time)
        if let end, time.now >= end {
            await suspend(time: time)
            return false
        }
        _ = try? process.send(SIGCONT)
        return true
    }

    /// Signals the children repeatedly until all have changed state, because signal delivery is asynchronous.
    private func signalChildren(_ signal: Int32, before end: Moment?, _ time: any TimeSource) async {
        let pid = pid
        for attempt in 0..<Self.signalAttempts {
            let isComplete = await offPool { () -> Bool in
                let children = ProcessTable.children(of: pid)
                if signal == SIGCONT {
                    for child in children { ProcessHandle(pid: child.pid)?.setFileWritesBlocked(false) }
                }
                // The first attempt includes every child. A process that waits for a disk is not suspended yet, but has a
                // pending SIGSTOP, which only SIGCONT discards.
                let others = children.filter { attempt == 0 || $0.isSuspended != (signal == SIGSTOP) }
                for child in others {
                    if let end, time.now >= end { return true }
                    _ = try? ProcessHandle(pid: child.pid)?.send(signal)
                }
                return others.isEmpty
            }
            if isComplete { break }
            await time.sleep(until: time.now + .microseconds(500))
        }
    }
}
