// Supervises a slow PostgreSQL shutdown: finds what it is waiting for and decides when to escalate.

import PatroniClusterModel
import PatroniSupport

/// Evaluates a shutdown using only the process list and `pg_control`, because a stopping server does not accept
/// queries.
///
/// PostgreSQL shuts down in this order: clients disconnect, the WAL senders become idle, the shutdown checkpoint is
/// written, the senders deliver it, the archiver finishes, and the postmaster exits. A sender whose replica is
/// unreachable blocks this until `wal_sender_timeout` (60 s). Meanwhile the primary serves no clients but keeps the
/// leader lock, so no other member takes over. The process title does not show whether a receiver is dead or slow, so
/// a member's stalled sender is terminated only if the server remains the source of that WAL, as in a restart. A client
/// that responds to keepalives but does not confirm the last LSN blocks the shutdown without any timeout.
///
/// Slowness alone never ends a shutdown, because the crash recovery would be slower. Only `primary_stop_timeout` does, or
/// evidence that the shutdown cannot complete.
package struct StopSupervision: Sendable, Hashable {
    /// A snapshot of the server's processes.
    package struct ProcessSnapshot: Sendable, Hashable {
        /// The state in `pg_control`, or nil if the file is currently unreadable.
        package var controlFileState: ControlState?
        package var clientCount: Int
        package var walSenders: [WALSenderProcess]
        /// Whether any PostgreSQL process is suspended by SIGSTOP. A suspended process can be terminated only with
        /// SIGKILL.
        package var isFrozen: Bool
        /// The WAL file that is being archived.
        package var archivingFile: String?
        package var archiverPID: Int32?
        /// Whether terminating `archive_command` now might leave a part of a file in the archive.
        package var isArchivingUnsafeToInterrupt = false
        /// Whether the only server process is a checkpointer that is not writing a checkpoint.
        package var hasOnlyIdleCheckpointer = false
        /// Whether a client session is suspended by SIGSTOP.
        package var hasSuspendedClient = false
        /// Whether the agent has suspended the remaining sessions to fence the server. It also resumes or kills them.
        package var areSessionsFenced = false

        package init(
            controlFileState: ControlState?, clientCount: Int = 0, walSenders: [WALSenderProcess] = [],
            isFrozen: Bool = false,
            archivingFile: String? = nil
        ) {
            self.archivingFile = archivingFile
            self.controlFileState = controlFileState
            self.clientCount = clientCount
            self.walSenders = walSenders
            self.isFrozen = isFrozen
        }
    }

    /// A WAL sender process.
    package struct WALSenderProcess: Sendable, Hashable {
        package var pid: Int32
        /// The LSN that has been sent, according to the process title.
        package var sentLSN: LSN?
        /// Nil if it was not measured, or if the client uses a Unix socket.
        package var traffic: SenderTraffic?

        package init(pid: Int32, sentLSN: LSN?, traffic: SenderTraffic? = nil) {
            self.pid = pid
            self.sentLSN = sentLSN
            self.traffic = traffic
        }
    }

    package enum Step: Sendable, Hashable {
        case wait
        /// Terminate the WAL senders with these PIDs and leave all other processes running.
        case terminateWALSenders([Int32])
        /// Send SIGTERM to the archiver, which then exits after the current file.
        case stopArchiver(Int32)
        /// Shut down without a checkpoint. The next start performs crash recovery.
        case stopImmediately(EscalationCause)
        case kill(EscalationCause)
    }

    /// The reason for escalating a shutdown. The raw value is written to the agent's log.
    package enum EscalationCause: String, Sendable, Hashable {
        case primaryStopTimeoutExpired = "primary_stop_timeout has expired"
        case clientSuspended = "a client session is suspended (SIGSTOP)"
        case archiveCommandStalled = "the shutdown is blocked by archive_command"
        case interruptedCrashRestart = "PostgreSQL does not complete a shutdown that has interrupted its crash restart"
        case processesFrozen = "the server processes are suspended (SIGSTOP)"
        case immediateStopIgnored = "the immediate shutdown did not complete"
    }

    /// How long the shutdown waits before escalating if a WAL sender is stalled, an immediate shutdown has not
    /// finished, or the server is frozen.
    package static let stallTimeout: Duration = .seconds(5)
    /// The interval at which a stalled WAL sender is signalled again. One signal might not be enough, because after the
    /// first signal the sender tries to notify its replica.
    package static let resignalInterval: Duration = .seconds(1)

    /// The work of the archiver that a shutdown does not wait for. The member archives that WAL after its next start,
    /// even as a replica.
    package enum ArchiverLimit: Sendable, Hashable {
        /// A file that takes longer than a working archive needs.
        case stalledFile
        /// Everything after the current file, and that file too unless it is archived promptly.
        case backlog
    }

    /// How long a shutdown that is not a handover waits for one WAL file to be archived once only the archiver remains.
    package static let archiveTimeout: Duration = .seconds(60)
    private static let stalledFileTimeout: Duration = .seconds(20)
    /// With ``ArchiverLimit/backlog``, how long the archiver begins new files once it is the only process that remains.
    private static let backlogTimeout: Duration = .seconds(1)
    /// With ``ArchiverLimit/backlog``, how long the archiver can be the only process that remains.
    private static let lastFileTimeout: Duration = .seconds(3)

    /// When the shutdown was requested.
    package var requestedAt: Moment
    /// The value of `primary_stop_timeout`, if it applies (HA-147).
    package var stopTimeout: Duration?
    /// How long a suspended session or an idle checkpointer can block the shutdown. The value is `ttl`.
    private let blockageTimeout: Duration
    /// Set for a handover, after which the receivers cannot get the remaining WAL from this server. Only the WAL
    /// senders with these PIDs can then be terminated.
    package var consumers: [Int32: ReplicationConsumer]?
    /// Nil while a promotion might depend on the archive.
    package var archiverLimit: ArchiverLimit?
    private var onlyArchiverSince: Moment?
    private var immediateShutdownSince: Moment?
    private var walSenderProgress: [Int32: WALSenderProgress] = [:]
    private var isShutdownCheckpointWritten = false
    private var lastShutdownProgressAt: Moment
    private var fileBeingArchived: FileBeingArchived?
    private var idleInRecoverySince: Moment?
    private var frozenSince: Moment?
    private var clientSuspendedSince: Moment?

    private struct FileBeingArchived: Sendable, Hashable {
        var file: String
        var since: Moment
    }

    private struct WALSenderProgress: Sendable, Hashable {
        var position: LSN?
        var traffic: SenderTraffic?
        var since: Moment
        var signalledAt: Moment?
    }

    /// Starts supervising a shutdown. `primary_stop_timeout` applies only if `isPrimary` is true.
    package init(_ mode: StopMode, requestedAt: Moment, settings: ClusterSettings, isPrimary: Bool) {
        self.requestedAt = requestedAt
        stopTimeout = isPrimary ? settings.effectiveStopTimeout : nil
        blockageTimeout = settings.ttl
        immediateShutdownSince = mode == .immediate ? requestedAt : nil
        lastShutdownProgressAt = requestedAt
    }

    /// Returns the next step for a snapshot. The caller must perform it immediately, because the next call assumes that
    /// it has been done.
    package mutating func nextStep(for snapshot: ProcessSnapshot, at now: Moment) -> Step {
        record(snapshot, now)
        if let immediateShutdownSince {
            if snapshot.isFrozen { return .kill(.processesFrozen) }
            if let stopTimeout, now - immediateShutdownSince >= stopTimeout { return .kill(.primaryStopTimeoutExpired) }
            return now - immediateShutdownSince >= Self.stallTimeout && stopTimeout == nil
                ? .kill(.immediateStopIgnored) : .wait
        }
        if let cause = escalationCause(snapshot, now) {
            immediateShutdownSince = now
            return cause == .processesFrozen ? .kill(cause) : .stopImmediately(cause)
        }
        if archiverLimit == .backlog, let archiver = snapshot.archiverPID, let onlyArchiverSince,
            now - onlyArchiverSince >= Self.backlogTimeout
        {
            return .stopArchiver(archiver)
        }
        // Keep waiting while clients are disconnecting or the shutdown checkpoint is being written. The duration of the
        // checkpoint depends on the disk.
        if snapshot.clientCount > 0 || snapshot.controlFileState == .shuttingDown || snapshot.areSessionsFenced {
            return .wait
        }
        let stuck = stalledWALSenderPIDs(at: now).filter { pid in
            walSenderProgress[pid]?.signalledAt.map { now - $0 >= Self.resignalInterval } ?? true
        }
        for pid in stuck { walSenderProgress[pid]?.signalledAt = now }
        return stuck.isEmpty ? .wait : .terminateWALSenders(stuck)
    }

    private func escalationCause(_ snapshot: ProcessSnapshot, _ now: Moment) -> EscalationCause? {
        if let stopTimeout, now - requestedAt >= stopTimeout { return .primaryStopTimeoutExpired }
        if let frozenSince, now - frozenSince >= Self.stallTimeout { return .processesFrozen }
        if let clientSuspendedSince, now - clientSuspendedSince >= blockageTimeout { return .clientSuspended }
        // If PostgreSQL 15 or later receives the request while it restarts after a backend crash, it never signals its
        // checkpointer.
        if let idleInRecoverySince, now - idleInRecoverySince >= blockageTimeout { return .interruptedCrashRestart }
        // `pg_control` already shows "shut down", so an immediate shutdown causes no crash recovery.
        guard let onlyArchiverSince, !snapshot.isArchivingUnsafeToInterrupt else { return nil }
        let timeOnFile = fileBeingArchived.map { now - $0.since } ?? .zero
        let isStalled =
            switch archiverLimit {
            case .backlog: now - onlyArchiverSince >= Self.lastFileTimeout
            case .stalledFile: timeOnFile >= Self.stalledFileTimeout
            case nil: consumers == nil && timeOnFile >= Self.archiveTimeout
            }
        return isStalled ? .archiveCommandStalled : nil
    }

    private mutating func record(_ snapshot: ProcessSnapshot, _ now: Moment) {
        let isShutDown = snapshot.controlFileState.map { !$0.isUnclean } ?? self.isShutdownCheckpointWritten
        if snapshot.clientCount > 0 || snapshot.controlFileState == .shuttingDown
            || isShutDown != self.isShutdownCheckpointWritten
        {
            lastShutdownProgressAt = now
        }
        self.isShutdownCheckpointWritten = isShutDown
        let hasOnlyArchiver =
            isShutDown && snapshot.clientCount == 0 && snapshot.walSenders.isEmpty
            && (snapshot.archiverPID != nil || snapshot.archivingFile != nil)
        onlyArchiverSince = hasOnlyArchiver ? onlyArchiverSince ?? now : nil
        frozenSince = snapshot.isFrozen && !snapshot.areSessionsFenced ? frozenSince ?? now : nil
        clientSuspendedSince =
            snapshot.hasSuspendedClient && !snapshot.areSessionsFenced ? clientSuspendedSince ?? now : nil
        let isRecovering = [.inArchiveRecovery, .inCrashRecovery].contains(snapshot.controlFileState)
        idleInRecoverySince = isRecovering && snapshot.hasOnlyIdleCheckpointer ? idleInRecoverySince ?? now : nil
        // The archive timeout restarts for each WAL file, so an archiver that makes progress is never interrupted.
        if fileBeingArchived?.file != snapshot.archivingFile {
            fileBeingArchived = snapshot.archivingFile.map { FileBeingArchived(file: $0, since: now) }
        }
        let known = walSenderProgress
        walSenderProgress = [:]
        for sender in snapshot.walSenders {
            let last = known[sender.pid]
            let hasDeliveredData = last?.traffic.flatMap { sender.traffic?.hasDeliveredData(since: $0) } == true
            let hasMoved = last == nil || last?.position != sender.sentLSN || hasDeliveredData
            walSenderProgress[sender.pid] = WALSenderProgress(
                position: sender.sentLSN, traffic: sender.traffic, since: hasMoved ? now : last.map(\.since) ?? now,
                signalledAt: last?.signalledAt)
        }
    }

    /// Returns the PIDs of the stalled WAL senders to terminate. Before the shutdown checkpoint, only the senders that
    /// can delay it are selected. Except in a handover, the other stalled senders follow if the shutdown stays blocked.
    private func stalledWALSenderPIDs(at now: Moment) -> [Int32] {
        let furthest = walSenderProgress.values.compactMap(\.position).max() ?? .zero
        return walSenderProgress.filter { pid, sender in
            let stalledFor = now - max(sender.since, lastShutdownProgressAt)
            guard let consumers else {
                // The title of a logical sender has no LSN.
                let isLagging = sender.position.map { $0 < furthest } ?? true
                let isBlocked = now - lastShutdownProgressAt >= Self.stallTimeout * 3
                return stalledFor >= Self.stallTimeout && (isShutdownCheckpointWritten || isLagging || isBlocked)
            }
            guard let consumer = consumers[pid] else { return false }
            return stalledFor >= consumer.stallTimeout(isTrafficVisible: sender.traffic != nil)
                && (isShutdownCheckpointWritten
                    || consumer.blocksCheckpoint(sentLSN: sender.position, furthestSentLSN: furthest))
        }.keys.sorted()
    }
}

extension ClusterSettings {
    /// The effective `primary_stop_timeout`. It applies only in synchronous mode, where no acknowledged commit can be
    /// lost (HA-147).
    package var effectiveStopTimeout: Duration? {
        isSynchronous ? primaryStopTimeout.flatMap { $0 > .zero ? $0 : nil } : nil
    }
}
