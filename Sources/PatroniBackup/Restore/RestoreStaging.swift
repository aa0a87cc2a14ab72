// Checks and produces the data that the leader stages in a restore.

import PatroniClusterModel
import PatroniConfiguration
import PatroniMajorUpgrade
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct RestoreStaging: Sendable {
    let plan: ClusterRestore
    let layout: UpgradeLayout
    /// Nil if backups are not set up, which prevents only a restore from a backup.
    let repository: PgBackRest?
    let binaries: PostgresBinaries
    /// A superuser connection to this member's primary.
    let primary: ConnectionString
    let time: any TimeSource

    private func recovery(in directory: FilePath) -> Recovery {
        Recovery(
            repository: repository ?? PgBackRest(stanza: "", configurationFile: nil), binaries: binaries,
            directory: directory, liveDataDirectory: layout.dataDirectory, time: time)
    }

    private func planRecovery(to target: RestoreTarget) async throws(BackupError) -> RecoveryPlan {
        try await requireArchiving()
        return try await recovery(in: layout.newClusterStagingDirectory)
            .plan(
                to: target, timeline: plan.request.timeline, liveTimelines: plan.timelinesAtTarget,
                backup: plan.request.backup, primary: primary)
    }

    private func isRepositoryReadable() async -> Bool {
        guard var repository else { return false }
        repository.environment = PgBackRest.failFastEnvironment
        return (try? await repository.info())?.currentDatabase != nil
    }

    /// Returns the steps that ``stage(on:progress:)`` would take and the size of the data that it starts from, or throws the
    /// reason why it would fail.
    func describe() async throws(BackupError) -> (steps: [String], bytes: Int64?) {
        if let target = plan.request.target {
            let recovery = try await planRecovery(to: target)
            return (recovery.summary, recovery.size.bytes)
        }
        let (restore, previous) = try await undoSource()
        var steps = ["use \"\(previous.path)\", with all commits until \(restore.time.iso8601(separator: " "))"]
        if await !isRepositoryReadable() {
            steps.append(
                "WARNING: the repository is unavailable, so the latest commits will be only in the data that the undo keeps"
            )
        }
        return (steps, await offPool { try? StagingSpace.databaseBytes(in: previous.path) })
    }

    /// Returns the size of the staged databases. The replay can have made them too large for every replica.
    func measure(_ data: StagedData) async throws(BackupError) -> Int64? {
        let directory = layout.dataDirectory.parent.appending(data.directory)
        let bytes = await offPool { try? StagingSpace.databaseBytes(in: directory) }
        guard let bytes, let maximum = plan.maximumBytes, bytes > maximum else { return bytes }
        throw BackupError(
            """
            no replica has the disk space for the restored data (\(ByteCount(bytes).humanReadable)) next to its current \
            data: there is room for \(ByteCount(maximum).humanReadable)
            """, hint: "Free up disk space on one replica, and repeat the restore.")
    }

    /// Returns a notice if the live data, or the data that an undo would use, has unlogged relations.
    func unloggedTablesNotice() async -> String? {
        let previous = try? await undoSource().1.path
        let source = plan.request.target == nil ? previous : nil
        let found = await offPool {
            [source, layout.dataDirectory].compactMap(\.self).filter(FileReading.exists).first(
                where: DatabaseDirectories.mightHaveUnloggedRelations)
        }
        guard let found else { return nil }
        return found == source
            ? """
            the undo empties the unlogged tables in "\(found)", as a failover does. HINT: To keep their rows, copy that \
            directory first.
            """
            : "unlogged tables are empty after a restore, and also after its undo. HINT: To keep their rows, dump them first."
    }

    /// Returns the cleanly shut down data, which is on `timeline` or a later timeline, and a summary for operators.
    func stage(on timeline: Timeline, progress: @escaping @Sendable (String) -> Void) async throws(BackupError)
        -> (data: StagedData, summary: String)
    {
        let libraries = try await readLibrarySettings()
        guard let target = plan.request.target else {
            let (restore, previous) = try await undoSource()
            var recovery = recovery(in: previous.path)
            (recovery.librarySettings, recovery.usesRepository) = (libraries, await isRepositoryReadable())
            let new = try await recovery.rollForward(to: restore, minimum: timeline)
            let summary = "Recovered to the end of timeline \(restore.previousTimeline)."
            return (
                StagedData(timeline: new, directory: previous.path.fileName),
                summary + (try await disableSubscriptions(in: previous.path))
            )
        }
        var recovery = recovery(in: layout.newClusterStagingDirectory)
        recovery.librarySettings = libraries
        let result = try await recovery.run(
            try await planRecovery(to: target), minimumTimeline: timeline, progress: progress)
        return (
            StagedData(timeline: result.timeline, directory: recovery.directory.fileName),
            result.summary + (try await disableSubscriptions(in: recovery.directory))
        )
    }

    /// An enabled subscription would silently skip the changes that its publisher has already delivered to the live
    /// data. Returns a sentence for the summary, or an empty string if there are no subscriptions.
    private func disableSubscriptions(in directory: FilePath) async throws(BackupError) -> String {
        let recovery = recovery(in: directory)
        let names = try await recovery.server().query(
            "UPDATE pg_catalog.pg_subscription SET subenabled = false RETURNING pg_catalog.quote_ident(subname)",
            in: primary["dbname"] ?? "postgres")
        if names.isEmpty { return "" }
        return
            " These subscriptions are disabled, because they might have missed changes: \(names.joined(separator: ", ")). Resynchronize them."
    }

    private func undoSource() async throws(BackupError) -> (ClusterRestore.Switch, PreviousData) {
        guard let restore = plan.switches.last(where: { $0.previousTimeline == plan.request.timeline }) else {
            throw BackupError("cannot undo to the requested timeline: no restore has replaced its data")
        }
        let hint = """
            Run "patronictl restore --list-previous" and switch over to another member that has it, or restore from \
            the repository with "--to latest --timeline \(restore.previousTimeline)".
            """
        guard let previous = await offPool({ PreviousData.find(restore.previousTimeline, in: layout) }) else {
            throw BackupError(
                "the leader has no previous data from timeline \(restore.previousTimeline)",
                hint: hint)
        }
        if let obstacle = await offPool({ previous.usageObstacle(serverName: binaries.serverBinaryName) }) {
            throw BackupError(obstacle)
        }
        do throws(FileError) {
            try await offPool { () throws(FileError) in try StagedData.requireTablespaceFiles(of: previous.path) }
        } catch { throw BackupError("the previous data in \"\(previous.path)\" is incomplete: \(error)", hint: hint) }
        if let file = await offPool({ previous.fileChangedSinceItWasKept }) {
            throw BackupError(
                "the previous data in \"\(previous.path)\" is damaged: \"\(file)\" has changed since the restore",
                hint: hint)
        }
        return (restore, previous)
    }

    private func readLibrarySettings() async throws(BackupError) -> [String: String] {
        var settings: [String: String] = [:]
        for name in Recovery.libraryParameters { settings[name] = try await setting(name) }
        return settings
    }

    private func setting(_ name: String) async throws(BackupError) -> String? {
        do throws(SQLError) {
            return try await SQLConnection.queryOnce(primary, "SHOW \(name)", by: time.now + .seconds(30), time: time)
                .first?[0]
        } catch { throw BackupError("could not query the primary: \(error)") }
    }

    /// The switch requires that the primary's last WAL is archived. Checking this early avoids needless downtime.
    private func requireArchiving() async throws(BackupError) {
        guard let repository else {
            throw BackupError("backups are not set up for this cluster", hint: "See backups.md.")
        }
        guard try await setting("archive_mode") != "off" else {
            throw BackupError(
                "archive_mode is off on the primary", hint: "Enable WAL archiving, and restart PostgreSQL.")
        }
        let flush: ArchiveFlush?
        do throws(SQLError) { flush = try await ArchiveFlush(on: primary, time: time) } catch {
            throw BackupError("could not query the primary: \(error)")
        }
        guard var flush else { throw BackupError("this member is not running as the primary") }
        // The planning reports a repository that is unreadable, and continues with the next one.
        if let database = try? await repository.info().currentDatabase {
            try await flush.verify(in: repository, database)
        }
        if let failure = flush.failure { throw failure }
    }
}
