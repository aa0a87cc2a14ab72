// The lifecycle of a model server: start, promotion, stop, crash and freeze.

import PatroniClusterModel
import PatroniSupport

extension ModelPostgresServers {
    /// The sizes in bytes of the modelled WAL records. The exact values do not matter as long as they are not zero.
    static let checkpointRecordSize: UInt64 = 120
    static let endOfRecoveryRecordSize: UInt64 = 56

    // MARK: Starting

    /// Starts the postmaster. Startup lasts for the duration `takes`. A replica accepts connections only after it has
    /// also reached a consistent state.
    package mutating func start(
        _ id: ServerID, as role: ServerRole, takes: Duration, at moment: Moment
    ) throws(ModelFailure) {
        advance(to: moment)
        let index = id.index
        guard let files = servers[index].files else { throw ModelFailure("there is no data directory to start from") }
        guard servers[index].phase == .stopped else { throw ModelFailure("another server is running there") }
        var asPrimary = true
        servers[index].upstream = nil
        if case .standby(let upstream) = role {
            asPrimary = false
            servers[index].upstream = upstream
        }
        if !asPrimary, files.state.wasPrimary, !files.hasBackupLabel {
            servers[index].files?.isReplayingAsFormerPrimary = true
        }
        servers[index].files?.state = Self.state(whileStarting: files, asPrimary: asPrimary)
        if !asPrimary, files.minimumRecoveryEnd < files.checkpoint {
            servers[index].files?.minimumRecoveryEnd = files.checkpoint
            servers[index].files?.minimumRecoveryTimeline = files.checkpointTimeline
        }
        servers[index].startCount += 1
        servers[index].startedAt = now
        servers[index].receiver = ModelWALReceiver()
        servers[index].lsnHistory.reset(at: now, files.wal.end)
        applySynchronousNames(index)
        servers[index].phase = .starting(asPrimary: asPrimary, until: now + takes.inNanoseconds)
        updateUpstreamFirstOrder()
    }

    private static func state(whileStarting files: ModelDataDirectory, asPrimary: Bool) -> ControlState {
        if !asPrimary { return .inArchiveRecovery }
        return files.state.isUnclean ? .inCrashRecovery : .startingUp
    }

    mutating func finishStartup(_ index: Int) {
        guard case .starting(let asPrimary, _) = servers[index].phase, let files = servers[index].files else { return }
        servers[index].files?.hasBackupLabel = false
        servers[index].files?.isReplayingAsFormerPrimary = false
        guard asPrimary else {
            servers[index].receiver.state = .idle(firstTry: now)
            servers[index].phase = .recoveringUntilConsistent
            servers[index].isAwaitingSnapshot = endsInBatch(index)
            updateUpstreamFirstOrder()
            servers[index].files?.replayed = files.wal.end
            becomeConsistent(index)
            return
        }
        servers[index].files?.replayed = files.wal.end
        if files.wal.promotionID != servers[index].ownPromotionID {
            // A former replica that starts as a primary without a promotion keeps its timeline ID. The model still
            // begins a new WAL branch, because this WAL differs from the old primary's.
            beginWALBranch(index, files.wal.timeline)
        }
        servers[index].phase = .primary
        if files.state == .inCrashRecovery { writeShutdownCheckpoint(index) }
        servers[index].files?.state = .inProduction
        updateUpstreamFirstOrder()
    }

    mutating func becomeConsistent(_ index: Int) {
        guard let files = servers[index].files, files.replayed >= files.minimumRecoveryEnd else { return }
        servers[index].phase = .standby
    }

    // MARK: Promoting

    /// Starts a promotion. The new timeline ID is the server's newest known ID plus one, or `timeline` if that is
    /// higher.
    package mutating func promote(
        _ id: ServerID, to timeline: Timeline? = nil, takes: Duration, at moment: Moment
    ) throws(ModelFailure) {
        advance(to: moment)
        // Ignore the request if a promotion is already in progress.
        if case .promoting = servers[id.index].phase { return }
        guard servers[id.index].phase == .standby else { throw ModelFailure("only a running standby can be promoted") }
        servers[id.index].phase = .promoting(until: now + takes.inNanoseconds)
        servers[id.index].claimedTimeline = timeline
        disconnect(id.index, firstTry: now)
        updateUpstreamFirstOrder()
    }

    mutating func becomePrimary(_ index: Int) {
        guard let files = servers[index].files else { return }
        let next = servers[index].newestTimeline.next
        beginWALBranch(index, max(next, servers[index].claimedTimeline ?? next))
        servers[index].phase = .primary
        servers[index].isAwaitingSnapshot = false
        servers[index].upstream = nil
        servers[index].files?.replayed = files.wal.end
        servers[index].files?.state = .inProduction
        appendWAL(to: index, upTo: LSN(files.wal.end.rawValue + Self.endOfRecoveryRecordSize))
        updateUpstreamFirstOrder()
    }

    private mutating func beginWALBranch(_ index: Int, _ timeline: Timeline) {
        guard let log = servers[index].files?.wal else { return }
        let writer = newPromotionID()
        let missed = promotions.last.flatMap { log.contains($0.promotionID) ? nil : $0.promotionID }
        promotions.append(
            ModelPromotion(
                server: ServerID(index), at: Moment(nanoseconds: now), timeline: timeline, position: log.end,
                promotionID: writer, previousPromotionMissingFromWAL: missed, lostCommits: lostCommits(in: log)))
        servers[index].files?.wal.beginBranch(writer, timeline)
        servers[index].files?.newestTimelineWithHistoryFile = timeline
        servers[index].ownPromotionID = writer
    }

    mutating func newPromotionID() -> ModelPromotionID {
        commitProgressByPromotion.append(CommitProgress())
        return ModelPromotionID(commitProgressByPromotion.count - 1)
    }

    // MARK: Stopping

    /// Starts a shutdown. In fast and smart mode, writes stop immediately and the shutdown checkpoint follows after
    /// `takes`. A primary then waits for its streaming replicas. A frozen server handles the request when it resumes.
    package mutating func stop(_ id: ServerID, _ mode: StopMode, takes: Duration, at moment: Moment) {
        advance(to: moment)
        guard servers[id.index].canWriteToDisk else {
            if servers[id.index].pendingStop != .immediate { servers[id.index].pendingStop = mode }
            return
        }
        beginShutdown(mode, on: id.index, durationNanoseconds: takes.inNanoseconds)
    }

    private mutating func beginShutdown(_ mode: StopMode, on index: Int, durationNanoseconds takes: Int64) {
        servers[index].pendingStop = nil
        if mode == .immediate { return terminate(index) }
        switch servers[index].phase {
        case .primary:
            servers[index].files?.state = .shuttingDown
            servers[index].phase = .stopping(wasPrimary: true, until: now + takes)
        case .standby, .recoveringUntilConsistent, .promoting:
            servers[index].phase = .stopping(wasPrimary: false, until: now + takes)
            for sender in servers[index].senders { dropSender(sender.connectionNumber, of: index) }
            disconnect(index, firstTry: now)
        case .starting: terminate(index)
        case .stopped, .stopping, .waitingForWALSendersToFinish: break
        }
        updateUpstreamFirstOrder()
    }

    mutating func finishShutdownCheckpoint(_ index: Int) {
        guard case .stopping(let wasPrimary, _) = servers[index].phase else { return }
        if wasPrimary {
            writeShutdownCheckpoint(index)
            servers[index].files?.state = .shutDown
            servers[index].phase = .waitingForWALSendersToFinish
        } else {
            writeRestartPoint(index)
            servers[index].files?.state = .shutDownInRecovery
            terminate(index)
        }
    }

    /// Terminates the server immediately, whatever its phase, without modifying its data directory.
    mutating func terminate(_ index: Int) {
        servers[index].phase = .stopped
        servers[index].isAwaitingSnapshot = false
        servers[index].pendingStop = nil
        servers[index].receiver.state = .idle(firstTry: now)
        servers[index].receiver.bufferedWAL = nil
        for sender in servers[index].senders { dropSender(sender.connectionNumber, of: index) }
        dropClosedConnections()
        updateUpstreamFirstOrder()
    }

    /// Simulates SIGKILL or the loss of the host. Flushed WAL is preserved.
    package mutating func kill(_ id: ServerID, at moment: Moment) {
        advance(to: moment)
        if servers[id.index].phase != .stopped { terminate(id.index) }
    }

    /// Ends the replica's connection, which it opens again at once. Returns false if it had none.
    mutating func restartReceiver(_ id: ServerID, at moment: Moment) -> Bool {
        advance(to: moment)
        guard servers[id.index].receiver.connectionNumber != nil, !servers[id.index].isFrozen else { return false }
        disconnect(id.index, firstTry: now)
        return true
    }

    // MARK: Freezing

    /// Simulates SIGSTOP and SIGCONT.
    package mutating func setFrozen(_ isFrozen: Bool, _ id: ServerID, at moment: Moment) {
        advance(to: moment)
        servers[id.index].isFrozen = isFrozen
        resumePendingWork(id.index)
    }

    /// Starts or ends a disk stall, during which the server cannot write or flush anything.
    package mutating func setDiskStalled(_ isStalled: Bool, _ id: ServerID, at moment: Moment) {
        advance(to: moment)
        servers[id.index].isDiskStalled = isStalled
        resumePendingWork(id.index)
    }

    private mutating func resumePendingWork(_ index: Int) {
        readBufferedWAL(index)
        dropClosedConnections()
        guard servers[index].canWriteToDisk, let mode = servers[index].pendingStop else { return }
        if servers[index].phase != .stopped { beginShutdown(mode, on: index, durationNanoseconds: 100_000_000) }
    }

    // MARK: Checkpoints

    /// Writes a checkpoint on a primary or a restartpoint on a replica. Returns false if nothing can be written.
    package mutating func checkpoint(_ id: ServerID, at moment: Moment) -> Bool {
        advance(to: moment)
        guard servers[id.index].acceptsConnections, servers[id.index].canWriteToDisk else { return false }
        if servers[id.index].phase == .primary { writeCheckpoint(id.index) } else { writeRestartPoint(id.index) }
        return true
    }

    /// Writes the checkpoint that ends a shutdown or a crash recovery, at which no transaction is running.
    mutating func writeShutdownCheckpoint(_ index: Int) {
        writeCheckpoint(index)
        closeBatch(index)
    }

    private mutating func writeCheckpoint(_ index: Int) {
        guard let log = servers[index].files?.wal else { return }
        servers[index].files?.checkpoint = log.end
        servers[index].files?.checkpointTimeline = log.timeline
        appendWAL(to: index, upTo: LSN(log.end.rawValue + Self.checkpointRecordSize))
    }

    private mutating func writeRestartPoint(_ index: Int) {
        guard let files = servers[index].files else { return }
        servers[index].files?.minimumRecoveryEnd = max(files.minimumRecoveryEnd, files.replayed)
        servers[index].files?.minimumRecoveryTimeline = files.wal.timeline
    }

    // MARK: synchronous_standby_names

    /// Sets synchronous_standby_names, which takes effect in three stages. Queries report the new value immediately.
    /// The set of standbys that commits wait for changes after `takes`, because every server process rereads the
    /// configuration by itself. Whether commits wait at all changes only when the checkpointer rereads the
    /// configuration. A running checkpoint delays that by `busy`, unless the checkpointer's reload is already
    /// scheduled.
    package mutating func setSynchronousNames(
        _ names: String?, on id: ServerID, takes: Duration = .zero, busy: Duration = .zero, at moment: Moment
    ) throws(ModelFailure) {
        advance(to: moment)
        guard let rule = ModelSyncRule(names, servers: servers) else {
            throw ModelFailure("synchronous_standby_names can't be \(names ?? "")")
        }
        servers[id.index].synchronousStandbyNames = names
        servers[id.index].pendingSyncRule = (rule, now + takes.inNanoseconds)
        servers[id.index].checkpointerReloadAt =
            servers[id.index].checkpointerReloadAt ?? now + max(takes, busy).inNanoseconds
        if !servers[id.index].hasPostmaster || takes == .zero { applySynchronousNames(id.index) }
    }

    mutating func reloadCheckpointer(_ index: Int) {
        servers[index].commitsWaitForStandbys = servers[index].synchronousStandbyNames?.isEmpty == false
        servers[index].checkpointerReloadAt = nil
    }

    private mutating func applySynchronousNames(_ index: Int) {
        if let coming = servers[index].pendingSyncRule { servers[index].syncRule = coming.rule }
        servers[index].pendingSyncRule = nil
        reloadCheckpointer(index)
    }
}
