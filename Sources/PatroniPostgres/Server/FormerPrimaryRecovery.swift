// Isolates a former primary until it has replayed all its own WAL, and that WAL has been compared with the later history.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import PatroniWAL
import SystemPackage

/// A primary does not maintain the minimum recovery point in `pg_control`. If it crashes before its first checkpoint, its pages
/// contain changes beyond that point, and PostgreSQL would follow a later timeline that lacks them.
///
/// While the marker file exists, the server therefore starts without an upstream, and has no `restore_command`. The replay is
/// verified when the minimum recovery point has reached the end of the server's own WAL, unless that WAL has diverged. If no
/// leader was available for the comparison, the history comes from the archive.
///
/// Only a restart or a promotion then removes the marker. A checkpointer or background writer that has written during the crash
/// recovery never advances the minimum recovery point again, so pg_rewind would overlook whatever this postmaster replayed later.
@PostgresActor
final class FormerPrimaryRecovery {
    private let base: BaseComponents
    /// The postmaster that is known to run without the marker.
    private var releasedPID: Int32?
    /// The postmaster for which an attempt to end the isolation has finished.
    private var examinedPID: Int32?
    private var attempt: PendingValue<Bool>?
    /// The postmaster whose replay has been verified, where its WAL ends, and whether it must read the archive before an election.
    private var verified: (pid: Int32, end: LSN, needsArchive: Bool, at: Moment)?
    /// See ``StandbyProgress/endOfWrittenWAL``.
    private var endOfWrittenWAL: LSN?
    /// The result of the last comparison since the server was a primary.
    private var hasDiverged: Bool?
    /// Where the WAL has diverged from the leader's history, if that is known.
    private var fork: LSN?
    /// The server's timeline, and the newest one in the archive if the server has diverged from it.
    private var rejectedArchive: (own: Timeline, newest: Timeline)?
    /// Whether the archive returns the last segment without all of its WAL, as from the `.partial` file of `pg_receivewal`.
    /// PostgreSQL would replace the local segment with that file.
    private var hasShorterArchivedSegment = false

    init(_ base: BaseComponents) { self.base = base }

    private var isVerified: Bool { verified != nil && hasDiverged != true }

    /// Returns whether the running server has to be restarted now, if its upstream is to be `upstream`.
    func needsRestart(following upstream: Upstream) -> Bool {
        guard isVerified, let verified, verified.pid == base.tracker.runningPostmaster?.pid else { return false }
        return upstream != .nobody || hasDiverged == false || verified.needsArchive
    }

    /// Whether the replay has ended without a verification, so that only a comparison with the leader can allow an upstream.
    var needsComparison: Bool {
        examinedPID != nil && examinedPID == base.tracker.runningPostmaster?.pid && !isVerified && hasDiverged != false
    }

    /// Call it before every start as a replica, while the server is stopped.
    func prepareReplicaStart() async {
        if isVerified { await removeMarker() }
        verified = nil
        await recoverIfReplayHasFailed()
    }

    /// This call blocks.
    nonisolated static func isPending(in files: ServerFiles) -> Bool { FileReading.exists(marker(in: files)) }

    private nonisolated static func marker(in files: ServerFiles) -> FilePath {
        AgentFile.formerPrimary.path(in: files.dataDirectory)
    }

    /// Creates the marker if it is needed. Returns the upstream with which the server is allowed to start.
    static func prepareStart(of instance: LocalInstance, following upstream: Upstream, log: Logger)
        async throws(JobFailure) -> Upstream
    {
        let files = ServerFiles(instance.settings)
        do throws(FileError) {
            // The recovery from a backup label can need WAL from elsewhere to become consistent.
            if await offPool({ UnconfirmedCloneMarker.hasBackupLabel(in: files.dataDirectory) }) {
                try await offPool { () throws(FileError) in try DurableFile.remove(marker(in: files)) }
                return upstream
            }
            let state = try? await instance.controlDataReader.read(by: .distantFuture).state
            if state?.wasPrimary == true {
                await ArchiveBacklog.keepIfNeeded(
                    in: files, hasCrashed: state != .shutDown, binaries: instance.binaries, log: log)
                // After a clean shutdown, `pg_control` has the end of the WAL, so the rules can safely choose an upstream.
                if state != .shutDown || upstream == .nobody {
                    try await offPool { () throws(FileError) in try AtomicFile.write(marker(in: files), "") }
                }
            }
        } catch { throw JobFailure(error.description) }
        return await offPool { isPending(in: files) } ? .nobody : upstream
    }

    /// Runs crash recovery if an isolated replay has crashed and cannot succeed. The server must be stopped.
    ///
    /// Without full page writes, the WAL can refer to pages that were truncated later. A standby tolerates that only before
    /// the minimum recovery point, which is outdated until the first checkpoint after a promotion.
    private func recoverIfReplayHasFailed() async {
        let (instance, files) = (base.instance, ServerFiles(base.instance.settings))
        guard await offPool({ Self.isPending(in: files) }),
            (try? await instance.controlDataReader.read(by: .distantFuture))?.state == .inArchiveRecovery,
            let report = try? await instance.controlDataReader.pgControldataOutput(by: .distantFuture),
            report.contains(where: { $0 == ("Latest checkpoint's full_page_writes", "off") }),
            let server = try? await instance.server(), await base.tracker.terminateOrphans()
        else { return }
        (hasDiverged, fork) = (nil, nil)
        let rewind = Rewind(server: server, binaries: instance.binaries, logger: base.log, time: base.time)
        if let problem = await rewind.recoverInSingleUserMode() { base.log.error("\(problem)") }
    }

    func recordComparisonWithLeader(hasDiverged: Bool, at fork: LSN? = nil) {
        (self.hasDiverged, self.fork) = (hasDiverged, fork)
    }

    /// Returns the files that cannot lead a replica beyond the leader's fork. Until the archive has the first segment of the
    /// new timeline, PostgreSQL restores the segment with the same number from the old one.
    func filesInLeaderHistory(among names: [String]) async -> [String] {
        let files = ServerFiles(base.instance.settings)
        if isVerified { return names }
        if hasDiverged != true, await !offPool({ Self.isPending(in: files) }) { return names }
        var firstAbandoned = ""
        if let fork, let size = await base.connections.walSegmentSize(by: base.time.now + .seconds(5)) {
            firstAbandoned = String(
                WALRange(start: fork, count: 1).segmentFileName(on: Timeline(1), segmentSize: size).dropFirst(8))
        }
        return names.filter { !OfflineWALArchiver.isSegmentFileName($0) || $0.dropFirst(8).prefix(16) < firstAbandoned }
    }

    /// Verifies the replay if that is possible. Returns `status`, or `.starting` until that has been determined, because
    /// PostgreSQL can accept connections before it has replayed its own WAL. A server whose restart is due is starting too.
    func advance(_ status: ServerStatus, by deadline: Moment) async -> ServerStatus {
        let result = await advanceVerification(status, by: deadline)
        guard var running = result.running, var progress = running.standby, let verified,
            verified.pid == base.tracker.runningPostmaster?.pid
        else { return result }
        progress.endOfWrittenWAL = endOfWrittenWAL
        running.recovery = .standby(progress)
        return .running(running)
    }

    private func advanceVerification(_ status: ServerStatus, by deadline: Moment) async -> ServerStatus {
        guard let running = status.running, let pid = base.tracker.runningPostmaster?.pid else { return status }
        if running.isPrimary {
            (hasDiverged, fork, rejectedArchive, verified, hasShorterArchivedSegment) = (nil, nil, nil, nil, false)
        }
        if let verified, pid == verified.pid {
            if needsRestart(following: .nobody) { return .starting }
            // Another member can be promoted later, so the archive is polled as PostgreSQL would poll it.
            if hasDiverged == nil, base.time.now - verified.at >= .seconds(5) {
                beginAttempt(on: running, pid: pid, after: verified.end)
            }
            return status
        }
        if pid == releasedPID || pid == examinedPID && hasDiverged == true { return status }
        let (files, time) = (ServerFiles(base.instance.settings), base.time)
        let isPending = await offPool(by: deadline, time: time) { Self.isPending(in: files) }
        if attempt == nil {
            if isPending == false { releasedPID = pid }
            guard isPending == true else { return status }
            guard let end = await endOfOwnWAL(of: running, by: min(deadline, time.now + .milliseconds(250))) else {
                return .starting
            }
            beginAttempt(on: running, pid: pid, after: end)
        }
        _ = await attempt?.value(by: min(deadline, time.now + .milliseconds(500)), time: time)
        return pid == examinedPID && !needsRestart(following: .nobody) || running.isPrimary ? status : .starting
    }

    /// A promotion must not reuse a timeline ID of the archive. PostgreSQL 13 cannot look them up before its next restart.
    func prepareForPromotion() async throws(JobFailure) {
        let files = ServerFiles(base.instance.settings)
        let wasIsolated = await offPool { Self.isPending(in: files) }
        if !hasShorterArchivedSegment { await endIsolation() }
        guard wasIsolated, let (own, newest) = rejectedArchive,
            hasShorterArchivedSegment || base.instance.version ?? .max < 140_000
        else { return }
        let wal = files.walDirectory
        let used = (own.next.rawValue...newest.rawValue).map { Timeline($0) }
        do throws(FileError) {
            try await changeFileUnlessJobCancelled(wal) { () throws(FileError) in
                try SkippedTimelines.writePlaceholders(for: used, parentTimeline: own, in: wal)
            }
        } catch { throw JobFailure(error.description) }
    }

    private func endIsolation() async { if await removeMarker() { await base.writer.writeAndReload() } }

    /// Returns whether there was a marker.
    @discardableResult private func removeMarker() async -> Bool {
        let files = ServerFiles(base.instance.settings)
        return await offPool { Self.isPending(in: files) && (try? DurableFile.remove(Self.marker(in: files))) != nil }
    }

    /// The attempt can outlast the cycle that has observed the server.
    private func beginAttempt(on running: RunningServer, pid: Int32, after end: LSN) {
        guard attempt == nil else { return }
        let result = PendingValue<Bool>()
        attempt = result
        Task.detached { result.resolve(await self.verify(running, pid: pid, upTo: end)) }
    }

    private func verify(_ running: RunningServer, pid: Int32, upTo end: LSN) async -> Bool {
        defer { (examinedPID, attempt) = (pid, nil) }
        if running.isPrimary {
            await endIsolation()
            return true
        }
        guard await recordMinimumRecoveryPoint(end, canConnect: running.loginRefusal == nil) else { return false }
        var needsArchive = true
        if hasDiverged == nil, let own = running.timeline { needsArchive = await examineArchive(after: end, on: own) }
        if verified?.pid != pid { endOfWrittenWAL = await findEndOfWrittenWAL(after: end, on: running.timeline) }
        guard hasDiverged != true, base.tracker.runningPostmaster?.pid == pid else { return false }
        verified = (pid, end, needsArchive, base.time.now)
        return true
    }

    private func findEndOfWrittenWAL(after end: LSN, on timeline: Timeline?) async -> LSN? {
        let wal = ServerFiles(base.instance.settings).walDirectory
        return await offPool {
            guard let timeline, let files = try? WALDirectory(wal, timelines: [timeline]) else { return nil }
            var reader = WALReader(files.header, files, from: end)
            return reader.endOfWrittenPart()
        }
    }

    /// Compares the WAL with the history in the archive, and returns whether later WAL was found there. A failed lookup is
    /// repeated at the next poll, because a restart would depend on the same archive for every segment.
    private func examineArchive(after end: LSN, on own: Timeline) async -> Bool {
        guard let command = await overriddenRestoreCommand(), !command.isEmpty else { return false }
        var newest: (timeline: Timeline, history: TimelineHistory)?
        defer { compare(.standby(own, replayed: end), with: newest) }
        do throws(JobFailure) {
            while let next = try await archivedHistory(after: newest?.timeline ?? own, using: command) { newest = next }
        } catch { return newest != nil }
        let isComplete = await archivedSegmentHasOwnWAL(upTo: end, on: own, using: command)
        hasShorterArchivedSegment = isComplete == false
        return newest != nil || isComplete == true
    }

    /// Returns the `restore_command` that the server would have without the isolation, or nil if that is unknown.
    private func overriddenRestoreCommand() async -> String? {
        if let command = try? await base.instance.server().restoreCommand { return command }
        let files = ServerFiles(base.instance.settings)
        let included = base.instance.settings.customConfigurationFile ?? files.baseConfigurationFile
        return await OfflineSettingsReader(files: files, binaries: base.instance.binaries).value(
            "restore_command", in: files.mainConfigurationFile.removingLastComponent().pushing(included),
            by: base.time.now + .seconds(60))
    }

    /// Returns nil if the archive lacks the segment. A primary cannot have archived its incomplete last segment, but this
    /// server might be a snapshot of one that has.
    private func archivedSegmentHasOwnWAL(upTo end: LSN, on own: Timeline, using command: String) async -> Bool? {
        let files = ServerFiles(base.instance.settings)
        guard let size = await offPool({ try? WALDirectory(files.walDirectory, timelines: [own]).segmentSize }) else {
            return nil
        }
        let name = WALRange(start: end, count: 1).segmentFileName(on: own, segmentSize: size)
        let length = Int(end.rawValue % size)
        let read = { @Sendable (file: FilePath) in
            (try? FileReading.readRange(of: file, from: max(0, length - 8192), count: min(length, 8192))) ?? []
        }
        return try? await base.instance.binaries.inspectArchivedFile(
            name, using: command, in: files.dataDirectory, as: .archivedHistory, by: base.time.now + .seconds(60)
        ) { FileReading.exists($0) ? read($0) == read(files.walDirectory.appending(name)) : nil }
    }

    private func compare(_ local: LocalWALEnd, with archived: (timeline: Timeline, history: TimelineHistory)?) {
        guard let (timeline, history) = archived,
            DivergenceCheck.evaluate(local, leaderTimeline: timeline, leaderHistory: history) != .notDiverged
        else { return }
        base.log.warning("not using restore_command: the local WAL has diverged from archived timeline \(timeline)")
        (hasDiverged, rejectedArchive) = (hasDiverged ?? true, (local.timeline, timeline))
    }

    /// Returns an LSN at or after the end of the server's own WAL, or nil if the replay has not reached that end.
    private func endOfOwnWAL(of running: RunningServer, by deadline: Moment) async -> LSN? {
        guard let standby = running.standby, running.loginRefusal == nil, !standby.isReplayPaused else {
            return running.position
        }
        // PostgreSQL starts the WAL receiver only at the end of the local WAL.
        if standby.received != nil { return standby.replayed }
        // PostgreSQL 13 reports no wait events without `track_activities`. The scan of `pg_wal` then shows the end.
        let query = """
            SELECT pg_catalog.pg_last_wal_replay_lsn() AS replayed FROM pg_catalog.pg_stat_activity
             WHERE backend_type = 'startup' AND (wait_event = 'RecoveryRetrieveRetryInterval'
                OR \(standby.endOfLocalWAL == nil) AND pg_catalog.current_setting('track_activities') = 'off')
            """
        repeat {
            let rows = try? await base.connections.statusInspector.query(query, by: base.time.now + .seconds(2))
            if let end = rows?.first?.lsn("replayed") { return end }
            await base.time.sleep(until: base.time.now + .milliseconds(10))
        } while base.time.now < deadline && !Task.isCancelled
        return nil
    }

    /// Returns the timeline after `previous`, if the archive has it.
    private func archivedHistory(after previous: Timeline, using command: String)
        async throws(JobFailure) -> (timeline: Timeline, history: TimelineHistory)?
    {
        let data = base.instance.settings.dataDirectory
        let text = try await base.instance.binaries.inspectArchivedFile(
            HistoryFile.path(of: previous.next, in: data).fileName, using: command, in: data, as: .archivedHistory,
            by: base.time.now + .seconds(60)
        ) { try? FileReading.text($0) }
        return text.map(TimelineHistory.init(historyFile:)).flatMap { $0.rows.isEmpty ? nil : (previous.next, $0) }
    }

    /// Returns whether the minimum recovery point has reached `end`. `CHECKPOINT` advances it to the replay LSN if there is
    /// no restartpoint to perform, which is the case the second time at the latest.
    private func recordMinimumRecoveryPoint(_ end: LSN, canConnect: Bool) async -> Bool {
        func isRecorded() async -> Bool {
            let control = try? await base.instance.controlDataReader.read(by: base.time.now + .seconds(5))
            return control?.minimumRecoveryEnd.map { $0 >= end } ?? false
        }
        for _ in 0..<(canConnect ? 2 : 0) {
            if await isRecorded() { return true }
            _ = try? await SQLConnection.queryOnce(
                base.connections.maintenanceConnectionString, "CHECKPOINT", by: base.time.now + .seconds(3600),
                time: base.time)
        }
        return await isRecorded()
    }
}
