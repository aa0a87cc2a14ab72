// Shuts a postmaster down, and escalates if the shutdown does not make progress.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Escalates from the requested shutdown mode to an immediate shutdown, and from there to SIGKILL.
@PostgresActor
final class ShutdownSupervisor {
    typealias Consumers = [Int32: WALSenderRegistry.Consumer]

    /// The timeout for the immediate shutdown of a server that became a primary too late, for example after the lease
    /// expired. After this timeout, PostgreSQL is killed.
    static let latePrimaryShutdownTimeout: Duration = .seconds(1)
    private static let pollInterval: Duration = .milliseconds(250)
    /// A failover waits for an immediate shutdown, which a frozen server ignores.
    private static let immediatePollInterval: Duration = .milliseconds(50)

    /// The postmaster whose sessions ``suspendSessions(of:)`` has suspended.
    private var fencedServer: Postmaster?
    /// The senders of the consumers for which a running shutdown might be waiting.
    private(set) var streamingSenders: Set<Int32> = []
    private nonisolated let storedArchiverLimit = Mutex<StopSupervision.ArchiverLimit?>(nil)

    private let instance: LocalInstance
    private let time: any TimeSource
    private let log: Logger

    init(_ base: BaseComponents) {
        instance = base.instance
        time = base.time
        log = base.log
    }

    /// Shuts PostgreSQL down. Returns when the server has exited or has been sent SIGKILL. If `consumers` is set, no
    /// other WAL sender is terminated.
    func shutDown(_ server: Postmaster, _ mode: StopMode, by deadline: Moment?, consumers: Consumers? = nil)
        async throws(JobFailure)
    {
        if try signal(server, mode) { return }
        guard mode == .immediate else {
            streamingSenders = Set(consumers?.filter(\.value.progress.isLogical).keys.map(\.self) ?? [])
            defer { streamingSenders = [] }
            return try await waitForExit(of: server, mode, by: deadline, consumers: consumers)
        }
        // The wait runs in a separate task, because the server must exit even if the job is cancelled. In a cancelled task every
        // wait returns at once, so the server would be killed without a chance to exit.
        let wait = Task {
            await Result.of { () async throws(JobFailure) in try await waitForExit(of: server, mode, by: deadline) }
        }
        try await wait.value.get()
    }

    /// Implements ``PostmasterControl/limitArchiver(skipping:)``.
    nonisolated var archiverLimit: StopSupervision.ArchiverLimit? {
        get { storedArchiverLimit.withLock { $0 } }
        set { storedArchiverLimit.withLock { $0 = newValue } }
    }

    /// Implements ``PostmasterControl/suspendSessions()``.
    func suspendSessions(of server: Postmaster) async -> Bool {
        guard await server.suspendSessions() else { return false }
        fencedServer = server
        return true
    }

    func resumeSessions(of server: Postmaster) async {
        await server.resumeSessions()
        fencedServer = nil
    }

    /// Stops a newly started or promoted primary and throws if the lease has expired, because another member might be
    /// the leader by now.
    ///
    /// Also stops the primary if the job was cancelled before it began to accept writes, because the HA loop could not
    /// observe and manage it yet.
    func stopPrimaryIfLeaseExpiredOrCancelled(_ primary: Postmaster, acceptsWrites: Bool) async throws(JobFailure) {
        let permission = JobToken.current
        let isLate = permission.isLeaseExpired(at: time.now) || permission.isCancelled && !acceptsWrites
        guard permission.hasLeaseDeadline, isLate, !primary.hasExited else { return }
        let reason = permission.reasonToAbort(at: time.now, asPrimary: true) ?? ""
        log.error("stopping PostgreSQL, which is no longer allowed to run as the primary: \(reason)")
        var timeout = Self.latePrimaryShutdownTimeout
        // If the job was cancelled while this member still holds the leader lock, there is time for a clean shutdown.
        if !permission.isLeaseExpired(at: time.now) {
            let deadline = time.now + .seconds(2)
            let stop = Task { (try? await shutDown(primary, .fast, by: deadline)) != nil }
            if await stop.value {
                throw JobFailure("PostgreSQL was stopped right after it became the primary: \(reason)")
            }
            timeout = .seconds(10)
        }
        try await shutDown(primary, .immediate, by: time.now + timeout)
        throw JobFailure("PostgreSQL was stopped right after it became the primary: \(reason)")
    }

    private func waitForExit(
        of server: Postmaster, _ mode: StopMode, by deadline: Moment?, consumers: Consumers? = nil
    )
        async throws(JobFailure)
    {
        // Read the role from pg_control, because the recovery settings might be unknown if the agent found PostgreSQL
        // already running. The previous agent process can have begun a fast shutdown, which changes the state.
        let state = (try? await instance.controlDataReader.read(by: time.now + .seconds(1)))?.state
        let isPrimary = state == .inProduction || mode == .fast && (state == .shuttingDown || state == .shutDown)
        var supervision = StopSupervision(mode, requestedAt: time.now, settings: instance.cluster, isPrimary: isPrimary)
        // If no other member is waiting to take over, as in a restart, a crash would only add a crash recovery (HA-147).
        if consumers == nil, mode != .immediate { supervision.stopTimeout = nil }
        supervision.consumers = consumers?.mapValues(\.progress)
        var senderWarningDue: Moment? = consumers != nil ? time.now + StopSupervision.stallTimeout : nil
        var slownessWarningDue = time.now + instance.cluster.ttl
        var mightHaveSessions = state == .inProduction && mode == .fast
        while !Task.isCancelled, deadline.map({ time.now < $0 }) ?? true {
            let next = time.now + (mode == .immediate ? Self.immediatePollInterval : Self.pollInterval)
            if await server.process.waitForExit(by: min(deadline ?? next, next), time: time) { return }
            let control = try? await instance.controlDataReader.read(by: time.now + .seconds(1))
            var snapshot = await server.observeShutdown(control?.state)
            snapshot.areSessionsFenced = fencedServer?.hasExited == false
            if mightHaveSessions, !snapshot.isFrozen, !snapshot.areSessionsFenced {
                mightHaveSessions = false
                await server.terminateSessionsAndWriters(version: instance.version ?? 0)
            }
            if let consumers { await addTraffic(of: consumers, to: &snapshot) }
            if let due = senderWarningDue, time.now >= due, control?.state != .shuttingDown,
                !snapshot.walSenders.isEmpty
            {
                senderWarningDue = nil
                let titles = await server.children().filter(\.isWALSender).map { "PID \($0.pid) (\($0.title.trimmed))" }
                log.warning("the shutdown is waiting for replication clients: \(titles.joined(separator: ", "))")
            }
            if time.now >= slownessWarningDue {
                slownessWarningDue = time.now + .seconds(300)
                await logSlowShutdown(of: server)
            }
            // The archiver is not interrupted before the shutdown checkpoint, and the check scans all processes.
            if control?.state.isUnclean != true, let archiver = snapshot.archiverPID {
                snapshot.isArchivingUnsafeToInterrupt = await ArchiveCommand.isUnsafeToInterrupt(
                    instance.settings.parameters["archive_command"]?.string ?? "", under: archiver)
            }
            supervision.archiverLimit = await effectiveArchiverLimit(
                isHandover: consumers != nil && snapshot.archiverPID != nil)
            switch supervision.nextStep(for: snapshot, at: time.now) {
            case .wait: break
            case .stopArchiver(let pid): await server.terminateChildren([pid])
            case .stopImmediately(.archiveCommandStalled):
                log.warning("terminating archive_command, which blocks the shutdown; the WAL will be archived later")
                return try await shutDown(server, .immediate, by: deadline)
            case .terminateWALSenders(let senders):
                await logTermination(of: senders, in: server, consumers: consumers)
                await server.terminateChildren(senders)
            case .stopImmediately(let cause):
                log.error("stopping PostgreSQL in immediate mode, without a shutdown checkpoint: \(cause.rawValue)")
                return try await shutDown(server, .immediate, by: deadline)
            case .kill(let cause):
                log.error("killing PostgreSQL: \(cause.rawValue)")
                return try await kill(server)
            }
        }
        if server.hasExited { return }
        guard mode == .immediate else { throw JobFailure("timed out waiting for PostgreSQL to stop") }
        log.error("killing PostgreSQL: the immediate shutdown timed out")
        try await kill(server)
    }

    /// After a handover, the server starts as a replica, and only the agent can archive the backlog. It cannot call an
    /// `archive_library`, so PostgreSQL then has to finish.
    private func effectiveArchiverLimit(isHandover: Bool) async -> StopSupervision.ArchiverLimit? {
        let limit = archiverLimit
        guard limit == .backlog, isHandover else { return limit }
        let reader = OfflineSettingsReader(files: ServerFiles(instance.settings), binaries: instance.binaries)
        return await reader.archiveCommand(by: time.now + .seconds(2)) == nil ? .stalledFile : .backlog
    }

    private func logSlowShutdown(of server: Postmaster) async {
        let titles = await server.children().relevantToShutdown.map { "PID \($0.pid) (\($0.title.trimmed))" }
        log.warning(
            """
            PostgreSQL is still shutting down, with these processes: \(titles.prefix(10).joined(separator: ", ")). HINT: \
            If they cannot finish, run "kill -QUIT \(server.pid)". That can cause a crash recovery.
            """)
    }

    private func addTraffic(of consumers: Consumers, to snapshot: inout StopSupervision.ProcessSnapshot) async {
        let pids = snapshot.walSenders.map(\.pid).filter { consumers[$0] != nil }
        let counters = await offPool { TCPCounters.read(of: pids) }
        for (index, sender) in snapshot.walSenders.enumerated() {
            snapshot.walSenders[index].traffic = counters[sender.pid].map {
                SenderTraffic(bytesDelivered: $0.bytesAcknowledged, bytesReceived: $0.bytesReceived)
            }
        }
    }

    private func logTermination(of senders: [Int32], in server: Postmaster, consumers: Consumers?) async {
        for sender in await server.children() where senders.contains(sender.pid) {
            let client = consumers?[sender.pid]?.identification ?? "\"\(sender.title.trimmed)\""
            log.warning(
                """
                terminating WAL sender \(sender.pid): replication client \(client) makes no progress and blocks the \
                shutdown
                """)
        }
    }

    /// Sends the shutdown signal. Returns true if the server has already exited.
    private func signal(_ server: Postmaster, _ mode: StopMode) throws(JobFailure) -> Bool {
        do throws(PostmasterError) { return try server.signalStop(mode) } catch { throw JobFailure(error.description) }
    }

    /// Kills PostgreSQL. The kill counts as successful even if a process remains blocked in the kernel, for example on
    /// an unresponsive disk, because a killed process can never write or acknowledge anything again.
    private func kill(_ server: Postmaster) async throws(JobFailure) {
        switch await server.kill(by: time.now + .seconds(3)) {
        case .stopped: break
        case .failed(let reason): throw JobFailure(reason)
        case .stillRunning:
            log.error(
                """
                PostgreSQL was killed, but its processes are blocked in the kernel, possibly on disk I/O. They will \
                exit as soon as they are unblocked
                """
            )
        }
    }
}
