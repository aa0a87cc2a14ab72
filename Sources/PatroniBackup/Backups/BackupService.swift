// Maintains the pgBackRest configuration on every member, and takes the backups on the leader. It runs outside the HA
// loop, and only reads the status that the loop publishes.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

package actor BackupService {
    /// The circumstances under which the observations are valid.
    private struct Assignment: Equatable {
        var role: BackupRole
        var member: MemberBackupSettings
    }

    private static let pollInterval = Duration.seconds(2)
    private static let archiverInterval = Duration.seconds(15)
    private static let repositoryInterval = Duration.seconds(300)
    private static let retryInterval = Duration.seconds(30)

    private let configuration: @Sendable () async -> AgentConfiguration
    private let backend: any APIBackend
    private let status: StatusHolder
    private let log: Logger
    private let time = SystemClock()

    /// Nil if backups are not set up.
    private var assignment: Assignment?
    private var observed = BackupObservations()
    private var job: BackupJob?
    /// The connection for the periodic checks of the archiver.
    private var session: ServerInspector?
    /// The only task that uses the repository.
    private var worker: Task<Void, Never>?
    private var nextRepositoryCheck = Moment.distantFuture
    private var nextArchiverCheck = Moment.distantFuture
    /// The delay after a failed backup doubles up to an hour, because each attempt loads the primary.
    private var backoff: (delay: Duration, until: Moment)?
    /// When the archive was last found to be complete: the label of the latest backup, and the number of the first
    /// segment that PostgreSQL had not archived.
    private var verified: (label: String?, end: UInt64)?

    /// See ``StanzaOwnership/previousID``.
    private var verifiedOwnerID: String?

    private var assignedAt = Moment(nanoseconds: 0)
    private var clones = CloneProgressTracker(at: Moment(nanoseconds: 0))
    /// Whether a due backup waits for ``isFirstReplicaPending()`` to become false.
    private var isBackupPostponed = false

    package init(
        status: StatusHolder, backend: any APIBackend, logger: Logger,
        configuration: @escaping @Sendable () async -> AgentConfiguration
    ) {
        (self.status, self.backend, log, self.configuration) = (status, backend, logger, configuration)
    }

    /// Runs until the task is cancelled, and then terminates a running backup.
    package func run() async {
        while !Task.isCancelled {
            let member = await readConfiguration()
            update(member)
            await checkConfigurationFile(member)
            await checkArchiver(member)
            await checkForCopy(member)
            await time.sleep(until: time.now + Self.pollInterval)
        }
        worker?.cancel()
        await worker?.value
    }

    private func readConfiguration() async -> AgentConfiguration {
        await configuration().verifyingBackupOwner(in: cluster)
    }

    private var cluster: Cluster? { status.current.cluster ?? status.current.lastClusterWithLeader }

    private var role: BackupRole { roleWithoutRestore.duringRestore(at: cluster?.restore?.step) }

    private var roleWithoutRestore: BackupRole {
        let snapshot = status.current
        if snapshot.settings.isStandbyCluster || cluster?.upgrade?.blocksWrites == true { return .suspended }
        guard snapshot.isLeader(at: time.now) || snapshot.isFailsafeActive(at: time.now) else { return .replica }
        if let server = snapshot.server.running { return server.isPrimary ? .primary(server.timeline) : .replica }
        // A primary that is briefly too busy to respond must not lose its backup.
        switch assignment?.role {
        case .primary(let timeline)?, .restoringPrimary(let timeline)?:
            return snapshot.server.hasPostmaster ? .primary(timeline) : .replica
        default: return .replica
        }
    }

    private var monitorsArchiver: Bool { assignment?.role.monitorsArchiver == true }
    private var isPrimary: Bool { if case .primary? = assignment?.role { true } else { false } }

    /// Whether a restore or a major upgrade has left the primary without a replica, and a clone is under way. A backup would
    /// slow down that clone, on which redundancy and strictly synchronous commits depend.
    private func isFirstReplicaPending() -> Bool {
        guard let cluster, !cluster.currentPlans.isEmpty else { return false }
        let replicas = cluster.members.filter { $0.name != status.current.name }
        let timeline = status.current.server.running?.timeline
        if replicas.contains(where: { $0.replicationState == "streaming" && $0.timeline == timeline }) { return false }
        // The replicas need a moment to stop and to begin their clones.
        return clones.isAdvancing(replicas, at: time.now)
            || !replicas.isEmpty && time.now < assignedAt + status.current.settings.ttl
    }

    /// Adapts to a new role or new settings, and starts the worker if it is due.
    private func update(_ member: AgentConfiguration) {
        // The first read of the DCS shows whether this member belongs to the stanza's owner after all.
        if member.backup.ownerID == BackupSettings.unverifiedOwnerID, cluster == nil { return }
        let new = member.backup.shared.map { _ in Assignment(role: role, member: member.backup) }
        if new != assignment {
            // A running backup survives a change of the schedule or the credentials.
            let (before, after) = (assignment?.member.shared, new?.member.shared)
            if new?.role != assignment?.role || before?.repository != after?.repository
                || before?.stanza != after?.stanza
            {
                worker?.cancel()
                finishJob(
                    BackupError("the backup was cancelled, because the member's role or the repository has changed"))
                (observed, verified, assignedAt) = (BackupObservations(), nil, time.now)
                clones = CloneProgressTracker(at: time.now)
            }
            (assignment, backoff, nextRepositoryCheck, nextArchiverCheck) = (new, nil, time.now, time.now)
        }
        if isBackupPostponed, !isFirstReplicaPending() { (isBackupPostponed, nextRepositoryCheck) = (false, time.now) }
        guard let settings = member.backup.shared, worker == nil,
            time.now >= nextRepositoryCheck || job?.state == .waiting
        else { return }
        nextRepositoryCheck = time.now + Self.repositoryInterval
        worker = Task {
            await work(settings, member)
            worker = nil
        }
    }

    /// Makes the worker restore a file that was changed or deleted. After an error, the worker is retried anyway.
    private func checkConfigurationFile(_ member: AgentConfiguration) async {
        guard worker == nil, observed.repositoryError == nil, let settings = member.backup.shared,
            let stanza = try? MemberStanza(settings, of: member),
            await offPool(by: time.now + Self.pollInterval, { stanza.hasFiles }) == false
        else { return }
        nextRepositoryCheck = time.now
    }

    private func checkArchiver(_ member: AgentConfiguration) async {
        session = monitorsArchiver ? session ?? .forSlowQueries(member.postgres) : nil
        guard monitorsArchiver, time.now >= nextArchiverCheck else { return }
        nextArchiverCheck = time.now + Self.archiverInterval
        guard let primary = try? await PrimaryState(of: member.postgres, using: session), monitorsArchiver else {
            return
        }
        // The WAL that was not archived in the meantime might still be in pg_wal.
        let hasResumed = observed.primary?.archivingObstacle != nil && primary.archivingObstacle == nil
        // The repository shows the cause of a new failure, such as another owner.
        if hasResumed || primary.isArchiverStuck && observed.primary?.isArchiverStuck != true {
            nextRepositoryCheck = time.now
        }
        observed.primary = primary
    }

    private func checkForCopy(_ member: AgentConfiguration) async {
        guard assignment != nil else { return }
        let found = await offPool(by: time.now + Self.pollInterval) {
            RestoredCopy.find(nextTo: member.postgres.dataDirectory)
        }
        if let found { observed.copyDirectory = found }
    }

    private func work(_ settings: BackupSettings, _ member: AgentConfiguration) async {
        do throws(BackupError) {
            let stanza = try MemberStanza(settings, of: member)
            let ownership = StanzaOwnership(stanza: stanza, id: member.backup.ownerID, previousID: verifiedOwnerID)
            try await ownership.writeFiles()
            if isPrimary {
                if try await stanza.createIfMissing() { log.info("created stanza \"\(settings.stanza)\"") }
                if let stored = cluster?.configuration,
                    try await ownership.needsNewID(isCopyable: stored.isBackupOwnerIDCopyable)
                {
                    nextRepositoryCheck = time.now + Self.retryInterval
                    return try await backend.replaceBackupOwnerID(member.backup.ownerID)
                }
                try await backUpIfNeeded(stanza, ownership)
            } else if assignment?.role != .suspended {
                // A replica that cannot reach the repository would be unable to archive after a failover.
                let database = try stanza.currentDatabase(in: try await stanza.pgBackRest.info())
                _ = try await ownership.updateOwnerCheck(for: database)
                if try await !ownership.verify(database) { verifiedOwnerID = ownership.id }
            }
            if !Task.isCancelled { observed.repositoryError = nil }
        } catch {
            if Task.isCancelled { return }
            if error != observed.repositoryError { log.warning("could not use the backup repository: \(error)") }
            observed.repositoryError = error
            finishJob(error)
            nextRepositoryCheck = min(nextRepositoryCheck, time.now + Self.retryInterval)
        }
    }

    // MARK: On the primary

    private func backUpIfNeeded(_ stanza: MemberStanza, _ ownership: StanzaOwnership) async throws(BackupError) {
        let (schedule, primary) = try await inspect(stanza, ownership)
        if let slot = schedule.nextSlot(after: time.wallTime) {
            nextRepositoryCheck = min(nextRepositoryCheck, time.now + (slot - time.wallTime))
        }
        if job?.state != .waiting {
            guard schedule.isDue(at: time.wallTime) else { return }
            guard primary.archivingObstacle == nil, backoff.map({ time.now >= $0.until }) ?? true else {
                nextRepositoryCheck = min(nextRepositoryCheck, time.now + Self.retryInterval)
                return
            }
            if schedule.isBackupMissing, isFirstReplicaPending() {
                if !exchange(&isBackupPostponed, with: true) {
                    log.info("postponing the backup until a replica has been cloned")
                }
                return
            }
            job = Self.makeJob(.automatic)
        }
        if let obstacle = primary.archivingObstacle { return finishJob(obstacle) }
        var result = schedule
        if job?.request != .ifMissing || schedule.isBackupMissing {
            let requested = job.flatMap { StanzaInfo.BackupType(rawValue: $0.request.rawValue) }
            guard await backUp(schedule.type(requested: requested, at: time.wallTime), stanza) else { return }
            result = try await inspect(stanza, ownership).schedule
        }
        job?.label = result.usable.last?.label
        finishJob(nil)
    }

    /// Reads the stanza. Upgrades it after a major upgrade, and fills gaps in the archive.
    private func inspect(
        _ stanza: MemberStanza, _ ownership: StanzaOwnership
    ) async throws(BackupError) -> (schedule: BackupSchedule, primary: PrimaryState) {
        var info = try await stanza.pgBackRest.info()
        var needsClaim = try await ownership.verify(try stanza.currentDatabase(in: info))
        let primary = try await PrimaryState(of: stanza.postgres, using: session)
        if try await stanza.needsUpgrade(try stanza.currentDatabase(in: info), for: primary) {
            try await stanza.runConnected("stanza-upgrade")
            log.info("upgraded stanza \"\(stanza.settings.stanza)\" to PostgreSQL \(primary.majorVersion)")
            (info, needsClaim) = (try await stanza.pgBackRest.info(), true)
        }
        if needsClaim { try await ownership.claim() }
        verifiedOwnerID = ownership.id
        let database = try stanza.currentDatabase(in: info)
        if try await ownership.updateOwnerCheck(for: database) || needsClaim {
            // After a failure, PostgreSQL's archiver sleeps for a minute unless it is signalled.
            _ = try? await stanza.postgres.query("SELECT pg_reload_conf()")
        }
        let restoreTest: RestoreTestRecord?
        do throws(BackupError) { restoreTest = try await stanza.restoreTestRecord(in: database) } catch {
            // An unreadable record prevents neither a backup nor the alert for an overdue test.
            restoreTest = observed.restoreTest ?? RestoreTestRecord()
        }
        var schedule = BackupSchedule(
            settings: stanza.settings, backups: info.backups(of: database), lineage: primary.lineage,
            restoredTimeline: cluster?.restore?.switches.last?.timeline, restoreTests: restoreTest)
        let latest = schedule.usable.last
        var isVerified = false
        if let verified, verified.label == latest?.label {
            let new = stride(from: verified.end, to: primary.firstUnarchivedSegment, by: 1).map(primary.lineage.segment)
            isVerified = (try? await stanza.pgBackRest.hasArchived(new, in: database)) == true
        }
        var repairError: BackupError?
        if !isVerified, primary.archivingObstacle == nil {
            let repair = ArchiveRepair(of: stanza, on: primary, using: stanza.writer)
            // A failed repair does not prevent a backup, which also expires old WAL.
            var outcome = ArchiveRepair.Outcome()
            do throws(BackupError) {
                outcome = try await repair.run(in: database, from: schedule.usable.first?.startSegment)
            } catch { repairError = error }
            for file in outcome.archivedFiles { log.info("archived \(file), which was missing from the WAL archive") }
            if let lost = outcome.lastLostSegment, let latest, lost >= primary.lineage.number(of: latest.startSegment) {
                schedule.hasGap = true
                if observed.schedule?.hasGap != true {
                    log.warning(
                        "WAL segment \(primary.lineage.segment(lost)) is missing from the archive and from pg_wal")
                }
            }
            isVerified = !schedule.hasGap && repairError == nil
        }
        if Task.isCancelled { throw BackupError("cancelled") }
        if let repairError, repairError != observed.repairError {
            log.warning("could not check or repair the WAL archive: \(repairError)")
        }
        (observed.repairError, observed.restoreTest) = (repairError, restoreTest)
        verified = isVerified ? (latest?.label, primary.firstUnarchivedSegment) : nil
        (observed.schedule, observed.primary, observed.repositoryError) = (schedule, primary, nil)
        return (schedule, primary)
    }

    /// Returns whether the backup succeeded. Otherwise the job has been finished with the error.
    private func backUp(_ type: StanzaInfo.BackupType, _ stanza: MemberStanza) async -> Bool {
        job?.state = .running
        job?.type = type.rawValue
        log.info("starting a backup of type \(type.rawValue)")
        do throws(BackupError) {
            try await stanza.backUp(type, after: observed.schedule?.backups.last { $0.type == .full }) {
                [id = job?.id] percentage in
                Task { await self.recordProgress(percentage, ofJob: id) }
            }
            log.info("the backup is complete")
            (backoff, observed.backupFailure) = (nil, nil)
            return true
        } catch {
            log.warning("could not take a backup: \(error)")
            if Task.isCancelled { return false }
            let delay = min(backoff.map { $0.delay * 2 } ?? Self.retryInterval, .seconds(3600))
            (backoff, observed.backupFailure) = ((delay, time.now + delay), (error, time.wallTime))
            nextRepositoryCheck = min(nextRepositoryCheck, time.now + delay)
            finishJob(error)
            return false
        }
    }

    // MARK: The job

    private static func makeJob(_ request: BackupJob.Request) -> BackupJob {
        BackupJob(id: String(SystemInfo.randomNumber, radix: 16), request: request)
    }

    private func recordProgress(_ percentage: Int, ofJob id: String?) {
        if let current = job, current.id == id, percentage > current.percentage { job?.percentage = percentage }
    }

    private func finishJob(_ error: BackupError?) {
        guard job?.isFinished == false else { return }
        job?.state = error == nil ? .succeeded : .failed
        job?.error = error?.description
    }

    private func startJob(_ type: String?, _ member: AgentConfiguration) throws(BackupError) {
        guard let request = BackupJob.Request(rawValue: type ?? BackupJob.Request.automatic.rawValue) else {
            throw BackupError("invalid backup type: expected full, diff, automatic or if_missing")
        }
        update(member)
        if assignment == nil { throw .notSetUp }
        guard isPrimary else {
            throw BackupError(
                assignment?.role != .replica
                    ? "cannot take a backup in a standby cluster, or during a restore or a major upgrade"
                    : "cannot take a backup: this member is not the running primary")
        }
        if job?.isFinished == false { return }
        job = Self.makeJob(request)
        update(member)
    }
}

extension BackupService: BackupControl {
    package func report() -> BackupReport? {
        assignment.map { _ in observed.report(of: status.current.name, job: job, at: time.wallTime) }
    }

    package func perform(_ operation: BackupOperation, body: JSONObject) async throws(JobFailure) -> JSON {
        let member = await readConfiguration()
        do throws(BackupError) {
            switch operation {
            case .job: break
            case .start: try startJob(body["type"]?.string, member)
            case .list:
                guard let settings = member.backup.shared else { throw BackupError.notSetUp }
                var stanza = try MemberStanza(settings, of: member)
                stanza.pgBackRest.environment = PgBackRest.failFastEnvironment
                try await stanza.writeConfigurationFile()
                return .object(try await stanza.catalog())
            case .check:
                let setup = try StanzaSetup(request: body, on: member)
                let result = try await setup.check(isPrimary: status.current.server.isPrimary)
                if observed.repositoryError != nil { nextRepositoryCheck = time.now }
                return (try? JSON(encoding: result)) ?? .null
            case .createStanza:
                try await StanzaSetup(request: body, on: member).createStanza()
                return .null
            }
        } catch { throw JobFailure(error.description) }
        return job.flatMap { try? JSON(encoding: $0) } ?? .null
    }
}

extension BackupError {
    package static let notSetUp = BackupError(
        "backups are not set up", hint: "Run \"patronictl backup setup --repo PATH-OR-S3-URL\".")
}
