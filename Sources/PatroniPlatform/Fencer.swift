// A small process that ends PostgreSQL when the lease is over, even when the agent can't.

import CFencer
import Glibc
import PatroniSupport
import SystemPackage

/// The fencer of one data directory. It outlives an agent that is killed, until the deadline has passed.
///
/// CFencer tells how it works. The agent only writes a deadline into memory that both share, so nothing here ever waits.
package final class Fencer: Sendable {
    /// The fencer has ended PostgreSQL, which the agent had failed to do.
    package struct Strike: Sendable, Hashable {
        package var at: Moment
        package var processes: Int
    }

    package let pid: Int32
    private let page: SharedPage
    private let process: ProcessHandle

    /// `directory` is where PostgreSQL's processes work, without symbolic links; `server`: the postmaster, if one runs. Blocking,
    /// for a millisecond.
    ///
    /// A fencer that an earlier agent has left there is replaced without a gap: its deadline holds until another is set, and the
    /// new fencer learns which postmaster it guarded.
    package static func start(
        guarding directory: FilePath, server: ProcessHandle? = nil
    ) throws(Errno) -> (Fencer, earlier: Strike?) {
        let earlier = predecessors(directory)
        let fencer = try Fencer(directory)
        // The postmaster is named before the deadline is set, which may be over already.
        if let server {
            fencer.guards(server)
        } else if let known = earlier.compactMap(\.page.server).first {
            fencer.guards(known)
        }
        if let inherited = earlier.compactMap(\.page.openDeadline).min() { fencer.limit(to: inherited) }
        for old in earlier { _ = try? old.process.send(SIGKILL) }
        return (fencer, earlier.compactMap(\.page.strike).max { $0.at < $1.at })
    }

    private init(_ directory: FilePath) throws(Errno) {
        var page: OpaquePointer?
        var pid: Int32 = 0
        let line = "patroni: fencer: the lease is over and the agent has not stopped PostgreSQL: ended it\n"
        let code = cfencer_start(directory.string, "patroni: fencer for \(directory)/", line, &page, &pid)
        guard code == 0, let page else { throw Errno(code) }
        self.page = SharedPage(page)
        self.pid = pid
        guard let process = ProcessHandle(pid: pid, isOurChild: true) else { throw .noSuchProcess }
        self.process = process
        // Keeps the handle, so that the fencer is reaped when it ends.
        Task { await process.waitForExit() }
    }

    /// PostgreSQL may run until then; nil: without a limit.
    package func limit(to deadline: Moment?) {
        let before = page.deadline
        page.set(deadline)
        // Wakes the fencer for every new deadline. While it sleeps until the earlier one it would notice a later one by itself;
        // but once a deadline is served it sleeps for good, and the next lease would have no end.
        if deadline != nil, deadline != before { _ = try? process.send(cfencer_wake_signal()) }
    }

    /// From then on the agent holds PostgreSQL still. If the fencer sleeps through the moment, as the whole machine did, it ends
    /// PostgreSQL when it wakes up.
    package func expectHold(from moment: Moment?) {
        let before = page.heldFrom
        page.expectHold(from: moment)
        // The fencer wakes at the previous moment and finds a later one by itself. It would be late for an earlier one.
        if let moment, before.map({ $0 <= SystemTime().now || moment < $0 }) ?? true, moment != before {
            _ = try? process.send(cfencer_wake_signal())
        }
    }

    /// Names the postmaster that the fencer is to end, with all its children: they may have any name and hide where they work.
    /// Until then it looks for programs called `postgres` in the directory.
    package func guards(_ postmaster: ProcessHandle) {
        // Where /proc hides the start time, 0 matches no process, and ``seesServer`` says so.
        guards(SharedPage.Server(pid: postmaster.pid, startTicks: postmaster.startTicks ?? 0))
    }

    func guards(_ server: SharedPage.Server) {
        if server == page.server { return }
        page.setServer(server)
        _ = try? process.send(cfencer_wake_signal())
    }

    /// Whether the fencer has found the postmaster and may end it; nil: none was named, or the fencer has yet to look.
    package var seesServer: Bool? { page.server == nil ? nil : page.seesServer }

    /// Why a fencer of this user could not end that postmaster; nil: it could, which a running one shows by ``seesServer``. Blocking.
    package static func obstacle(to postmaster: ProcessHandle) -> String? {
        if ProcessTable.entry(postmaster.pid) == nil {
            return "/proc hides PostgreSQL (pid \(postmaster.pid)) from this user"
        }
        return kill(postmaster.pid, 0) == 0 ? nil : "this user may not end PostgreSQL (pid \(postmaster.pid))"
    }

    package var deadline: Moment? { page.deadline }
    /// The last time that the fencer had to act, until ``forgetStrike()``: the next agent need not hear of it again.
    package var strike: Strike? { page.strike }
    package func forgetStrike() { page.forgetStrike() }
    package var hasEnded: Bool { process.hasExited }

    /// Ends the fencer: there is nothing to guard any more.
    package func end() {
        page.set(nil)
        _ = try? process.send(SIGKILL)
    }

    private static func predecessors(_ directory: FilePath) -> [(process: ProcessHandle, page: SharedPage)] {
        ProcessTable.all().filter { $0.name == "patroni-fencer" }.compactMap { entry in
            guard let process = ProcessHandle(pid: entry.pid), let page = cfencer_find(entry.pid, directory.string)
            else {
                return nil
            }
            return (process, SharedPage(page))
        }
    }
}

/// The memory that agent and fencer share.
///
/// `nonisolated(unsafe)`: every access is a single atomic one in C, and the memory stays as long as this object.
final class SharedPage: Sendable {
    private nonisolated(unsafe) let page: OpaquePointer

    init(_ page: OpaquePointer) { self.page = page }
    deinit { cfencer_unmap(page) }

    var deadline: Moment? {
        let nanoseconds = cfencer_deadline(page)
        return nanoseconds == .max ? nil : Moment(nanoseconds: nanoseconds)
    }

    /// The deadline, unless it has been served already: a server that runs there by now was started since, and this deadline is
    /// not about it.
    var openDeadline: Moment? {
        var processes: Int32 = 0
        guard let deadline, cfencer_fenced_at(page, &processes) < deadline.nanoseconds else { return nil }
        return deadline
    }

    struct Server: Equatable {
        var pid: Int32
        var startTicks: UInt64
    }

    var server: Server? {
        var ticks: UInt64 = 0
        let pid = cfencer_server(page, &ticks)
        return pid == 0 ? nil : Server(pid: pid, startTicks: ticks)
    }

    func setServer(_ server: Server) { cfencer_set_server(page, server.pid, server.startTicks) }

    var seesServer: Bool? {
        let answer = cfencer_can_signal_server(page)
        return answer < 0 ? nil : answer == 1
    }

    func set(_ deadline: Moment?) { cfencer_set_deadline(page, deadline?.nanoseconds ?? .max) }

    var heldFrom: Moment? {
        let nanoseconds = cfencer_suspend_at(page)
        return nanoseconds == .max ? nil : Moment(nanoseconds: nanoseconds)
    }

    func expectHold(from moment: Moment?) { cfencer_set_suspend_at(page, moment?.nanoseconds ?? .max) }

    var strike: Fencer.Strike? {
        var processes: Int32 = 0
        let at = cfencer_fenced_at(page, &processes)
        return processes == 0 ? nil : Fencer.Strike(at: Moment(nanoseconds: at), processes: Int(processes))
    }

    func forgetStrike() { cfencer_acknowledge(page) }
}
