// Detects whether the local WAL has diverged from the leader's history, and rewinds the data directory.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

@PostgresActor
final class Rewinder {
    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let time: any TimeSource
    private let log: Logger
    private let controller: PostmasterController
    private let lostWAL: any LostWALRecording
    private let formerPrimary: FormerPrimaryRecovery
    private let preparer: DataDirectoryPreparer
    private let snapshotWait: SnapshotWaitProbe

    /// Why the last run of `pg_rewind` was postponed or has to be repeated.
    private(set) var rewindRetryReason: String?
    private var lastErasedTornRecord: TornRecord?
    /// The replica's position at the last comparison, and whether it has been restarted there.
    private var lastCompared: (position: LocalWALEnd, wasRestarted: Bool)?
    /// The LSN at which the running replica was found to have diverged.
    private var divergedPosition: LSN?

    init(
        _ base: BaseComponents, controller: PostmasterController, lostWAL: any LostWALRecording,
        formerPrimary: FormerPrimaryRecovery
    ) {
        instance = base.instance
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        time = base.time
        log = base.log
        self.controller = controller
        self.lostWAL = lostWAL
        self.formerPrimary = formerPrimary
        preparer = DataDirectoryPreparer(base)
        snapshotWait = base.snapshotWait
    }

    // MARK: detecting divergence

    /// A replica that replays WAL again no longer needs a rewind, and must not accumulate that WAL.
    func record(_ running: RunningServer?) {
        guard let divergedPosition, let replayed = running?.standby?.replayed, replayed > divergedPosition else {
            return
        }
        self.divergedPosition = nil
        Task { await writer.setKeepsWALForRewind(false) }
    }

    func divergence(from leader: Member) async -> Divergence {
        guard let endpoint = leader.endpoint else {
            return .comparisonFailed("member \"\(leader.name)\" has not published its connection address")
        }
        return await divergence(from: ServerAddress(endpoint), called: leader.name.text)
    }

    func divergence(from remote: StandbyClusterSource) async -> Divergence {
        guard let address = ServerAddress(remote) else {
            return .comparisonFailed("standby_cluster does not specify a host")
        }
        return await divergence(from: address, called: "the remote primary")
    }

    private func divergence(from leader: ServerAddress, called name: String) async -> Divergence {
        guard let server = try? await instance.server() else {
            return .comparisonFailed("could not determine the PostgreSQL version of the data directory")
        }
        let rewind = Rewind(server: server, binaries: instance.binaries, logger: log, time: time)
        await endInterruptedBackup(rewind, leader: leader)
        let position: LocalWALEnd
        let isStopped: Bool
        do throws(JobFailure) { (position, isStopped) = try await findEndOfWAL(rewind) } catch {
            return .comparisonFailed("could not determine the end of the local WAL: \(error)")
        }
        switch await rewind.checkDivergence(
            position, isStopped: isStopped, against: leader, by: time.now + .seconds(10))
        {
        case .notDiverged:
            if await hasUnreplayedWALBeyondFork(after: position, rewind, isStopped: isStopped, leader: leader) {
                return .comparisonFailed("this member has WAL that \(name) lacks, but has not replayed it yet")
            }
            formerPrimary.recordComparisonWithLeader(hasDiverged: false)
            // Check a stopped former primary for lost WAL even though it has not diverged, so that a failover without
            // data loss is also recorded.
            if isStopped, position.isOfPrimary { _ = await lostWAL.preserveLostWAL(comparedWith: leader, called: name) }
            if !isStopped { await eraseTornRecord(server, leader: leader) }
            if tracker.isRunning { await leaveAbandonedTimeline(at: position, server.files) }
            return .none
        case .diverged(let reason):
            formerPrimary.recordComparisonWithLeader(hasDiverged: true)
            if case .diverged(let fork) = await rewind.findDivergencePoint(from: leader, by: time.now + .seconds(10)) {
                formerPrimary.recordComparisonWithLeader(hasDiverged: true, at: fork.lsn)
            }
            log.warning("the local timeline has diverged from \(name): \(reason)")
            if !isStopped, case .standby(_, let replayed) = position {
                // A restartpoint, such as that of the shutdown, could remove the WAL that pg_rewind needs.
                divergedPosition = replayed
                await writer.setKeepsWALForRewind(true)
            }
            return .diverged
        case .conflictingTimeline(let reason):
            formerPrimary.recordComparisonWithLeader(hasDiverged: true)
            log.error("the local timeline has diverged from \(name) despite an identical timeline ID: \(reason)")
            return .needsReinit(reason)
        case .unknown(let reason): return .comparisonFailed(reason)
        }
    }

    /// Unless the archive leads it to the new timeline, PostgreSQL replays such WAL before it connects. The LSN that it then
    /// reports would confirm the leader's synchronous commits.
    private func hasUnreplayedWALBeyondFork(
        after position: LocalWALEnd, _ rewind: Rewind, isStopped: Bool, leader: ServerAddress
    ) async -> Bool {
        let wal = rewind.server.files.walDirectory
        guard instance.cluster.isSynchronous, !instance.cluster.isStandbyCluster,
            case .standby(let timeline, let replayed) = position,
            let last = await offPool({ UnreplayedWALScanner.findLastRecord(in: wal, from: replayed, on: timeline) }),
            last.timeline == timeline, last.end > replayed,
            case .diverged = await rewind.checkDivergence(
                .standby(timeline, replayed: last.end), isStopped: isStopped, against: leader,
                by: time.now + .seconds(10))
        else { return false }
        return true
    }

    /// Returns the end of the local WAL, and whether the server is stopped (HA-235). A former primary's WAL is read
    /// from `pg_wal`. Crash recovery would append a checkpoint, and so make the server diverge.
    private func findEndOfWAL(_ rewind: Rewind) async throws(JobFailure) -> (LocalWALEnd, isStopped: Bool) {
        if let running = try? await connections.statusInspector.queryRunningServer(by: time.now + .seconds(2)) {
            guard let position = LocalWALEnd(running) else {
                throw JobFailure("PostgreSQL is not a replica with a known timeline")
            }
            return (position, isStopped: false)
        }
        // The control file of a replica that is waiting for a snapshot can be behind the WAL that it has replayed.
        if let postmaster = tracker.runningPostmaster,
            let waiting = try await snapshotWait.observe(postmaster, stallTimeout: .seconds(5)),
            let timeline = waiting.timeline
        {
            return (.standby(timeline, replayed: waiting.position), isStopped: false)
        }
        guard let control = try? await instance.controlDataReader.read(by: time.now + .seconds(2)) else {
            throw JobFailure("could not read the control file")
        }
        let files = rewind.server.files
        let isFormerPrimary = await offPool { FormerPrimaryRecovery.isPending(in: files) }
        if !isFormerPrimary, var position = LocalWALEnd(control) {
            let timeline = position.timeline
            if control.state == .shutDown, let last = await findLastRecord(after: control, in: files),
                last.timeline == timeline
            {
                position = .formerPrimary(timeline, end: max(last.end, position.lsn))
            }
            return (position, isStopped: !tracker.isRunning)
        }
        guard isFormerPrimary || control.state.wasPrimary, await !rewind.hasBackupLabel() else {
            throw JobFailure("the base backup has not been started yet")
        }
        // The sessions of a killed postmaster can still write WAL.
        if control.state.wasPrimary, await !tracker.terminateOrphans() || tracker.isRunning {
            throw JobFailure("PostgreSQL has not been shut down cleanly")
        }
        guard let timeline = control.timeline, let last = await findLastRecord(after: control, in: files),
            last.timeline >= control.newestTimeline ?? timeline
        else { throw JobFailure("could not read the WAL after the last checkpoint") }
        let position: LocalWALEnd =
            control.state.wasPrimary
            ? .formerPrimary(last.timeline, end: last.end) : .standby(last.timeline, replayed: last.end)
        return (position, isStopped: !tracker.isRunning)
    }

    /// Reads `pg_wal` from the last checkpoint on.
    private func findLastRecord(after control: ControlData, in files: ServerFiles) async -> LastWALRecord? {
        guard let checkpoint = control.checkpoint, let timeline = control.timeline else { return nil }
        return await offPool {
            UnreplayedWALScanner.findLastRecord(in: files.walDirectory, from: checkpoint, on: timeline)
        }
    }

    /// A primary that has crashed during an exclusive backup keeps its `backup_label`. As a replica, it would wait for the end
    /// of that backup forever, so it needs crash recovery although that makes it diverge. PostgreSQL 15 has no such backups.
    ///
    /// A restored backup has the same files. Its WAL ends before the leader's history leaves its timeline, and crash recovery
    /// would make it unusable.
    private func endInterruptedBackup(_ rewind: Rewind, leader: ServerAddress) async {
        let files = rewind.server.files
        guard rewind.server.version < 150_000,
            let control = try? await instance.controlDataReader.read(by: time.now + .seconds(60)), control.allowsRewind
        else { return }
        // A start as a replica renames the label.
        let hasStarted =
            control.backupStart != nil && [.inArchiveRecovery, .shutDownInRecovery].contains(control.state)
        let labelFile = files.dataDirectory.appending(hasStarted ? "backup_label.old" : "backup_label")
        let label = await offPool { try? FileReading.text(labelFile) }
        guard label?.contains("BACKUP METHOD: pg_start_backup") == true,
            hasStarted || [.inProduction, .startingUp].contains(control.state) && !tracker.isRunning,
            tracker.isRunning ? true : await tracker.terminateOrphans(),
            let last = await findLastRecord(after: control, in: files)
        else { return }
        // Crash recovery appends a checkpoint record.
        let afterRecovery = LocalWALEnd.formerPrimary(last.timeline, end: LSN(last.end.rawValue + 1))
        guard
            case .diverged = await rewind.checkDivergence(
                afterRecovery, isStopped: true, against: leader, by: time.now + .seconds(10))
        else { return }
        do throws(JobFailure) { if hasStarted { try await controller.stop(.fast, by: nil) } } catch {
            return log.error("\(error)")
        }
        await prepareForCrashRecovery()
        if let problem = await rewind.recoverInSingleUserMode() { log.error("\(problem)") }
    }

    private func prepareForCrashRecovery() async {
        do throws(JobFailure) { try await preparer.correctPermissions() } catch { log.error("\(error)") }
        await preparer.removeEmptyLockFiles()
    }

    /// If the replica is blocked waiting for the rest of an incomplete WAL record (``TornRecord``), stops the replica
    /// and erases the record. The HA loop starts the replica again.
    private func eraseTornRecord(_ server: LocalServer, leader: ServerAddress) async {
        let deadline = time.now + .seconds(5)
        guard let running = try? await connections.statusInspector.queryRunningServer(by: deadline),
            let standby = running.standby,
            standby.position > standby.replayed, let size = await connections.walSegmentSize(by: deadline),
            let record = await TornRecord.find(
                on: running, segmentSize: size, leader: instance.settings.replicationConnection(to: leader),
                by: deadline, time: time),
            // Do not erase the same record twice. `restore_command` can fetch the record again, which would otherwise
            // cause a restart loop.
            record != lastErasedTornRecord
        else { return }
        log.warning(
            """
            restarting PostgreSQL to discard the incomplete WAL record at \(record.lsn), which blocks \
            replication from the leader
            """)
        do throws(JobFailure) { try await controller.stop(.fast, by: nil) } catch {
            return log.error("\(error)")
        }
        // Erase the record only if replay did not pass it between the status query and the shutdown.
        guard let control = try? await instance.controlDataReader.read(by: time.now + .seconds(2)),
            control.state == .shutDownInRecovery, (control.minimumRecoveryEnd ?? .zero) <= record.lsn
        else { return }
        lastErasedTornRecord = record
        do throws(FileError) {
            try await offPool { () throws(FileError) in try record.erase(in: server.files.walDirectory) }
        } catch { log.error("\(error)") }
    }

    /// PostgreSQL changes its target only to a child of the timeline that it has selected, even if it has replayed none of that
    /// timeline. Stops a replica that has made no progress since the last comparison, and might have selected a timeline that
    /// was abandoned. The HA loop starts it again.
    private func leaveAbandonedTimeline(at position: LocalWALEnd, _ files: ServerFiles) async {
        guard let last = lastCompared, last.position == position else { return lastCompared = (position, false) }
        guard !last.wasRestarted, case .standby(let own, _) = position,
            let abandoned = await offPool({ HistoryFile.abandonedTimeline(after: own, in: files.walDirectory) })
        else { return }
        log.warning("restarting PostgreSQL, because it might be waiting for abandoned timeline \(abandoned)")
        lastCompared = (position, true)
        do throws(JobFailure) { try await controller.stop(.fast, by: nil) } catch { log.error("\(error)") }
    }

    // MARK: rewinding

    func rewind(from leader: Member) async -> RewindOutcome {
        guard let endpoint = leader.endpoint else {
            return .postponed("member \"\(leader.name)\" has not published its connection address")
        }
        return await rewind(from: ServerAddress(endpoint), needsCheckpoint: false)
    }

    func rewind(from remote: StandbyClusterSource) async -> RewindOutcome {
        guard let address = ServerAddress(remote) else { return .postponed("standby_cluster does not specify a host") }
        return await rewind(from: address, needsCheckpoint: true)
    }

    /// Runs pg_rewind against `source`. Set `needsCheckpoint` for a remote primary, to ensure first that it has
    /// completed a checkpoint since its promotion. Only members publish that in the DCS.
    private func rewind(from source: ServerAddress, needsCheckpoint: Bool) async -> RewindOutcome {
        guard var server = try? await instance.server() else {
            return .postponed("could not determine the PostgreSQL version of the data directory")
        }
        if !needsCheckpoint, await hasOnlyReservedConnections(source, for: server) {
            log.warning(
                "running pg_rewind as the superuser, because the leader has no free connection for the rewind user")
            server.settings.rewind = nil
        }
        let rewind = Rewind(server: server, binaries: instance.binaries, logger: log, time: time)
        var outcome: RewindOutcome
        if needsCheckpoint, let problem = await rewind.ensureCheckpoint(on: source) {
            outcome = .postponed("Can not use remote_member for rewind: \(problem)")
        } else if keepsDataDirectory,
            let path = await offPool({ FullVolume.directoryOnFullVolume(among: rewind.server.files) })
        {
            outcome = .postponed("the volume that contains \"\(path)\" is full")
        } else {
            await prepareForCrashRecovery()
            outcome = await rewind.run(from: source) {
                await self.lostWAL.preserveLostWAL(comparedWith: source, called: "\(source)")
            }
            writer.forgetWrittenConfiguration()
        }
        // If pg_rewind failed because the volume is full, allow a retry, because only another run can finish a partial
        // rewind. If the retry fails because WAL is missing, that failure is final.
        if keepsDataDirectory, case .failed(let reason, _) = outcome, FullVolume.isOutOfSpaceError(in: reason) {
            outcome = .failed(reason, isFinal: false)
        }
        rewindRetryReason =
            switch outcome {
            case .postponed(let reason), .failed(let reason, isFinal: false): reason
            case .rewound, .cancelled, .failed, .refused: nil
            }
        return outcome
    }

    /// In strict mode, the commits that wait for this member can occupy all other connections until it has been rewound.
    private func hasOnlyReservedConnections(_ leader: ServerAddress, for server: LocalServer) async -> Bool {
        func refusal(of user: PostgresUser) async -> SQLError? {
            do throws(SQLError) {
                let login = server.connection(toLeader: leader, as: user)
                try await SQLConnection.open(login, by: time.now + .seconds(10), time: time).close()
                return nil
            } catch { return error }
        }
        guard let user = server.settings.rewind, case .cannotConnect(.tooManyConnections, _)? = await refusal(of: user)
        else { return false }
        return await refusal(of: server.settings.superuser) == nil
    }

    /// False if the configuration allows deleting the data directory after a failed rewind or a divergence. A new clone
    /// then resolves a full volume without an operator.
    private var keepsDataDirectory: Bool {
        !instance.cluster.removeDataDirectoryOnRewindFailure && !instance.cluster.removeDataDirectoryOnDivergedTimelines
    }
}

extension Rewinder: Rewinding {}
