// Creates, clones, compares, rewinds and removes model data directories.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

extension ModelPostgresServers {
    /// Simulates initdb, which creates a new, cleanly shut down database.
    package mutating func createDatabase(on id: ServerID, at moment: Moment) throws(ModelFailure) {
        advance(to: moment)
        guard servers[id.index].files == nil else { throw ModelFailure("the data directory is not empty") }
        servers[id.index].hasIncompleteBaseBackup = false
        guard let identifier = newSystemIdentifier() else { return }
        let start = LSN(0x100_0000)
        let writer = newPromotionID()
        servers[id.index].files = ModelDataDirectory(
            systemIdentifier: identifier, state: .shutDown, checkpoint: start, checkpointTimeline: Timeline(1),
            wal: ModelWAL(promotionID: writer, start: start), replayed: start,
            newestTimelineWithHistoryFile: Timeline(1))
        servers[id.index].ownPromotionID = writer
        servers[id.index].oldestRetainedLSN = start
        servers[id.index].lsnHistory.reset(at: now, start)
    }

    mutating func newSystemIdentifier() -> SystemIdentifier? {
        databaseCount += 1
        return SystemIdentifier("\(7_000_000_000_000_000_000 + databaseCount)")
    }

    /// Starts a base backup. The directory is unusable until it finishes.
    package mutating func beginBaseBackup(on id: ServerID, at moment: Moment) throws(ModelFailure) {
        advance(to: moment)
        guard servers[id.index].phase == .stopped, servers[id.index].files == nil else {
            throw ModelFailure("the data directory is not empty")
        }
        servers[id.index].hasIncompleteBaseBackup = true
    }

    /// Completes a base backup, including the WAL that was written during it.
    package mutating func finishBaseBackup(on id: ServerID, from source: ServerID, at moment: Moment)
        throws(ModelFailure)
    {
        let files = try baseBackup(of: source, for: id, at: moment)
        guard servers[id.index].hasIncompleteBaseBackup else { throw ModelFailure("the copy can't be written") }
        installDataDirectory(files, on: id.index, retainingWALFrom: servers[source.index].oldestRetainedLSN)
    }

    mutating func baseBackup(of source: ServerID, for id: ServerID, at moment: Moment) throws(ModelFailure)
        -> ModelDataDirectory
    {
        advance(to: moment)
        guard isReachable(source, from: id), var files = servers[source.index].files else {
            throw ModelFailure("the server to copy from does not answer")
        }
        guard servers[id.index].canWriteToDisk, servers[source.index].canWriteToDisk else {
            throw ModelFailure("the copy can't be written")
        }
        (files.hasBackupLabel, files.replayed) = (true, files.checkpoint)
        (files.minimumRecoveryEnd, files.minimumRecoveryTimeline) = (files.wal.end, files.wal.timeline)
        return files
    }

    mutating func installDataDirectory(
        _ files: ModelDataDirectory, on index: Int, retainingWALFrom keptFrom: LSN
    ) {
        servers[index].files = files
        servers[index].hasIncompleteBaseBackup = false
        servers[index].ownPromotionID = nil
        servers[index].oldestRetainedLSN = keptFrom
        servers[index].slots = []
        servers[index].lsnHistory.reset(at: now, files.wal.end)
    }

    /// Empties the data directory, whatever it contains. Throws if the server is running.
    package mutating func removeData(on id: ServerID, at moment: Moment) throws(ModelFailure) {
        advance(to: moment)
        guard servers[id.index].phase == .stopped else { throw ModelFailure("the server is running") }
        servers[id.index].files = nil
        servers[id.index].hasIncompleteBaseBackup = false
        servers[id.index].slots = []
    }

    /// Returns whether `server` is accepting connections and can be reached from the host of `other`.
    package func isReachable(_ server: ServerID, from other: ServerID) -> Bool {
        servers[server.index].acceptsConnections && responds(server, to: other)
    }

    /// Whether a connection attempt gets a response. A server that is starting or stopping responds with an error.
    func responds(_ server: ServerID, to other: ServerID) -> Bool {
        servers[server.index].hasPostmaster && !servers[server.index].isFrozen
            && (server == other || areLinked(server.index, other.index))
    }

    // MARK: Divergence

    /// Compares the server's control data or replay progress with the leader's timeline history, as the agent does.
    package mutating func divergence(of id: ServerID, from leader: ServerID, at moment: Moment) -> Divergence {
        advance(to: moment)
        guard let local = localPosition(id.index) else {
            return .comparisonFailed("PostgreSQL has crashed, and where its WAL ends can't be found out")
        }
        guard isReachable(leader, from: id), servers[leader.index].phase == .primary,
            let otherState = servers[leader.index].files
        else { return .comparisonFailed("the leader is not accessible, or still in recovery") }
        let (history, ownHistory) = (otherState.wal.history, servers[id.index].files?.wal.history)
        var verdict = DivergenceCheck.evaluate(
            local, leaderTimeline: otherState.wal.timeline, leaderHistory: history, ownHistory: ownHistory,
            leaderEnd: otherState.wal.end)
        if let part = DivergenceCheck.lastCommonRange(
            local, leaderTimeline: otherState.wal.timeline, history: history, ownHistory: ownHistory,
            leaderEnd: otherState.wal.end)
        {
            verdict = DivergenceCheck.refine(
                verdict, withByteComparison: compareWAL(of: part, on: id.index, withLeader: leader.index), of: part)
        }
        if verdict == .notDiverged, servers[id.index].phase == .stopped {
            removeUnreplayedDivergedWAL(after: local, on: id.index, leader: leader.index)
        }
        switch verdict {
        case .notDiverged: return .none
        case .diverged: return .diverged
        case .conflictingTimeline(let why): return .needsReinit(why)
        case .unknown(let why): return .comparisonFailed(why)
        }
    }

    /// Compares the contents of a WAL range on this server and on the leader. The result is unknown if the leader no
    /// longer has that WAL.
    private func compareWAL(of part: TimelineRange, on index: Int, withLeader leader: Int) -> WALComparison {
        guard let ownState = servers[index].files?.wal, let otherState = servers[leader].files?.wal,
            servers[leader].oldestRetainedLSN < part.end
        else { return .unknown("the leader's WAL is gone") }
        return ownState.commonEnd(with: otherState) >= part.end ? .equal : .different(at: part.begin)
    }

    /// Discards a stopped replica's received but unreplayed WAL if that WAL has diverged from the leader's.
    private mutating func removeUnreplayedDivergedWAL(after local: LocalWALEnd, on index: Int, leader: Int) {
        guard let ownState = servers[index].files?.wal, let otherState = servers[leader].files?.wal,
            ownState.timeline > local.timeline
        else { return }
        let pieces = DivergenceCheck.unreplayedTimelineRanges(
            after: local, newestLocalTimeline: ownState.timeline, ownHistory: ownState.history,
            leaderTimeline: otherState.timeline,
            leaderHistory: otherState.history)
        let isForeign =
            pieces.map { $0.contains { !ownState.sharesPromotion(with: otherState, on: $0.timeline) } } ?? true
        guard isForeign else { return }
        let log = ownState.upTo(local.timeline)
        servers[index].files?.wal = log
        servers[index].files?.newestTimelineWithHistoryFile = log.timeline
        servers[index].lsnHistory.reset(at: now, log.end)
    }

    private func localPosition(_ index: Int) -> LocalWALEnd? {
        guard let files = servers[index].files else { return nil }
        if case .standby = servers[index].phase {
            return servers[index].isFrozen ? nil : .standby(files.wal.timeline, replayed: files.replayed)
        }
        if files.isReplayingAsFormerPrimary { return .standby(files.wal.timeline, replayed: files.wal.end) }
        if let position = LocalWALEnd(controlData(of: files)) { return position }
        guard servers[index].phase == .stopped else { return nil }
        return files.hasBackupLabel ? nil : .formerPrimary(files.wal.timeline, end: files.wal.end)
    }

    /// Runs crash recovery in single-user mode. Recovery writes a checkpoint record, even on a former replica, so this
    /// server's WAL then diverges from every other server's.
    private mutating func recoverInSingleUserMode(_ index: Int) -> Bool {
        guard let files = servers[index].files, servers[index].canWriteToDisk, !files.hasBackupLabel else {
            return false
        }
        if files.wal.promotionID != servers[index].ownPromotionID {
            let writer = newPromotionID()
            servers[index].files?.wal.beginBranch(writer, files.wal.timeline)
            servers[index].ownPromotionID = writer
        }
        servers[index].files?.replayed = files.wal.end
        writeShutdownCheckpoint(index)
        servers[index].files?.state = .shutDown
        servers[index].files?.isReplayingAsFormerPrimary = false
        return true
    }

    func controlData(of files: ModelDataDirectory) -> ControlData {
        // In a base backup that was never started, pg_control still has the state of the source server.
        let isUnstarted = files.hasBackupLabel && files.state == .inProduction
        return ControlData(
            systemIdentifier: files.systemIdentifier, state: isUnstarted ? .startingUp : files.state,
            timeline: files.checkpointTimeline,
            checkpoint: files.checkpoint, minimumRecoveryEnd: files.minimumRecoveryEnd,
            minimumRecoveryTimeline: files.minimumRecoveryTimeline, allowsRewind: true)
    }

    // MARK: Rewinding

    /// Simulates pg_rewind. WAL that the leader never had is removed, and the server accepts connections only after it
    /// has replayed up to the end of the leader's WAL.
    package mutating func rewind(_ id: ServerID, from leader: ServerID, at moment: Moment) -> RewindOutcome {
        advance(to: moment)
        let index = id.index
        guard isReachable(leader, from: id), servers[leader.index].phase == .primary,
            let otherState = servers[leader.index].files
        else { return .postponed("the leader is not accessible, or still in recovery") }
        guard servers[index].phase == .stopped else { return .failed("the server is running", isFinal: false) }
        if servers[index].files?.state.isUnclean == true, !recoverInSingleUserMode(index) {
            return .failed("crash recovery in single user mode failed", isFinal: true)
        }
        guard let ownState = servers[index].files, ownState.systemIdentifier == otherState.systemIdentifier else {
            return .failed("pg_rewind can't be used on this server", isFinal: true)
        }
        guard servers[index].canWriteToDisk, servers[leader.index].canWriteToDisk else {
            return .failed("nothing gets written", isFinal: false)
        }
        if otherState.checkpointTimeline == ownState.checkpointTimeline {
            // pg_rewind compares the timeline IDs in the two control files and finds no difference.
            return otherState.checkpointTimeline == otherState.wal.timeline
                ? .failed("our timeline has the same number as the leader's", isFinal: true)
                : .postponed("leader has not run a checkpoint yet")
        }
        if otherState.checkpointTimeline != otherState.wal.timeline {
            // The leader has not run a checkpoint since its promotion, so pg_rewind detects no divergence and succeeds
            // without changing anything.
            return .rewound
        }
        if ownState.wal.commonEndByTimelineIDs(with: otherState.wal) > ownState.wal.commonEnd(with: otherState.wal) {
            // Record a violation: pg_rewind compares only timeline IDs and LSNs, so it would keep WAL that the leader
            // never had.
            mixedWALEvents.append(ModelWALMixingEvent(standby: id, upstream: leader))
        }
        var files = otherState
        files.hasBackupLabel = true
        files.state = .inArchiveRecovery
        files.replayed = ownState.wal.commonEnd(with: otherState.wal)
        files.minimumRecoveryEnd = otherState.wal.end
        files.minimumRecoveryTimeline = otherState.wal.timeline
        installDataDirectory(files, on: index, retainingWALFrom: servers[leader.index].oldestRetainedLSN)
        appendWAL(to: leader.index, upTo: LSN(otherState.wal.end.rawValue + Self.endOfRecoveryRecordSize))
        return .rewound
    }
}
