// Determines the state of a replica that has consistent data, but does not accept connections yet.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization
import SystemPackage

/// A replica starts hot standby only when the WAL shows a complete list of the running transactions. A transaction with
/// more than 64 subtransactions prevents that until it ends, which requires a primary. The replica streams in the
/// meantime, and can be promoted. The same applies to a crashed primary that was started as a replica.
///
/// A transaction with an exclusive lock on a system catalog has the same effect, because the replica replays the lock.
@PostgresActor
final class SnapshotWaitProbe {
    /// What the startup process is waiting for.
    private enum Wait {
        /// It has replayed all available WAL.
        case newWAL
        /// It is running `restore_command`, as it also does before the end of the local WAL.
        case archive

        /// In a normal start, the server accepts connections much sooner.
        var minimumDuration: Duration { self == .newWAL ? .seconds(2) : .seconds(60) }
    }

    private let instance: LocalInstance
    private let time: any TimeSource
    private var observedPID: Int32?
    private var firstSeen: [Wait: Moment] = [:]
    /// Remains true for the life of the postmaster, because the replay continues whenever WAL arrives.
    private var hasReachedEndOfWAL = false
    /// Whether the server is a replica on which the agent's last login was waiting for a lock.
    private(set) var isLoginBlocked = false

    init(instance: LocalInstance, time: any TimeSource) {
        self.instance = instance
        self.time = time
    }

    /// Call it after each status query.
    func recordLogin(hasTimedOut: Bool, on postmaster: Postmaster?) async {
        let processes = hasTimedOut ? await postmaster?.children() ?? [] : []
        isLoginBlocked =
            processes.contains(where: \.isStartupProcess) && processes.contains(where: \.mightBeBlockedLogin)
    }

    /// Returns the status of such a replica. Returns nil if the server is in any other state, or at the deadline.
    ///
    /// - Parameter isRejectingLogins: Whether the replica accepts connections, but none of the agent.
    func observe(_ postmaster: Postmaster, isRejectingLogins: Bool = false, by deadline: Moment) async -> RunningServer?
    {
        guard let replica = await findWaitingReplica(postmaster, isReady: isRejectingLogins, by: deadline) else {
            return nil
        }
        return await offPool(by: deadline, time: time) { replica.scanWAL {} } ?? nil
    }

    /// Returns the status of such a replica, or nil if the server is in any other state. The WAL scan can take any
    /// time. Throws if no read completes for `stallTimeout`, or if the job is cancelled.
    func observe(_ postmaster: Postmaster, stallTimeout: Duration) async throws(JobFailure) -> RunningServer? {
        let stall = JobFailure("reading the data directory made no progress for \(stallTimeout.wholeSeconds) s")
        let deadline = time.now + stallTimeout
        guard let replica = await findWaitingReplica(postmaster, by: deadline) else {
            if time.now >= deadline { throw stall }
            return nil
        }
        let scan = BackgroundScan(of: replica, time: time)
        while true {
            if let status = await scan.result.value(by: time.now + .milliseconds(200), time: time) { return status }
            if Task.isCancelled || JobToken.current.isCancelled { throw JobFailure("the task was cancelled") }
            if time.now - scan.lastProgress >= stallTimeout { throw stall }
        }
    }

    private func findWaitingReplica(_ postmaster: Postmaster, isReady: Bool = false, by deadline: Moment) async
        -> WaitingReplica?
    {
        guard await postmaster.status(by: deadline) == (isReady || isLoginBlocked ? .ready : .starting) else {
            return nil
        }
        if observedPID != postmaster.pid { (observedPID, firstSeen, hasReachedEndOfWAL) = (postmaster.pid, [:], false) }
        let processes = await postmaster.children()
        let isStreaming = processes.contains { $0.isWALReceiver && $0.sentLSN != nil }
        if !hasReachedEndOfWAL, let wait = isStreaming ? .newWAL : await Self.wait(among: processes),
            await hasBegunReplay(processes, by: deadline)
        {
            let since = firstSeen[wait] ?? time.now
            firstSeen[wait] = since
            hasReachedEndOfWAL = observedPID == postmaster.pid && time.now - since >= wait.minimumDuration
        }
        guard hasReachedEndOfWAL,
            let control = try? await instance.controlDataReader.read(by: deadline), control.state == .inArchiveRecovery,
            control.backupStart == nil,
            let consistent = control.minimumRecoveryEnd, let checkpoint = control.checkpoint,
            let timeline = control.newestTimeline
        else { return nil }
        return WaitingReplica(
            wal: instance.settings.dataDirectory.appending("pg_wal"), timeline: timeline, checkpoint: checkpoint,
            consistent: consistent, isStreaming: isStreaming, version: instance.version ?? 130_000,
            currentFile: processes.compactMap(\.fileBeingReplayed).first)
    }

    /// Returns the start of the segment that a starting replica is replaying or waiting for, and whether it is waiting.
    func replayPosition(of postmaster: Postmaster) async -> (segmentStart: LSN, isWaiting: Bool)? {
        let processes = await postmaster.children()
        guard let file = processes.compactMap(\.fileBeingReplayed).first else { return nil }
        let start = await offPool { [wal = instance.settings.dataDirectory.appending("pg_wal")] () -> LSN? in
            let files = try? WALDirectory(wal, timelines: [])
            return files?.segment(named: file).flatMap { files?.start(of: $0) }
        }
        guard let start else { return nil }
        return (start, await Self.wait(among: processes) == .newWAL)
    }

    /// Before the replay, the startup process syncs the data directory, and `pg_control` still describes the previous run.
    /// The modification times are the evidence if `update_process_title` is off.
    private func hasBegunReplay(_ processes: [ServerProcess], by deadline: Moment) async -> Bool {
        if processes.contains(where: { $0.fileBeingReplayed != nil }) { return true }
        return await offPool(by: deadline, time: time) { [directory = instance.settings.dataDirectory] in
            guard let control = FileStamp(directory.appending("global/pg_control")) else { return false }
            return FileStamp(directory.appending("postmaster.opts"))?.isNewer(than: control) != true
        } ?? false
    }

    /// Returns nil if the startup process is computing or waiting for the disk.
    private static func wait(among processes: [ServerProcess]) async -> Wait? {
        guard let pid = processes.first(where: \.isStartupProcess)?.pid else { return nil }
        return await offPool { () -> Wait? in
            guard ProcessTable.entry(pid)?.state == "S" else { return nil }
            return ProcessTable.children(of: pid).isEmpty ? .newWAL : .archive
        }
    }
}

/// A replica that is waiting for a snapshot, as described by its control file and its processes.
private struct WaitingReplica: Sendable {
    let wal: FilePath
    let timeline: Timeline
    let checkpoint: LSN
    let consistent: LSN
    let isStreaming: Bool
    let version: Int
    /// See ``ServerProcess/fileBeingReplayed``.
    let currentFile: String?

    /// Returns the replica's status, or nil if its WAL does not reach the consistent point. This call blocks.
    func scanWAL(onRead: @escaping @Sendable () -> Void) -> RunningServer? {
        // After a rewind, `pg_wal` can have the consistent point, but lack WAL before it.
        if let currentFile, let files = try? WALDirectory(wal, timelines: [timeline], onRead: onRead),
            let segment = files.segment(named: currentFile), files.start(of: segment + 1) < consistent
        {
            return nil
        }
        // If the WAL ends at the consistent point, its last page might not contain the start of a record.
        let end =
            UnreplayedWALScanner.findEnd(in: wal, from: max(checkpoint, consistent), on: timeline, onRead: onRead)
            ?? UnreplayedWALScanner.findEnd(in: wal, from: checkpoint, on: timeline, onRead: onRead)
        guard let end, end >= consistent else { return nil }
        var server = RunningServer(
            recovery: .standby(
                StandbyProgress(received: end, replayed: consistent, replicationState: isStreaming ? "streaming" : nil)),
            timeline: timeline, version: version)
        server.loginRefusal = .awaitingSnapshot
        return server
    }
}

/// A WAL scan that starts when it is created, and records its progress.
private final class BackgroundScan: Sendable {
    let result = PendingValue<RunningServer?>()
    private let lastRead: Mutex<Moment>

    var lastProgress: Moment { lastRead.withLock { $0 } }

    init(of replica: WaitingReplica, time: any TimeSource) {
        lastRead = Mutex(time.now)
        Task { result.resolve(await offPool { replica.scanWAL { self.lastRead.withLock { $0 = time.now } } }) }
    }
}
