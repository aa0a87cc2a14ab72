// Inspects and terminates the postmaster's child processes during a shutdown, and after the postmaster was killed.

import Glibc
import PatroniClusterModel
import PatroniHA
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A child process of the postmaster.
struct ServerProcess: Sendable, Hashable {
    var pid: Int32
    /// The process title, such as `postgres: c: alice shop 10.0.0.7(4711) idle`.
    var title: String
    /// Whether the process is suspended by SIGSTOP.
    var isSuspended = false

    /// The title after `postgres: ` and the optional `cluster_name`, or nil if the process has not set a title.
    private var typeAndActivity: Substring? {
        title.hasPrefix("postgres: ") ? title.ranges(of: ": ").last.map { title[$0.upperBound...] } : nil
    }

    /// Returns whether this is a background process of the given type. The title of a session starts with its role,
    /// which can have any name, and is the only one that contains a client address.
    private func isBackgroundProcess(_ type: String) -> Bool {
        guard let text = typeAndActivity, text.hasPrefix(type) else { return false }
        return !text.contains("[local]") && !zip(text, text.dropFirst()).contains { $0 == "(" && $1.isNumber }
    }

    var isWALReceiver: Bool { isBackgroundProcess("walreceiver") }
    var isCheckpointer: Bool { isBackgroundProcess("checkpointer") }
    var isWALWriter: Bool { isBackgroundProcess("walwriter") }
    var isArchiver: Bool { isBackgroundProcess("archiver") }
    var isStartupProcess: Bool { isBackgroundProcess("startup") }
    var isWriter: Bool { ["walwriter", "background writer"].contains(where: isBackgroundProcess) }
    var isWALSender: Bool { typeAndActivity?.hasPrefix("walsender ") == true }

    /// The words after the client's address in the title, or nil if the process has no client. There are none if
    /// `update_process_title` is off.
    private var activity: [Substring]? {
        guard let words = typeAndActivity?.split(separator: " "),
            let address = words.firstIndex(where: { $0 == "[local]" || $0.hasSuffix(")") })
        else { return nil }
        return Array(words.dropFirst(address + 1))
    }

    fileprivate var senderActivity: Substring { isWALSender ? activity?.first ?? "" : "" }

    /// Whether the process is a login that waits for a lock, or its title does not rule that out.
    var mightBeBlockedLogin: Bool {
        isClientBackend && [[], ["authentication", "waiting"], ["startup", "waiting"]].contains(activity)
    }

    /// Any other WAL sender counts as a session, because a client with `replication=database` can run SQL. A title with
    /// neither a database nor an activity is taken for that of a physical sender. The fencer applies the same test.
    private var isStreaming: Bool {
        ["streaming", "START_REPLICATION", "BASE_BACKUP", "sending"].contains(senderActivity)
            || isWALSender && typeAndActivity?.split(separator: " ").count == 3
    }

    /// Whether the process stays until the checkpointer has exited, or has no title because it only rejects a client.
    fileprivate var isIrrelevantToShutdown: Bool {
        typeAndActivity == nil || ["logger", "syslogger", "io worker "].contains(where: isBackgroundProcess)
    }

    /// Whether a fast shutdown needs the process after the sessions have exited.
    fileprivate var outlastsSessions: Bool {
        let types = ["checkpointer", "archiver", "logger", "syslogger", "stats collector", "io worker "]
        return isStreaming || types.contains(where: isBackgroundProcess)
    }

    var mightCommit: Bool { !isIrrelevantToShutdown && !outlastsSessions && !isWriter }

    /// The LSN that a WAL sender has sent, from a title such as `walsender replicator 10.0.0.7(4711) streaming
    /// 0/3000148`.
    var sentLSN: LSN? {
        title.firstRange(of: " streaming ").flatMap { LSN(String(title[$0.upperBound...].prefix { $0 != " " })) }
    }

    /// The WAL file that the startup process is replaying or waiting for, from a title such as `startup waiting for
    /// 000000010000000000000003`. Nil if `update_process_title` is off.
    var fileBeingReplayed: String? {
        guard isStartupProcess else { return nil }
        return title.split { $0 == " " }.map { String($0) }.last { $0.count == 24 && $0.allSatisfy(\.isHexDigit) }
    }

    /// The WAL file that is being archived, from a title such as `archiver archiving 000000010000000000000003`.
    var fileBeingArchived: String? {
        title.firstRange(of: "archiver archiving ").map { String(title[$0.upperBound...].prefix { $0 != " " }) }
    }

    /// Whether the process serves a client and is not a background process (HA-316). The titles cover PostgreSQL 13 to
    /// 19.
    var isClientBackend: Bool {
        typeAndActivity != nil && !isWALSender && !Self.backgroundProcessTitles.contains(where: isBackgroundProcess)
    }

    private static let backgroundProcessTitles = [
        "archiver", "startup", "autovacuum ", "checkpointer", "logger", "stats collector", "walreceiver", "walwriter",
        "background writer", "logical replication ", "slotsync worker", "walsummarizer", "wal summarizer", "io worker",
        "parallel worker", "syslogger", "REPACK decoding worker",
    ]

    /// Whether the process is the checkpointer and waits for a request. The title is no evidence of that, because it
    /// shows only some checkpoints. This property blocks.
    fileprivate var isIdleCheckpointer: Bool {
        isCheckpointer && (try? FileReading.text(FilePath("/proc/\(pid)/wchan")))?.contains("poll") == true
    }
}

extension [ServerProcess] {
    /// The processes that a shutdown waits for.
    var relevantToShutdown: [ServerProcess] { filter { !$0.isIrrelevantToShutdown } }
}

extension ServerProcess {
    /// Reads the title. This call blocks.
    init(_ entry: ProcessEntry) {
        self.init(
            pid: entry.pid, title: ProcessTable.commandLine(of: entry.pid).first ?? "", isSuspended: entry.isSuspended)
    }
}

extension Postmaster {
    func children() async -> [ServerProcess] {
        let pid = pid
        return await offPool { () -> [ServerProcess] in
            ProcessTable.children(of: pid).map(ServerProcess.init)
        }
    }

    /// Reports the processes that a slow shutdown might be waiting for.
    func observeShutdown(_ control: ControlState?) async -> StopSupervision.ProcessSnapshot {
        let children = await children()
        let pid = pid
        let isFrozen = await offPool { () -> Bool in ProcessTable.entry(pid)?.isSuspended == true }
        // Ignore suspended client sessions and WAL senders when deciding whether the server is frozen. A suspended
        // background process blocks the shutdown, whereas the postmaster eventually kills a suspended client session.
        let server = children.filter { !$0.isClientBackend && !$0.isWALSender }
        var snapshot = StopSupervision.ProcessSnapshot(
            controlFileState: control, clientCount: children.count(where: \.isClientBackend),
            walSenders: children.filter(\.isWALSender).map { .init(pid: $0.pid, sentLSN: $0.sentLSN) },
            isFrozen: isFrozen || server.contains(where: \.isSuspended),
            archivingFile: server.lazy.compactMap(\.fileBeingArchived).first)
        snapshot.archiverPID = children.first(where: \.isArchiver)?.pid
        snapshot.hasSuspendedClient = children.contains { $0.isClientBackend && $0.isSuspended }
        snapshot.hasOnlyIdleCheckpointer = await offPool {
            children.relevantToShutdown.map(\.isIdleCheckpointer) == [true]
        }
        return snapshot
    }

    /// Implements ``PostmasterControl/isFenced()``.
    ///
    /// - Parameter streaming: The WAL senders that were streaming when the shutdown was requested. Before PostgreSQL 14 or
    ///   without `update_process_title`, the title of a logical sender is that of a session.
    func isFenced(streaming: Set<Int32> = []) async -> Bool {
        if !streaming.isEmpty {
            let remaining = await children().filter { $0.mightCommit || $0.isWriter }
            if !remaining.isEmpty, remaining.allSatisfy({ $0.isWALSender && streaming.contains($0.pid) }) {
                return true
            }
        }
        let process = process
        return await offPool {
            // A server that is about to restart after a crash has the same processes, so the shutdown is requested.
            process.hasExited
                || Fencer.isPastLastCommit(process) && (try? process.send(SIGINT)) != nil
                    && (Fencer.isPastLastCommit(process) || process.hasExited)
        }
    }

    /// Implements ``PostmasterControl/suspendSessions()``. Call it repeatedly, because the file writes of a process can be
    /// blocked only once it has stopped, and they must be in case another program resumes it.
    func suspendSessions() async -> Bool {
        // A server that is about to restart after a crash has no writers either, so the shutdown is requested.
        guard (try? process.send(SIGINT)) == true else { return false }
        let children = await children()
        // While both writers are running, the postmaster might still be accepting connections.
        guard children.count(where: \.isWriter) < 2 else { return false }
        let sessions = children.filter(\.mightCommit)
        await forEachChild(among: sessions.map(\.pid)) { _ = try? $0.send(SIGSTOP) }
        await forEachChild(among: sessions.filter(\.isSuspended).map(\.pid)) { $0.setFileWritesBlocked(true) }
        return true
    }

    /// Implements ``PostmasterControl/resumeSessions()``.
    func resumeSessions() async {
        await forEachChild(among: children().filter(\.mightCommit).map(\.pid)) {
            $0.setFileWritesBlocked(false)
            _ = try? $0.send(SIGCONT)
        }
    }

    /// Sends SIGTERM to the WAL receivers and returns how many were still running.
    func terminateReceivers() async -> Int {
        let receivers = await children().filter(\.isWALReceiver).map(\.pid)
        await offPool { for pid in receivers { _ = try? ProcessHandle(pid: pid)?.send(SIGTERM) } }
        return receivers.count
    }

    /// Terminates the children that a fast shutdown of a primary terminates first. The postmaster does that only after it
    /// has synced `postmaster.pid`, and the sessions continue to commit in the meantime.
    ///
    /// A WAL sender is included only if its title proves that it is not streaming. Before PostgreSQL 14, the title of a
    /// logical sender does not.
    func terminateSessionsAndWriters(version: Int) async {
        let sessions = await children().filter { !$0.outlastsSessions && !$0.isSuspended }
        await terminateChildren(
            sessions.filter { !$0.isWALSender || version >= 140_000 && !$0.senderActivity.isEmpty }.map(\.pid))
    }

    /// Terminates the given children, resuming suspended ones so that they can exit. The rest of the server keeps
    /// running.
    package func terminateChildren(_ pids: [Int32]) async {
        await forEachChild(among: pids) {
            _ = try? $0.send(SIGTERM)
            _ = try? $0.send(SIGCONT)
        }
    }

    private func forEachChild(among pids: [Int32], _ body: @escaping @Sendable (ProcessHandle) -> Void) async {
        let pid = pid
        await offPool {
            // Only children of this postmaster are signalled, because a PID can be reused after it was observed.
            for child in ProcessTable.children(of: pid) where pids.contains(child.pid) {
                guard let handle = ProcessHandle(pid: child.pid),
                    handle.startTicksSinceBoot == child.startTicksSinceBoot
                else {
                    continue
                }
                body(handle)
            }
        }
    }

    /// Terminates the child processes that a killed postmaster has left behind. They prevent a new start for as long as
    /// they are attached to the shared memory. Returns true if none remain. Nothing is terminated while a postmaster is
    /// running.
    static func terminateOrphans(
        dataDirectory: FilePath, binaries: PostgresBinaries, by deadline: Moment, time: any TimeSource = SystemClock()
    ) async -> Bool {
        let name = binaries.serverBinaryName
        // SIGQUIT is tried first, because it lets a process clean up.
        for (signal, timeout) in [(SIGQUIT, Duration.milliseconds(300)), (SIGKILL, .seconds(60))] {
            let orphans = await offPool { () -> [ProcessHandle]? in findOrphans(dataDirectory, name) }
            guard let orphans else { return false }
            if orphans.isEmpty { return true }
            for process in orphans { _ = try? process.send(signal) }
            let end = min(deadline, time.now + timeout)
            for process in orphans { _ = await process.waitForExit(by: end, time: time) }
        }
        return await offPool { () -> Bool in findOrphans(dataDirectory, name)?.isEmpty ?? false }
    }

    /// Returns the PostgreSQL processes that run in the data directory without a postmaster, or nil if a postmaster is
    /// or might be running. They are matched by working directory, because each backend has its own session.
    private static func findOrphans(_ dataDirectory: FilePath, _ programName: String) -> [ProcessHandle]? {
        guard let directory = FileReading.realPath(dataDirectory) else { return [] }
        if let file = PostmasterFile.read(dataDirectory) {
            if file.pid < 0, ProcessTable.entry(-file.pid)?.isAlive == true { return nil }
            switch file.pidStatus(in: dataDirectory, programName: programName) {
            case .postmaster, .inconclusive: return nil
            case .noProcess, .reusedByUnrelatedProcess: break
            }
        }
        return ProcessTable.all().filter { entry in
            guard let workingDirectory = ProcessTable.workingDirectory(of: entry.pid) else {
                return PIDStatus.hasPostmasterChildTitle(entry.pid) && canSignal(entry.pid) && isOrphaned(entry)
            }
            return workingDirectory == directory
                && (PIDStatus.hasPostmasterChildTitle(entry.pid)
                    || PIDStatus.hasServerExecutable(entry.pid, programName))
                && ProcessTable.sharesFiles(at: directory, with: entry.pid)
        }.compactMap { ProcessHandle(pid: $0.pid) }
    }

    /// Returns whether the agent has permission to signal the process. This excludes processes of other users, which
    /// belong to other PostgreSQL servers.
    private static func canSignal(_ pid: Int32) -> Bool { Glibc.kill(pid, 0) == 0 }

    /// Returns whether a PostgreSQL process has lost its postmaster, in the case that /proc hides its working
    /// directory. The process is orphaned if its parent is PID 1 or this agent. It is also orphaned if the parent's
    /// working directory is visible, because its postmaster's would be hidden too. An orphan of any server is safe to
    /// terminate.
    private static func isOrphaned(_ entry: ProcessEntry) -> Bool {
        entry.parentPID == 1 || entry.parentPID == SystemInfo.processID
            || ProcessTable.workingDirectory(of: entry.parentPID) != nil
    }
}
