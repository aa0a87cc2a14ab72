// Observes the local PostgreSQL server and its data directory.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// Builds the observation of the local PostgreSQL server for each HA cycle. It queries the server, passes the status to
/// components such as the archiver and the promotion manager, and adds their state to the observation.
@PostgresActor
final class ServerMonitor {
    nonisolated let changeEvents: AsyncStream<Void>

    private let instance: LocalInstance
    private let tracker: PostmasterTracker
    private let connections: ServerConnections
    private let writer: ConfigurationWriter
    private let time: any TimeSource
    private let apiReader: APIStatusReader
    private let controller: PostmasterController
    private let configuration: ConfigurationManager
    private let restarts: PendingRestartTracker
    private let promotion: PromotionManager
    private let slots: SlotManager
    private let rewinder: Rewinder
    private let archiver: ArchiveManager
    private let upgrade: any UpgradeStateReporting
    private let rebuilder: any ReplicaRebuilding
    private let rebuildProgress: RebuildTracker
    private let backupReplay: BackupReplay
    private let liveness: LivenessMonitor
    private let writes: WriteMonitor
    private let storage: StorageProbe
    private let archiverProgress: ArchiverProgress
    private let snapshotWait: SnapshotWaitProbe
    private let formerPrimary: FormerPrimaryRecovery
    private let cleanShutdown: CleanShutdownExaminer
    private let health: HealthInspector
    private let source: SourceMonitor

    /// The result of the last successful status query. It fills in missing details while PostgreSQL rejects the agent's
    /// login.
    private var lastSuccessfulStatus: (pid: Int32, server: RunningServer)?
    /// Whether pg_basebackup, pg_rewind or initdb from a previous agent process might still be writing to the data
    /// directory. Stays true until a search finds none of them.
    private var mightHaveOrphanedTools = true
    private var wasUnconfirmedClone: Bool?
    private var cachedTimelineStart: (timeline: Timeline, postmasterStart: WallTime?, row: TimelineHistory.Row)?

    init(
        _ base: BaseComponents, apiReader: APIStatusReader, controller: PostmasterController,
        configuration: ConfigurationManager, restarts: PendingRestartTracker, promotion: PromotionManager,
        slots: SlotManager, rewinder: Rewinder, archiver: ArchiveManager, upgrade: any UpgradeStateReporting,
        rebuilder: any ReplicaRebuilding, formerPrimary: FormerPrimaryRecovery
    ) {
        instance = base.instance
        cleanShutdown = CleanShutdownExaminer(base)
        tracker = base.tracker
        connections = base.connections
        writer = base.writer
        time = base.time
        self.apiReader = apiReader
        self.controller = controller
        self.configuration = configuration
        self.restarts = restarts
        self.promotion = promotion
        self.slots = slots
        self.rewinder = rewinder
        self.archiver = archiver
        self.upgrade = upgrade
        self.rebuilder = rebuilder
        rebuildProgress = base.rebuildProgress
        backupReplay = base.backupReplay
        changeEvents = base.cycleTriggerStream
        liveness = base.liveness
        writes = WriteMonitor(base)
        storage = StorageProbe(time: base.time)
        archiverProgress = ArchiverProgress(
            statusDirectory: ServerFiles(base.instance.settings).archiveStatusDirectory, time: base.time)
        snapshotWait = base.snapshotWait
        self.formerPrimary = formerPrimary
        health = HealthInspector(base, restarts: restarts)
        source = SourceMonitor(base, apiReader: apiReader)
    }

    // MARK: Observing the server

    func observe(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerObservation {
        await controller.adoptRunningServer(by: deadline)
        let directory = await inspectDataDirectory(by: deadline)
        let observedPID = tracker.postmaster?.pid
        // A blocked login continues in the background, and must leave time to read the server's files.
        let queryDeadline = snapshotWait.isLoginBlocked ? time.now + (deadline - time.now) / 4 : deadline
        // A server that might be running is never reported as stopped.
        var response =
            if let error = tracker.postmasterLookupError { ServerStatus.unresponsive(error) } else {
                await liveness.observingIfSlow(tracker.postmaster) {
                    [inspector = connections.statusInspector, postmaster = tracker.postmaster] in
                    await inspector.status(of: postmaster, leaderTimeline: leaderTimeline, by: queryDeadline)
                }
            }
        await snapshotWait.recordLogin(
            hasTimedOut: connections.statusInspector.hasLoginTimedOut, on: tracker.runningPostmaster)
        // A timeout does not prove that the data is lost, and a stopped leader without data would release the lock.
        if response == .stopped, case .inaccessible(let reason) = directory, time.now >= deadline {
            response = .unresponsive(reason)
        }
        response = await apiReader.unreplayedWAL.addingEndOfLocalWAL(
            to: recoverStatusIfLoginRejected(response, by: deadline), by: deadline)
        let status = await formerPrimary.advance(response, by: deadline)
        await recordLiveness(after: status)
        if let running = status.running {
            instance.recordVersion(of: running)
            if running.loginRefusal == nil {
                restarts.refreshIfReloaded(at: await connections.statusInspector.lastReloadTime)
                await configuration.reconcileIfDeferred(by: deadline)
            }
            configuration.repairFilesIfDue()
            // A bootstrap or a manual promotion also creates a primary.
            if running.isPrimary, tracker.runningPostmaster?.pid == observedPID {
                await configuration.recordRunningAsPrimary()
            }
        }
        archiver.record(status.running)
        rewinder.record(status.running)
        rebuilder.fetchMissingWALIfNeeded(for: status)
        health.record(status, reloadedAt: await connections.statusInspector.lastReloadTime)
        source.record(status, directory: directory)
        var observation = ServerObservation(
            directory: directory, status: status, slotLSNs: slots.slotLSNs,
            logicalSlotsToCopy: slots.logicalSlotsToCopy,
            parametersPendingRestart: restarts.pending.json ?? [:],
            timelineOrigin: await timelineStart(of: status.running, by: deadline),
            connectAddress: connections.runningAddress?.connectAddress,
            stagedUpgradedClusterID: upgrade.stagedClusterIdentifier)
        observation.slotsWithoutPosition = slots.slotsWithoutPosition
        observation.hasPreUpgradeDataCopy = upgrade.hasOldClusterCopyToDelete
        observation.hasPromotionRequest = await promotion.updatePendingRequest(for: status, by: deadline)
        observation.isSuspended = tracker.postmaster?.isSuspended == true
        observation.isUnconfirmedClone = await isUnconfirmedClone(by: deadline)
        if status == .stopped, case .initialized(let control) = directory, control.state == .shutDown {
            // Only the first start is worth a wait. A server that has just stopped is usually about to follow its successor.
            observation.timelineContinuation = await cleanShutdown.continuation(
                after: control, by: tracker.lastExitTime == nil ? deadline : time.now)
        }
        observation.diagnosticConditions = await conditions(by: deadline)
        if instance.cluster.useSlots, status.running != nil { observation.slotProblems = slots.problemsBySlotName }
        return await backupReplay.addingStatus(to: observation, by: deadline)
    }

    /// Returns the last known value if the disk does not respond in time.
    private func isUnconfirmedClone(by deadline: Moment) async -> Bool {
        let directory = instance.settings.dataDirectory
        if time.now < deadline,
            let exists = await offPool(by: deadline, time: time, { UnconfirmedCloneMarker.exists(in: directory) })
        {
            wasUnconfirmedClone = exists
        }
        return wasUnconfirmedClone ?? true
    }

    /// Classifies the contents of the data directory. It is reported as inaccessible while a major upgrade, a
    /// restore or an orphaned tool, such as pg_basebackup, is changing it.
    private func inspectDataDirectory(by deadline: Moment) async -> DataDirectoryState {
        if let reason = upgrade.dataDirectoryObstacle ?? instance.dataDirectoryObstacle { return .inaccessible(reason) }
        if mightHaveOrphanedTools, tracker.postmaster == nil {
            let directory = instance.settings.dataDirectory
            if let stray = await OrphanedTool.find(workingOn: directory, instance.binaries, by: deadline) {
                return .inaccessible(stray.description)
            }
            mightHaveOrphanedTools = false
        }
        return await instance.controlDataReader.inspect(by: deadline)
    }

    /// If PostgreSQL rejected the agent's login, determines its status by other means and rewrites `pg_hba.conf` and
    /// `pg_ident.conf`. A running server keeps its role even though the agent cannot connect.
    private func recoverStatusIfLoginRejected(_ response: ServerStatus, by deadline: Moment) async -> ServerStatus {
        guard let postmaster = tracker.runningPostmaster, response != .stopped else { return response }
        if let running = response.running {
            lastSuccessfulStatus = (postmaster.pid, running)
            configuration.recordAcceptedConnection()
            return response
        }
        if response == .starting || snapshotWait.isLoginBlocked {
            if let server = await snapshotWait.observe(postmaster, by: deadline) { return .running(server) }
        }
        guard let refusal = await connections.statusInspector.loginRefusal else { return response }
        let fallback = FallbackStatusProbe(
            settings: connections.settings, reader: instance.controlDataReader, postmaster: postmaster,
            version: instance.version ?? 130_000,
            lastStatus: lastSuccessfulStatus?.pid == postmaster.pid ? lastSuccessfulStatus?.server : nil
        )
        if let server = await fallback.observe(refusal, by: deadline, time: time) {
            await configuration.rewriteAuthenticationFilesOnce()
            return .running(server)
        }
        // Do not treat the refused connection as a problem, because a server that is starting or stopping is not
        // expected to listen.
        if response == .starting { return response }
        await configuration.rewriteAuthenticationFilesOnce()
        // A replica receives changed passwords from its upstream, which the rules set only on a running server.
        if let recovery = writer.writtenRecoverySettings, recovery.upstream == nil,
            var server = await snapshotWait.observe(postmaster, isRejectingLogins: true, by: deadline)
        {
            server.loginRefusal = refusal
            return .running(server)
        }
        return .unresponsive(refusal.description)
    }

    /// Returns the timeline history row at which the running server's timeline began. The row never changes, so the
    /// history file is read only once.
    private func timelineStart(of running: RunningServer?, by deadline: Moment) async -> TimelineHistory.Row? {
        guard let running, let timeline = running.timeline, timeline > Timeline(1) else { return nil }
        if let cached = cachedTimelineStart, cached.timeline == timeline,
            cached.postmasterStart == running.postmasterStartTime
        {
            return cached.row
        }
        guard let row = await history(of: timeline, by: deadline)?.rows.last else { return nil }
        cachedTimelineStart = (timeline, running.postmasterStartTime, row)
        return row
    }

    /// Collects the local conditions that explain a member's state in `patronictl why`.
    private func conditions(by deadline: Moment) async -> ServerDiagnosticConditions {
        var conditions = ServerDiagnosticConditions()
        let files = ServerFiles(instance.settings)
        // Check for a full volume only if the deadline has not passed. After the deadline the volume might be hung, and
        // the check would block another thread.
        if time.now < deadline {
            conditions.directoryOnFullVolume =
                await offPool(by: deadline) { FullVolume.directoryOnFullVolume(among: files)?.string } ?? nil
        }
        conditions.recoveryMinApplyDelay = await connections.statusInspector.applyDelay
        conditions.rewindObstacle = rewinder.rewindRetryReason
        conditions.failoverSlots = slots.failoverSlots
        conditions.permanentLogicalSlots = slots.permanentLogicalSlots
        conditions.rebuild = rebuildProgress.progress
        conditions.rebuildMethod = rebuildProgress.method
        conditions.isRebuildMethodTentative = rebuildProgress.isMethodTentative
        return conditions
    }

    nonisolated func readStatusForRESTAPI(leaderTimeline: Timeline?, by deadline: Moment) async
        -> ServerStatusQueryResult
    {
        await apiReader.read(leaderTimeline: leaderTimeline, by: deadline)
    }

    // MARK: Liveness, write and reachability probes

    func checkLiveness(by deadline: Moment) async -> PrimaryLiveness {
        guard let postmaster = tracker.runningPostmaster else { return .noSignOfLife }
        let parameters = connections.settings.localConnection(.heartbeat)
        let result = await liveness.checkLiveness(postmaster, by: deadline) {
            [connection = connections.statusInspector, time] deadline in
            // Run the query on both the existing connection and a new one. The existing connection works even if logins
            // are slow, and a new connection works even if the agent's backend is stuck.
            async let existing = try? connection.query(StatusQuery.statement, by: deadline)
            let new = try? await SQLConnection.queryOnce(
                parameters, StatusQuery.statement.sql, by: deadline, time: time)
            return await existing != nil || new != nil
        }
        // A rewind would discard the WAL that has not been archived, so such a primary is not replaced early.
        return result == .noSignOfLife && isArchiverStalled() ? .unknown(lastSignOfLife: nil) : result
    }

    func isStorageWritable(by deadline: Moment) async -> Bool {
        await storage.isWritable(ServerFiles(instance.settings), by: deadline)
    }

    func hasRoom(by deadline: Moment) async -> Bool {
        let files = ServerFiles(instance.settings)
        return await offPool(by: deadline) {
            [files.dataDirectory, files.walDirectory].allSatisfy {
                (try? FileSystemSpace.at($0))?.hasRoomToGrow == true
            }
        } == true
    }

    nonisolated func isArchiverStalled() -> Bool { archiverProgress.isStalled() }

    private func recordLiveness(after status: ServerStatus) async {
        guard case .unresponsive = status, let postmaster = tracker.postmaster else { return await liveness.reset() }
        await liveness.record(await connections.statusInspector.statusFailure, of: postmaster)
        if await connections.statusInspector.hasUnflushedCommits { await liveness.recordUnflushedCommits() }
    }

    func checkHealth(members: [MemberName], _ freshness: Freshness) async -> MemberHealth {
        async let report = source.report(freshness)
        var result = await health.check(members: members, freshness)
        result.source = await report
        return result
    }

    func checkSource() async -> SourceReport? { await source.check() }

    func probeWrite(_ kind: WriteProbeKind, by deadline: Moment) async -> WriteReport? {
        await writes.probe(kind, by: deadline)
    }

    /// Returns whether the member's PostgreSQL server responds. A server that is starting or rejects the credentials
    /// counts as reachable. If the connection attempt gets no response, the server still counts as reachable if the
    /// local WAL receiver has received a message since the attempt began.
    func isReachable(_ member: Member, by deadline: Moment) async -> Bool {
        await isReachable(member, acceptingMessagesAfter: time.now, by: deadline)
    }

    private func isReachable(_ member: Member, acceptingMessagesAfter start: Moment, by deadline: Moment) async -> Bool
    {
        guard let endpoint = member.endpoint else { return false }
        let connection = instance.settings.replicationConnection(to: endpoint)
        do throws(SQLError) {
            let opened = try await SQLConnection.open(connection, by: deadline - .milliseconds(100), time: time)
            await opened.close()
            return true
        } catch {
            switch error {
            case .cannotConnect(.noServerListening, _), .cannotConnect(.timedOut, _), .cannotConnect(.other, _),
                .timedOut,
                .connectionLost, .cancelled:
                return await hasWALReceiverReceivedMessage(since: start, by: deadline)
            case .cannotConnect, .server: return true
            }
        }
    }

    func isServerRunning(onLeader leader: Member, silentSince: Moment, by deadline: Moment) async -> Bool {
        // The probes run concurrently and end together, so that the failover of a dead host takes no longer.
        async let isUnmanaged = UnmanagedServerProbe.isListeningWithoutAgent(
            leader, by: deadline - .milliseconds(100), time: time)
        if await isReachable(leader, acceptingMessagesAfter: silentSince, by: deadline) { return true }
        return await isUnmanaged
    }

    /// Returns whether the local WAL receiver has received a message after the time `start`. An earlier message does
    /// not count, because it might be the last one that a failed node sent.
    private func hasWALReceiverReceivedMessage(since start: Moment, by deadline: Moment) async -> Bool {
        let sql = """
            SELECT extract(epoch FROM pg_catalog.clock_timestamp() - last_msg_receipt_time) AS age
            FROM pg_catalog.pg_stat_get_wal_receiver() WHERE status = 'streaming'
            """
        guard let row = try? await connections.statusInspector.query(sql, by: deadline).first,
            let age = row["age"].flatMap(Double.init)
        else { return false }
        return Duration.seconds(age) < time.now - start
    }

    // MARK: Reading the control file and timeline history

    func shutdownCheckpoint(by deadline: Moment) async -> ShutdownCheckpoint? {
        guard let control = try? await instance.controlDataReader.read(by: deadline), control.state == .shutDown else {
            return nil
        }
        return await instance.controlDataReader.shutdownCheckpoint(control, by: deadline)
    }

    func endOfWAL(by deadline: Moment) async -> LSN? {
        guard let control = try? await instance.controlDataReader.read(by: deadline),
            let checkpoint = control.checkpoint, let timeline = control.timeline
        else { return nil }
        let wal = instance.settings.dataDirectory.appending("pg_wal")
        return await offPool(by: deadline) { UnreplayedWALScanner.findEnd(in: wal, from: checkpoint, on: timeline) }
            ?? nil
    }

    func history(of timeline: Timeline, by deadline: Moment) async -> TimelineHistory? {
        guard timeline > Timeline(1) else { return TimelineHistory(rows: []) }
        let wal = instance.settings.dataDirectory.appending("pg_wal")
        let read = await offPool(by: deadline) { () -> (history: TimelineHistory, time: String?)? in
            guard let (history, path) = HistoryFile.read(timeline, in: wal) else { return nil }
            return (history, FileReading.modificationTime(path).map { LocalTimeZone.iso8601($0) })
        }
        guard let (found, modified) = read ?? nil else { return nil }
        var history = found
        if let last = history.rows.indices.last { history.rows[last].time = modified }
        return history
    }
}

extension ServerMonitor: ServerMonitoring {}
