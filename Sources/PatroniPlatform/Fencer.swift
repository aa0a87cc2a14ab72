// The fencer is a small process that suspends or kills PostgreSQL when the lease expires, even if the agent cannot.

import CFencer
import Glibc
import PatroniSupport
import SystemPackage

/// A handle to the fencer, the process that kills the PostgreSQL server of one data directory when a deadline passes.
/// If the agent is killed, the fencer keeps running until the deadline has passed.
///
/// The implementation is in CFencer. The agent only writes a deadline to shared memory, so these methods never wait.
package final class Fencer: Sendable {
    /// A record that the fencer killed PostgreSQL because the agent had not stopped it.
    package struct KillRecord: Sendable, Hashable {
        package var killedAt: Moment
        package var killedProcessCount: Int
    }

    package let pid: Int32
    private let sharedMemory: FencerSharedMemory
    private let process: ProcessHandle

    /// Starts a fencer. `directory` is the working directory of PostgreSQL's processes, without symbolic links.
    /// `server` is the postmaster, if one is running. This call blocks for about a millisecond.
    ///
    /// If a fencer from the previous agent process is still running, it is replaced without a gap in protection. The
    /// new fencer inherits the old fencer's postmaster, and also its deadline until a new deadline is set.
    package static func start(
        guarding directory: FilePath, server: ProcessHandle? = nil
    ) throws(Errno) -> (Fencer, earlier: KillRecord?) {
        let earlier = runningFencers(guarding: directory)
        let fencer = try Fencer(directory)
        // Set the postmaster before the deadline, because the fencer kills PostgreSQL immediately if the inherited
        // deadline has already passed.
        if let server {
            fencer.setPostmaster(server)
        } else if let known = earlier.compactMap(\.page?.postmaster).first {
            fencer.setPostmaster(known)
        }
        if let inherited = earlier.compactMap(\.page?.unenforcedDeadline).min() { fencer.setDeadline(inherited) }
        for old in earlier { _ = try? old.process.send(SIGKILL) }
        return (fencer, earlier.compactMap(\.page?.lastKill).max { $0.killedAt < $1.killedAt })
    }

    /// Kills any fencer that a previous agent process has left. This call blocks.
    package static func terminateAll(guarding directory: FilePath) {
        for old in runningFencers(guarding: directory) { _ = try? old.process.send(SIGKILL) }
    }

    private static func title(_ directory: FilePath) -> String { "patroni: fencer for \(directory)/" }

    private init(_ directory: FilePath) throws(Errno) {
        var page: OpaquePointer?
        var pid: Int32 = 0
        let line =
            """
            patroni: fencer: killed PostgreSQL to prevent split-brain: the lease on the leader lock expired, and the \
            agent had not stopped the primary\n
            """
        let code = cfencer_start(directory.string, Self.title(directory), line, &page, &pid)
        guard code == 0, let page else { throw Errno(code) }
        self.sharedMemory = FencerSharedMemory(page)
        self.pid = pid
        guard let process = ProcessHandle(pid: pid, isOurChild: true) else { throw .noSuchProcess }
        self.process = process
        // This task retains the handle, so that the fencer is reaped when it exits.
        Task { await process.waitForExit() }
    }

    /// Sets the time at which the fencer suspends or kills PostgreSQL. Nil removes the deadline.
    package func setDeadline(_ deadline: Moment?) {
        let before = sharedMemory.deadline
        sharedMemory.setDeadline(deadline)
        // Wake the fencer whenever a new deadline is set. After it has killed PostgreSQL, the fencer sleeps
        // indefinitely and would otherwise miss the new deadline.
        if deadline != nil, deadline != before { _ = try? process.send(cfencer_wake_signal()) }
    }

    /// Informs the fencer of the time at which the agent plans to suspend PostgreSQL. If the host itself is paused at
    /// that time, the fencer suspends PostgreSQL as soon as the host resumes.
    package func expectPostgresSuspended(from moment: Moment?) {
        let before = sharedMemory.expectedPostgresSuspensionTime
        sharedMemory.expectPostgresSuspended(from: moment)
        // Signal the fencer only if the new time is earlier than the old time or no wake-up is pending. Otherwise the
        // fencer wakes up at the old time and reads the new time by itself.
        if let moment, before.map({ $0 <= SystemClock().now || moment < $0 }) ?? true, moment != before {
            _ = try? process.send(cfencer_wake_signal())
        }
    }

    /// Returns true once after the fencer has suspended PostgreSQL.
    package func takeSuspension() -> Bool { sharedMemory.takeSuspension() }

    /// Returns whether the server is in a shutdown, with no process left that could commit. That is final if the
    /// postmaster has received SIGINT before the call. The fencer does not kill such a server. This call blocks.
    package static func isPastLastCommit(_ postmaster: ProcessHandle) -> Bool {
        cfencer_is_past_last_commit(postmaster.pid) == 1
    }

    /// Sets how long a running primary is only suspended after the deadline. It is killed at once if this process exits.
    package func setKillDelay(_ delay: Duration) { sharedMemory.setKillDelay(delay) }

    /// Sets the postmaster that the fencer kills at the deadline, together with all of its children. Until a postmaster
    /// is set, the fencer instead kills processes named `postgres` whose working directory is the data directory.
    package func setPostmaster(_ postmaster: ProcessHandle) {
        // If /proc hides the postmaster's start time, pass 0. That value matches no process, so ``canKillPostmaster``
        // becomes false.
        setPostmaster(
            FencerSharedMemory.PostmasterIdentity(
                pid: postmaster.pid, startTicksSinceBoot: postmaster.startTicksSinceBoot ?? 0))
    }

    func setPostmaster(_ server: FencerSharedMemory.PostmasterIdentity) {
        if server == sharedMemory.postmaster { return }
        sharedMemory.setPostmaster(server)
        _ = try? process.send(cfencer_wake_signal())
    }

    /// Whether the fencer has found the postmaster and is permitted to kill it. Nil if no postmaster is set or the
    /// fencer has not checked yet.
    package var canKillPostmaster: Bool? { sharedMemory.postmaster == nil ? nil : sharedMemory.canKillPostmaster }

    /// Predicts whether a fencer started by this user could kill the postmaster. Returns the reason if it could not,
    /// and otherwise nil. For a running fencer, use ``canKillPostmaster`` instead. This call blocks.
    package static func reasonCannotKill(_ postmaster: ProcessHandle) -> String? {
        if ProcessTable.entry(postmaster.pid) == nil {
            return "the PostgreSQL process (PID \(postmaster.pid)) is not visible to this user in /proc"
        }
        return kill(postmaster.pid, 0) == 0
            ? nil : "this user does not have permission to kill PostgreSQL (PID \(postmaster.pid))"
    }

    package var deadline: Moment? { sharedMemory.deadline }
    /// The most recent time that the fencer killed PostgreSQL. ``clearLastKill()`` removes the record, so that it is
    /// not reported again after the agent restarts.
    package var lastKill: KillRecord? { sharedMemory.lastKill }
    package func clearLastKill() { sharedMemory.clearLastKill() }
    package var hasExited: Bool { process.hasExited }

    /// Clears the deadline and kills the fencer.
    package func terminate() {
        sharedMemory.setDeadline(nil)
        _ = try? process.send(SIGKILL)
    }

    /// The page is nil if it cannot be opened, as for a binary with file capabilities or in another user namespace.
    private static func runningFencers(guarding directory: FilePath) -> [(
        process: ProcessHandle, page: FencerSharedMemory?
    )] {
        ProcessTable.all().filter {
            $0.name == "patroni-fencer" && ProcessTable.sharesFiles(at: directory, with: $0.pid)
        }.compactMap { entry in
            guard let process = ProcessHandle(pid: entry.pid) else { return nil }
            let page = cfencer_find(entry.pid, directory.string).map(FencerSharedMemory.init)
            return page != nil || ProcessTable.commandLine(of: entry.pid) == [title(directory)] ? (process, page) : nil
        }
    }
}

/// The memory that the agent and the fencer share.
///
/// `nonisolated(unsafe)` is safe because every access is a single atomic operation in C, and the mapping lives as long
/// as this object.
final class FencerSharedMemory: Sendable {
    private nonisolated(unsafe) let page: OpaquePointer

    init(_ page: OpaquePointer) { self.page = page }
    deinit { cfencer_unmap(page) }

    var deadline: Moment? {
        let nanoseconds = cfencer_deadline(page)
        return nanoseconds == .max ? nil : Moment(nanoseconds: nanoseconds)
    }

    /// The fencer's deadline, or nil if the fencer has already killed PostgreSQL for that deadline. Such a deadline
    /// must not apply to a server that was started after the kill.
    var unenforcedDeadline: Moment? {
        var processes: Int32 = 0
        guard let deadline, cfencer_fenced_at(page, &processes) < deadline.nanoseconds else { return nil }
        return deadline
    }

    struct PostmasterIdentity: Equatable {
        var pid: Int32
        var startTicksSinceBoot: UInt64
    }

    var postmaster: PostmasterIdentity? {
        var ticks: UInt64 = 0
        let pid = cfencer_server(page, &ticks)
        return pid == 0 ? nil : PostmasterIdentity(pid: pid, startTicksSinceBoot: ticks)
    }

    func setPostmaster(_ server: PostmasterIdentity) {
        cfencer_set_server(page, server.pid, server.startTicksSinceBoot)
    }

    var canKillPostmaster: Bool? {
        let response = cfencer_can_signal_server(page)
        return response < 0 ? nil : response == 1
    }

    func setDeadline(_ deadline: Moment?) { cfencer_set_deadline(page, deadline?.nanoseconds ?? .max) }

    var expectedPostgresSuspensionTime: Moment? {
        let nanoseconds = cfencer_suspend_at(page)
        return nanoseconds == .max ? nil : Moment(nanoseconds: nanoseconds)
    }

    func expectPostgresSuspended(from moment: Moment?) { cfencer_set_suspend_at(page, moment?.nanoseconds ?? .max) }

    func takeSuspension() -> Bool { cfencer_take_suspension(page) == 1 }

    func setKillDelay(_ delay: Duration) { cfencer_set_kill_delay(page, (Moment(nanoseconds: 0) + delay).nanoseconds) }

    var lastKill: Fencer.KillRecord? {
        var processes: Int32 = 0
        let at = cfencer_fenced_at(page, &processes)
        return processes == 0
            ? nil : Fencer.KillRecord(killedAt: Moment(nanoseconds: at), killedProcessCount: Int(processes))
    }

    func clearLastKill() { cfencer_acknowledge(page) }
}
