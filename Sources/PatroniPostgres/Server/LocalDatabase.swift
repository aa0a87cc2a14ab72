// This member's PostgreSQL: the one owner of the postmaster, its files and its connections.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// The real server. The agent makes sure that long tasks run one at a time; status looks come in between.
package actor LocalDatabase: AllServerCapabilities {
    let scope: String
    let name: MemberName
    let time: any TimeSource
    let log: Logger
    let scripts: Scripts
    package nonisolated var callbacks: any RoleCallbacks { scripts }

    var settings: PostgresSettings { didSet { namesInForce = nil } }
    /// Where the running server is reached, while the settings name another place for its next start (CFG-283).
    var place: ServerPlace?
    var cluster: ClusterSettings { didSet { namesInForce = nil } }
    var programs: PostgresPrograms
    let inspection: Inspection
    /// A connection for the REST API alone.
    let reading: Inspection
    let unreplayedWAL: UnreplayedWAL
    /// Kills the server if this agent cannot stop it in time.
    let fencer: FencerGuard?
    var postmaster: Postmaster? { didSet { if let postmaster { fencer?.guards(postmaster.process) } } }
    /// Why it is not known whether there is a postmaster; nil: it is known.
    var mystery: String? { didSet { if mystery != oldValue { fencer?.doubts(mystery) } } }
    /// The recovery settings written last; nil while it is not known what the files hold.
    var recovery: RecoverySettings?
    /// The parameters written last.
    var written = Parameters() { didSet { namesInForce = nil } }
    var pendingRestart = PendingRestart()
    /// Grows with every reload, so that an answer from before the newest reload is not taken for the newest.
    var reloads = 0
    /// Reloads that this agent has not ordered.
    var reloadWatch = ReloadWatch()
    /// The host that answers, of several that a standby cluster may stream from.
    var answeringHost: ServerAddress?
    /// The database is being created: the bootstrap owns its files, and logs in without a password (CFG-276).
    var isBeingMade = false
    /// Whether the agent or the operator sets `synchronous_standby_names` at the moment.
    var synchronous = SynchronousStandbyNames.configured
    /// The names that were last compared with the settings: a quiet turn need not work them out again.
    var namesInForce: SynchronousStandbyNames?
    /// The postmaster whose commits have been seen to wait since its names were last empty.
    var waitingPostmaster: Int32?
    /// The running server was found, not started by this agent; its files are rewritten once.
    var isFound = false
    /// The settings in force have not been compared yet, as the server was found running or refused the login.
    var awaitsComparison = false
    /// The server's last status from before it refused the login.
    var lastAnswer: (pid: Int32, server: RunningServer)?
    /// The access files have been written as configured since the server began to refuse the login.
    var hasCorrectedAccess = false
    /// When the server last refused the REST API's login: each attempt leaves a line in the server's log.
    nonisolated let refusedReading = Mutex<Moment?>(nil)
    /// This agent is starting a postmaster: a look must not take it for one that was found running.
    var isLaunching = false
    var upgrade = UpgradeState()
    var knownSettings: Set<String>?
    var serverVersion: Int?
    var slotPositions: [String: LSN] = [:]
    /// What the agent's log says already about the configured slots (HA-286, HA-287).
    var slotComplaints: [String] = []
    var slotUpkeep = SlotUpkeep()
    /// Logical slots that this standby should have and lacks.
    var missingSlots: [String] = []
    /// The permanent logical slots of this member as they are configured; others are not copied (HA-274).
    var logicalSlots: [String: LogicalSlot] = [:]
    /// Which of a standby's logical slots can be used after a failover.
    var slotReadiness = SlotReadiness()
    /// Logical slots that might lack changes after a promotion.
    var doubtfulSlots: [String] = []
    /// Vacuum on the primary must not outrun logical slots (HA-276).
    var enforcesHotStandbyFeedback = false
    var work: SQLConnection?
    let workLogin: BackgroundLogin
    let livenessMonitor: LivenessMonitor
    /// Why the last attempt to run pg_rewind was postponed.
    var rewindObstacle: String?
    var erasedRecord: TornRecord?
    /// True until a first look has found no program of an earlier agent: later programs in the data directory are this agent's.
    private var mayHaveStrays = true
    private var knownBeginning: (timeline: Timeline, start: WallTime?, row: TimelineHistory.Row)?
    /// PostgreSQL ended during its last promotion.
    var hasEndedInPromotion = false
    /// Whether the ``PromotionMarker`` exists; nil until the data directory has been checked.
    var hasPromotionMarker: Bool?
    /// When a postmaster was last seen to end.
    var endedAt: Moment?
    var histories = HistoryTask()
    let dataSize: DataSize
    /// What was lost last, where it could not be written down.
    var unwrittenLoss: LostTail?
    /// The server was the primary of timeline 1 before its last start.
    var wasFirstPrimary = false

    package nonisolated let exits: AsyncStream<Void>
    let news: AsyncStream<Void>.Continuation

    package init(
        _ configuration: AgentConfiguration, cluster: ClusterSettings, time: any TimeSource, logger: Logger,
        guards: LeaseGuards? = nil
    ) {
        fencer = guards?.fencer
        scope = configuration.scope
        name = configuration.name
        settings = configuration.postgres
        self.cluster = cluster
        scripts = Scripts(
            scope: configuration.scope, configuration.postgres, time: time,
            logger: Logger(label: "\(logger.label).callback_executor"))
        self.time = time
        log = logger
        programs = PostgresPrograms(
            binDirectory: configuration.postgres.binDirectory, programNames: configuration.postgres.programNames)
        inspection = Inspection(configuration.postgres, .heartbeat, time: time)
        reading = Inspection(configuration.postgres, .restAPI, time: time)
        unreplayedWAL = UnreplayedWAL(dataDirectory: configuration.postgres.dataDirectory, time: time)
        dataSize = DataSize(time: time)
        workLogin = BackgroundLogin(time: time)
        livenessMonitor = LivenessMonitor(time: time)
        (exits, news) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    var reader: ControlDataReader {
        ControlDataReader(dataDirectory: settings.dataDirectory, programs: programs, time: time)
    }

    /// The server as its files need it described; the version of the data directory counts (HA-319). Without that version nothing
    /// may be written: the volume may not be mounted (HA-390).
    func server() async throws(JobFailure) -> LocalServer {
        let directory = settings.dataDirectory
        if serverVersion == nil {
            serverVersion = await offPool { DataDirectoryVersion.read(directory) }.map { $0 * 10000 }
        }
        guard let serverVersion else {
            throw JobFailure("\(directory)/PG_VERSION can't be read: is the volume mounted?")
        }
        return LocalServer(scope: scope, name: name, settings: settings, version: serverVersion)
    }

    /// The settings with which the running server is reached.
    var reaching: PostgresSettings {
        var settings = settings
        if let place { settings.place = place }
        return settings
    }

    // MARK: looking

    package func observe(leaderTimeline: Timeline?, by deadline: Moment) async -> ServerLook {
        await findPostmaster(by: deadline)
        let directory = await inspectDirectory(by: deadline)
        // A server that may be running doesn't count as stopped.
        let answer =
            if let mystery { ServerStatus.unresponsive(mystery) } else {
                await inspection.status(of: postmaster, leaderTimeline: leaderTimeline, by: deadline)
            }
        let status = await unreplayedWAL.adding(to: seen(answer, by: deadline), by: deadline)
        await monitorLiveness(after: status)
        if let running = status.running {
            serverVersion = running.version
            if running.refusal == nil { noticeReload(at: await inspection.reloaded) }
        }
        if awaitsComparison, status.running != nil, status.refusal == nil {
            awaitsComparison = false
            await adoptFoundServer(by: deadline)
        }
        archiveHistories(of: status.running)
        var look = ServerLook(
            directory: directory, status: status, slots: slotPositions, missingSlots: missingSlots,
            pendingRestart: pendingRestart.json ?? [:], beginning: await beginning(of: status.running, by: deadline),
            connectAddress: place?.connectAddress, convertedDatabase: upgrade.converted)
        look.hasRetiredCopy = upgrade.hasRetiredCopy
        look.hasPromotionRequest = await trackPromotionRequest(status, by: deadline)
        look.isSuspended = postmaster?.isSuspended == true
        look.conditions = await conditions(by: deadline)
        if cluster.useSlots, status.running != nil { look.slotProblems = slotUpkeep.problems }
        return look
    }

    /// The beginning of a running server's timeline doesn't change: the history file is read once.
    private func beginning(of running: RunningServer?, by deadline: Moment) async -> TimelineHistory.Row? {
        guard let running, let timeline = running.timeline, timeline > Timeline(1) else { return nil }
        if let known = knownBeginning, known.timeline == timeline, known.start == running.postmasterStart {
            return known.row
        }
        guard let row = await history(of: timeline, by: deadline)?.rows.last else { return nil }
        knownBeginning = (timeline, running.postmasterStart, row)
        return row
    }

    /// The data directory doesn't count while a program of an earlier agent still writes to it.
    private func inspectDirectory(by deadline: Moment) async -> DataDirectory {
        if let reason = upgrade.obstruction { return .inaccessible(reason) }
        if mayHaveStrays, postmaster == nil {
            if let stray = await StrayProgram.find(workingOn: settings.dataDirectory, programs, by: deadline) {
                return .inaccessible(stray.description)
            }
            mayHaveStrays = false
        }
        return await reader.inspect(by: deadline)
    }

    func findPostmaster(by deadline: Moment) async {
        if isLaunching { return }
        if let postmaster, !postmaster.hasExited { return }
        let search = await Postmaster.find(
            dataDirectory: settings.dataDirectory, programs: programs, by: deadline, time: time)
        // A start or another look may have found the postmaster meanwhile.
        if isLaunching { return }
        if let postmaster, !postmaster.hasExited { return }
        switch search {
        case .found(let found): (postmaster, mystery) = (found, nil)
        case .stopped: (postmaster, mystery) = (nil, nil)
        case .unclear(let why): (postmaster, mystery) = (nil, why)
        }
        guard let postmaster else { return }
        log.info("found PostgreSQL running, pid \(postmaster.pid)")
        (isFound, awaitsComparison, hasCorrectedAccess) = (true, true, false)
        recovery = nil
        watch(postmaster)
        await postmaster.withdrawPromotion()
        place = await postmaster.place(unlike: settings.place, by: deadline)
        if let place {
            log.warning("PostgreSQL listens on port \(place.port) until it is restarted: its settings have changed")
        }
        await inspection.update(reaching)
        await reading.update(reaching)
    }

    func watch(_ postmaster: Postmaster) {
        Task { [news] in
            await postmaster.waitForExit()
            endedAt = time.now
            news.yield()
        }
    }

}
