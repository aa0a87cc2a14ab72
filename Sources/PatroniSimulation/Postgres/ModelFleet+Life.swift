// The lifecycle of a model server: start, promotion, stop, crash and freeze.

import PatroniClusterModel
import PatroniSupport

extension ModelFleet {
    /// The sizes of WAL records. It matters only that they are not zero.
    static let checkpointRecord: UInt64 = 120
    static let endOfRecoveryRecord: UInt64 = 56

    // MARK: Starting

    /// Starts the postmaster. It accepts connections after `takes`, and a replica additionally waits until it is
    /// consistent.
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
        servers[index].files?.state = Self.state(whileStarting: files, asPrimary: asPrimary)
        if !asPrimary, files.minimumRecoveryEnd < files.checkpoint {
            servers[index].files?.minimumRecoveryEnd = files.checkpoint
            servers[index].files?.minimumRecoveryTimeline = files.checkpointTimeline
        }
        servers[index].starts += 1
        servers[index].started = now
        servers[index].receiver = ModelReceiver()
        servers[index].track.restart(at: now, files.log.end)
        bringNamesInForce(index)
        servers[index].phase = .starting(asPrimary: asPrimary, until: now + takes.inNanoseconds)
        topologyChanged()
    }

    private static func state(whileStarting files: ModelFiles, asPrimary: Bool) -> ControlState {
        if !asPrimary { return .inArchiveRecovery }
        return files.state.isUnclean ? .inCrashRecovery : .startingUp
    }

    mutating func becomeReady(_ index: Int) {
        guard case .starting(let asPrimary, _) = servers[index].phase, let files = servers[index].files else { return }
        servers[index].files?.hasBackupLabel = false
        guard asPrimary else {
            servers[index].receiver.state = .idle(firstTry: now)
            servers[index].phase = .recovering
            topologyChanged()
            servers[index].files?.replayed = files.log.end
            becomeConsistent(index)
            return
        }
        servers[index].files?.replayed = files.log.end
        if files.log.writer != servers[index].ownWriter {
            // A replica that starts as a primary without a promotion continues the same timeline with a different
            // writer.
            beginBranch(index, files.log.timeline)
        }
        servers[index].phase = .primary
        if files.state == .inCrashRecovery { writeCheckpoint(index) }
        servers[index].files?.state = .inProduction
        topologyChanged()
    }

    mutating func becomeConsistent(_ index: Int) {
        guard let files = servers[index].files, files.replayed >= files.minimumRecoveryEnd else { return }
        servers[index].phase = .standby
    }

    // MARK: Promoting

    /// Starts a promotion to `timeline`. If that is nil, or if the server has already seen an equal or newer timeline,
    /// it uses the one after the newest that it has seen.
    package mutating func promote(
        _ id: ServerID, to timeline: Timeline? = nil, takes: Duration, at moment: Moment
    ) throws(ModelFailure) {
        advance(to: moment)
        // A second request has no further effect.
        if case .promoting = servers[id.index].phase { return }
        guard servers[id.index].phase == .standby else { throw ModelFailure("only a running standby can be promoted") }
        servers[id.index].phase = .promoting(until: now + takes.inNanoseconds)
        servers[id.index].claimed = timeline
        disconnect(id.index, firstTry: now)
        topologyChanged()
    }

    mutating func becomePrimary(_ index: Int) {
        guard let files = servers[index].files else { return }
        let next = servers[index].newestTimeline.next
        beginBranch(index, max(next, servers[index].claimed ?? next))
        servers[index].phase = .primary
        servers[index].upstream = nil
        servers[index].files?.replayed = files.log.end
        servers[index].files?.state = .inProduction
        append(to: index, upTo: LSN(files.log.end.rawValue + Self.endOfRecoveryRecord))
        topologyChanged()
    }

    private mutating func beginBranch(_ index: Int, _ timeline: Timeline) {
        guard let log = servers[index].files?.log else { return }
        let writer = newWriter()
        let missed = promotions.last.flatMap { log.holds($0.writer) ? nil : $0.writer }
        promotions.append(
            ModelPromotion(
                server: ServerID(index), at: Moment(nanoseconds: now), timeline: timeline, position: log.end,
                writer: writer, missed: missed, lost: lostCommits(in: log)))
        servers[index].files?.log.begin(writer, timeline)
        servers[index].files?.knownTimeline = timeline
        servers[index].ownWriter = writer
    }

    mutating func newWriter() -> ModelWriter {
        ledger.append(Ledger())
        return ModelWriter(ledger.count - 1)
    }

    // MARK: Stopping

    /// In fast and smart mode, writes stop immediately and the shutdown checkpoint follows after `takes`. A primary
    /// then waits for its streaming replicas. A frozen server handles the request when it resumes.
    package mutating func stop(_ id: ServerID, _ mode: StopMode, takes: Duration, at moment: Moment) {
        advance(to: moment)
        guard servers[id.index].isWorking else {
            if servers[id.index].ordered != .immediate { servers[id.index].ordered = mode }
            return
        }
        carryOut(mode, id.index, takes.inNanoseconds)
    }

    private mutating func carryOut(_ mode: StopMode, _ index: Int, _ takes: Int64) {
        servers[index].ordered = nil
        if mode == .immediate { return end(index) }
        switch servers[index].phase {
        case .primary:
            servers[index].files?.state = .shuttingDown
            servers[index].phase = .stopping(wasPrimary: true, until: now + takes)
        case .standby, .recovering, .promoting:
            servers[index].phase = .stopping(wasPrimary: false, until: now + takes)
            for sender in servers[index].senders { dropSender(sender.number, of: index) }
            disconnect(index, firstTry: now)
        case .starting: end(index)
        case .stopped, .stopping, .waitingForSenders: break
        }
        topologyChanged()
    }

    mutating func afterCheckpoint(_ index: Int) {
        guard case .stopping(let wasPrimary, _) = servers[index].phase else { return }
        if wasPrimary {
            writeCheckpoint(index)
            servers[index].files?.state = .shutDown
            servers[index].phase = .waitingForSenders
        } else {
            noteRestartPoint(index)
            servers[index].files?.state = .shutDownInRecovery
            end(index)
        }
    }

    /// Terminates the process in any state and leaves its files unchanged.
    mutating func end(_ index: Int) {
        servers[index].phase = .stopped
        servers[index].ordered = nil
        servers[index].receiver.state = .idle(firstTry: now)
        servers[index].receiver.unread = nil
        for sender in servers[index].senders { dropSender(sender.number, of: index) }
        tidyConnections()
        topologyChanged()
    }

    /// Simulates SIGKILL or the loss of the host. Flushed WAL is preserved.
    package mutating func kill(_ id: ServerID, at moment: Moment) {
        advance(to: moment)
        if servers[id.index].phase != .stopped { end(id.index) }
    }

    // MARK: Freezing

    /// Simulates SIGSTOP and SIGCONT.
    package mutating func setFrozen(_ isFrozen: Bool, _ id: ServerID, at moment: Moment) {
        advance(to: moment)
        servers[id.index].isFrozen = isFrozen
        moveAgain(id.index)
    }

    /// While the disk is stalled, nothing is written or flushed.
    package mutating func setDiskStalled(_ isStalled: Bool, _ id: ServerID, at moment: Moment) {
        advance(to: moment)
        servers[id.index].isDiskStalled = isStalled
        moveAgain(id.index)
    }

    private mutating func moveAgain(_ index: Int) {
        readCollected(index)
        tidyConnections()
        guard servers[index].isWorking, let mode = servers[index].ordered else { return }
        if servers[index].phase != .stopped { carryOut(mode, index, 100_000_000) }
    }

    // MARK: Checkpoints

    /// Writes a checkpoint on a primary or a restartpoint on a replica. Returns false if nothing can be written.
    package mutating func checkpoint(_ id: ServerID, at moment: Moment) -> Bool {
        advance(to: moment)
        guard servers[id.index].phase.isOpen, servers[id.index].isWorking else { return false }
        if servers[id.index].phase == .primary { writeCheckpoint(id.index) } else { noteRestartPoint(id.index) }
        return true
    }

    mutating func writeCheckpoint(_ index: Int) {
        guard let log = servers[index].files?.log else { return }
        servers[index].files?.checkpoint = log.end
        servers[index].files?.checkpointTimeline = log.timeline
        append(to: index, upTo: LSN(log.end.rawValue + Self.checkpointRecord))
    }

    private mutating func noteRestartPoint(_ index: Int) {
        guard let files = servers[index].files else { return }
        servers[index].files?.minimumRecoveryEnd = max(files.minimumRecoveryEnd, files.replayed)
        servers[index].files?.minimumRecoveryTimeline = files.log.timeline
    }

    // MARK: synchronous_standby_names

    /// Sets synchronous_standby_names. Queries report the new value immediately. The set of standbys that commits wait
    /// for changes after `takes`, because every server process rereads the configuration by itself. Whether commits
    /// wait at all changes only when the checkpointer rereads it. The checkpointer is occupied with a checkpoint for
    /// `busy`, unless its reload is already scheduled.
    package mutating func setNames(
        _ names: String?, on id: ServerID, takes: Duration = .zero, busy: Duration = .zero, at moment: Moment
    ) throws(ModelFailure) {
        advance(to: moment)
        guard let rule = ModelSyncRule(names, servers: servers) else {
            throw ModelFailure("synchronous_standby_names can't be \(names ?? "")")
        }
        servers[id.index].names = names
        servers[id.index].coming = (rule, now + takes.inNanoseconds)
        servers[id.index].checkpointerReads =
            servers[id.index].checkpointerReads ?? now + max(takes, busy).inNanoseconds
        if !servers[id.index].hasPostmaster || takes == .zero { bringNamesInForce(id.index) }
    }

    mutating func readFlag(_ index: Int) {
        servers[index].commitsWait = servers[index].names?.isEmpty == false
        servers[index].checkpointerReads = nil
    }

    private mutating func bringNamesInForce(_ index: Int) {
        if let coming = servers[index].coming { servers[index].rule = coming.rule }
        servers[index].coming = nil
        readFlag(index)
    }
}
