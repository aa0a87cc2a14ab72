// Recovers a backup next to the member's data to test it or to keep a copy, independently of the HA loop.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The progress of a verification, as returned by `/verify`.
package struct VerificationStatus: Sendable, Hashable, Codable {
    package enum State: String, Sendable, Codable { case running, succeeded, failed }

    package var id: String
    package var state = State.running
    package var progress: [String] = []
    package var error: String?
    /// The command that connects to the copy, if one was requested.
    package var connection: String?

    private enum CodingKeys: String, CodingKey { case id, state, progress, error, connection }
}

/// Runs one verification at a time.
package actor RestoreVerifier {
    /// The member's current configuration, and the address of the cluster's leader, which can be this member.
    package typealias Context = (configuration: AgentConfiguration, leader: Endpoint?)

    private struct Job {
        var request: RestoreRequest?
        var keepsCopy: Bool
        var status: VerificationStatus
        var lastPoll: Moment
        var task: Task<Void, Never>
    }

    private let context: @Sendable () async -> Context
    private let time: any TimeSource
    private let log: Logger
    /// Removes the remains of a verification that an earlier agent process did not finish.
    private let initialCleanup: Task<Void, Never>
    private var job: Job?
    private var isDeletingCopy = false

    /// A verification without a copy is cancelled if no client has requested its status for this long.
    private static let pollTimeout = Duration.seconds(60)

    package init(time: any TimeSource, logger: Logger, context: @escaping @Sendable () async -> Context) {
        (self.time, log, self.context) = (time, logger, context)
        initialCleanup = Task {
            for keepsCopy in [false, true] {
                let recovery = await Self.recovery(for: await context().configuration, keepsCopy: keepsCopy, time: time)
                do throws(BackupError) {
                    if try await RestoredCopy(recovery: recovery).removeIfIncomplete() {
                        logger.info("removed the files of an interrupted restore verification")
                    }
                } catch {
                    logger.warning("could not clean up after an earlier restore verification: \(error.message)")
                }
            }
        }
    }

    /// Starts a verification, or returns the running one if it has the same arguments. Returns nil if another is running.
    /// A nil `request` stands for the existing copy, or in a test for the end of the archive.
    package func start(_ request: RestoreRequest?, keepsCopy: Bool) -> VerificationStatus? {
        if let job, job.status.state == .running {
            return job.keepsCopy == keepsCopy && (job.request == request || request == nil) ? poll() : nil
        }
        if isDeletingCopy { return nil }
        job = Job(
            request: request, keepsCopy: keepsCopy, status: .init(id: String(SystemInfo.randomNumber, radix: 16)),
            lastPoll: time.now, task: Task { await run(request, keepsCopy: keepsCopy) })
        return job?.status
    }

    /// Stops and deletes the copy, or cancels its recovery. Returns its directory, or nil if there is none.
    package func deleteCopy() async throws(BackupError) -> FilePath? {
        isDeletingCopy = true
        defer { isDeletingCopy = false }
        await initialCleanup.value
        let recovery = await Self.recovery(for: await context().configuration, keepsCopy: true, time: time)
        let exists = await offPool { recovery.workspace.marker.exists }
        if job?.keepsCopy == true { await cancel() }
        try await RestoredCopy(recovery: recovery).remove()
        if exists { log.info("deleted the restored copy in \"\(recovery.directory)\"") }
        return exists ? recovery.directory : nil
    }

    /// Returns the status of the latest verification, and keeps a running one from being cancelled.
    package func poll() -> VerificationStatus? {
        job?.lastPoll = time.now
        return job?.status
    }

    /// Cancels a running verification, and waits until its files are removed.
    package func cancel() async {
        job?.task.cancel()
        await job?.task.value
    }

    private func run(_ request: RestoreRequest?, keepsCopy: Bool) async {
        let watchdog = Task {
            while let job, !keepsCopy, !Task.isCancelled {
                if time.now >= job.lastPoll + Self.pollTimeout { return job.task.cancel() }
                await time.sleep(until: job.lastPoll + Self.pollTimeout)
            }
        }
        await initialCleanup.value
        let context = await context()
        let recovery = await Self.recovery(for: context.configuration, keepsCopy: keepsCopy, time: time)
        let (lines, report) = AsyncStream<String>.makeStream()
        let reporting = Task { for await line in lines { job?.status.progress.append(line) } }
        var failure: BackupError?
        do throws(BackupError) {
            let progress: @Sendable (String) -> Void = { report.yield($0) }
            if keepsCopy {
                let connection = try await provideCopy(RestoredCopy(recovery: recovery), of: request, context, progress)
                job?.status.connection = connection
            } else {
                try await test(request ?? RestoreRequest(to: .latest), in: recovery, context, progress)
            }
        } catch { failure = Task.isCancelled ? .cancelled : error }
        watchdog.cancel()
        report.finish()
        await reporting.value
        // A separate task keeps a cancellation from interrupting the cleanup.
        let cleanup = await Task {
            await Result.of { () async throws(BackupError) in
                try await RestoredCopy(recovery: recovery).removeIfIncomplete()
            }
        }.value
        if case .failure(let error) = cleanup { failure = failure ?? error }
        job?.status.state = failure == nil ? .succeeded : .failed
        job?.status.error = failure?.description
        if let failure {
            log.warning(
                "\(keepsCopy ? "could not provide a restored copy" : "restore verification failed"): \(failure.message)"
            )
        } else {
            log.info(
                keepsCopy
                    ? "a restored copy is running in \"\(recovery.directory)\""
                    : "restore verification succeeded: recovered to \(request ?? RestoreRequest(to: .latest))")
        }
    }

    /// Records the outcome for the backup. Only a test of the whole archive with the preferred backup counts for the
    /// schedule, because only that covers the latest commits.
    private func test(
        _ request: RestoreRequest, in recovery: Recovery, _ context: Context,
        _ progress: @escaping @Sendable (String) -> Void
    ) async throws(BackupError) {
        func record(_ change: @Sendable (inout RestoreTestRecord) -> Void) async {
            guard let settings = context.configuration.backup.shared, !Task.isCancelled else { return }
            do throws(BackupError) {
                try await MemberStanza(settings, of: context.configuration).updateRestoreTestRecord(change)
            } catch { progress("WARNING: could not record the result in the repository: \(error.message)") }
        }
        do throws(BackupError) {
            let (label, now) = (try await recover(request, in: recovery, context, progress).backupLabel, time.wallTime)
            await record { record in
                record.failedBackups?.remove(label)
                if request == RestoreRequest(to: .latest) {
                    (record.succeededAt, record.failedAt, record.error) = (now, nil, nil)
                }
            }
        } catch {
            let (label, now, isComplete) = (error.failedBackup, time.wallTime, request == RestoreRequest(to: .latest))
            let reason =
                "on \(context.configuration.name): \(error.description.splitAtLineFeeds().joined(separator: ". "))"
            guard label != nil || isComplete else { throw error }
            await record { record in
                if let label { record.failedBackups = (record.failedBackups ?? []).union([label]) }
                if isComplete { (record.failedAt, record.error) = (now, reason) }
            }
            throw error
        }
    }

    /// Returns the command that connects to the copy.
    private func provideCopy(
        _ copy: RestoredCopy, of request: RestoreRequest?, _ context: Context,
        _ progress: @escaping @Sendable (String) -> Void
    ) async throws(BackupError) -> String {
        let postgres = context.configuration.postgres
        let user = postgres.superuser.username
        if let record = try await copy.readRecord() {
            guard request == nil || request == record.request && record.request.target != .latest else {
                throw BackupError(
                    "\"\(copy.recovery.directory)\" already has a copy, which was restored to \(record.request)",
                    hint:
                        "To connect to it, omit the target. To replace it, run \"patronictl restore --delete-copy\" first."
                )
            }
            progress("using the existing copy, which was restored to \(record.request)")
            progress(record.summary)
            return try await copy.start(record, user: user)
        }
        guard let request else {
            throw BackupError("there is no copy", hint: "To create one, specify a target with --to or --before.")
        }
        let result = try await recover(request, in: copy.recovery, context, progress)
        var settings = await copy.recovery.effectiveLibrarySettings()
        // pg_dump locks every table.
        settings["max_connections"] = String(result.equivalentConnectionLimit)
        settings["max_locks_per_transaction"] = result.sourceParameters["max_locks_per_transaction"]
        let citusNotice = " The copy cannot connect to Citus nodes, so only its local tables and shards can be used."
        let record = RestoredCopy.Record(
            request: request, summary: result.summary + (postgres.citus == nil ? "" : citusNotice), settings: settings)
        if postgres.citus != nil { progress(citusNotice.trimmed) }
        try await copy.keep(record, database: postgres.database)
        return try await copy.start(record, user: user)
    }

    /// Recovers the data and opens every database.
    private func recover(
        _ request: RestoreRequest, in recovery: Recovery, _ context: Context,
        _ progress: @escaping @Sendable (String) -> Void
    ) async throws(BackupError) -> RecoveryResult {
        guard context.configuration.backup.shared != nil else {
            throw BackupError("backups are not set up for this cluster", hint: "Run \"patronictl backup setup\".")
        }
        let postgres = context.configuration.postgres
        let primary = context.leader.map {
            ($0.host, $0.port) == (postgres.connectAddress.host, postgres.connectAddress.port)
                ? postgres.localConnection(.patroni, statementTimeout: false)
                : ConnectionString(to: $0, as: postgres.superuser, database: postgres.database)
        }
        try await recovery.remove()
        try await offPool { () throws(BackupError) in try recovery.workspace.dataMarker.requireOwnedOrUnused() }
        let plan = try await recovery.plan(
            to: request.target ?? .latest, timeline: request.timeline, backup: request.backup, primary: primary)
        for line in plan.summary { progress("plan: \(line)") }
        let result = try await recovery.run(plan, progress: progress)
        var server = recovery.server(await recovery.effectiveLibrarySettings())
        // Without archiving, a shutdown does not start a new WAL segment.
        server.settings["archive_mode"] = "off"
        // A name that is not valid UTF-8 cannot be passed on the command line.
        for database in result.databases where !database.contains("\u{FFFD}") {
            do throws(BackupError) {
                try await server.execute(["SELECT count(*) FROM pg_catalog.pg_class"], in: database)
            } catch { throw error.attributed(toBackup: result.backupLabel) }
        }
        progress("opened the databases \(result.databases.joined(separator: ", "))")
        progress(result.summary)
        return result
    }

    private static func recovery(for configuration: AgentConfiguration, keepsCopy: Bool, time: any TimeSource) async
        -> Recovery
    {
        let postgres = configuration.postgres
        let live = await offPool { FileReading.resolvingLinksInExistingPart(of: postgres.dataDirectory) }
        // The cleanup does not use the repository, so it also works if backups are no longer set up.
        var recovery = Recovery(
            repository: PgBackRest(member: configuration.backup) ?? PgBackRest(stanza: "", configurationFile: nil),
            binaries: PostgresBinaries(binDirectory: postgres.binDirectory, programNames: postgres.binaryNames),
            directory: live.appendingSuffix(keepsCopy ? RestoredCopy.suffix : ".verify"), liveDataDirectory: live,
            time: time)
        // In a test, a fallback would hide a damaged backup.
        recovery.usesFallbacks = keepsCopy
        for name in Recovery.libraryParameters { recovery.librarySettings[name] = postgres.parameters[name]?.string }
        return recovery
    }
}
