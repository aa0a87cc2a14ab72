// Restores a backup into a directory of its own, and recovers it to a target without affecting any other server.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The result is a cleanly shut down data directory on a new timeline, with the configuration files of the backup. The
/// files of the new timeline are queued for archiving.
package struct Recovery: Sendable {
    package let workspace: RecoveryWorkspace
    let repository: PgBackRest
    /// The data directory of the member on this host, or nil on a new node.
    let liveDataDirectory: FilePath?
    /// Values of ``libraryParameters`` that replace those in the restored configuration files.
    package var librarySettings: [String: String] = [:]
    /// If false, only the WAL in the directory is replayed.
    var usesRepository = true
    /// If false, a plan names no older backups to use if the preferred one is damaged.
    var usesFallbacks = true

    /// The parameters that select the libraries with which the WAL was written.
    static let libraryParameters = ["shared_preload_libraries", "dynamic_library_path"]

    var directory: FilePath { workspace.dataDirectory }
    var time: any TimeSource { workspace.time }
    var tablespaces: RecoveryTablespaces { .init(workspace: workspace, liveDataDirectory: liveDataDirectory) }

    package init(
        repository: PgBackRest, binaries: PostgresBinaries, directory: FilePath, liveDataDirectory: FilePath?,
        time: any TimeSource
    ) {
        let workspace = RecoveryWorkspace(dataDirectory: directory, binaries: binaries, time: time)
        var isolated = repository
        // The live server's lock files and asynchronous archiving queue must not be used.
        isolated.environment["PGBACKREST_LOCK_PATH"] = workspace.path.appending("lock").string
        isolated.environment["PGBACKREST_SPOOL_PATH"] = workspace.path.appending("spool").string
        isolated.environment["PGBACKREST_ARCHIVE_ASYNC"] = "n"
        (self.workspace, self.repository, self.liveDataDirectory) = (workspace, isolated, liveDataDirectory)
    }

    /// The `restore_command` for the restored directory.
    package var restoreCommand: String {
        guard usesRepository else { return "exit 1" }
        let environment = repository.environment.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
        let prefix = MemberBackupSettings.walCommand(["env"] + environment)
        let path = MemberBackupSettings.walCommand(["--pg1-path=\(directory)"])
        // Status 1 means that the file does not exist. Other errors are made fatal, because PostgreSQL would treat them
        // as the end of the archive and might reuse a timeline ID.
        return "\(prefix) \(repository.restoreCommand) \(path) || { [ $? = 1 ] && exit 1; exit 255; }"
    }

    /// Removes the remains of an earlier run, and then executes the plan. If this throws, call ``remove()``.
    /// `minimumTimeline` is the lowest ID for the new timeline.
    package func run(
        _ preferred: RecoveryPlan, minimumTimeline: Timeline? = nil, progress: @escaping @Sendable (String) -> Void
    ) async throws(BackupError) -> RecoveryResult {
        let plan = try await restoreFirstIntactBackup(of: preferred, progress)
        try await copyLiveHistory(of: plan.timeline)
        if let minimumTimeline { try await skipTimelines(after: plan.timeline, before: minimumTimeline) }
        let server = server(await effectiveLibrarySettings())
        let backupParameters = try await server.parameters(recordedIn: directory)
        progress("replaying the WAL")
        let reserve = await offPool { DiskReserve(for: [directory] + tablespaces.destinations(for: plan).values) }
        try await reserve.protect(from: "the recovery", time: time) { () throws(BackupError) in
            try await replay(plan, with: server, progress)
        }
        let prefix = "last completed transaction was at log time "
        let last = await server.logTail().last { $0.contains(prefix) }?.split(separator: prefix).last
        let (timeline, fork) = try await correctNewHistory()
        let invalid = try await server.query(RecoveryResult.invalidDatabasesQuery)
        if let accepted = preferred.acceptedInvalidDatabases,
            let name = invalid.first(where: { !accepted.contains($0) })
        {
            throw BackupError(
                RecoveryResult.invalidMessage(database: name),
                hint: "Choose a time before the statement began, or after it committed.")
        }
        return RecoveryResult(
            backupLabel: plan.backupLabel, timeline: timeline, forkLSN: fork,
            lastTransaction: preferred.lastTransaction ?? last.flatMap { WallTime(text: String($0)) },
            databases: try await server.query(
                "SELECT datname::text FROM pg_catalog.pg_database WHERE datallowconn AND datconnlimit > -2 ORDER BY 1"),
            invalidDatabases: invalid,
            sourceParameters: RecoveryServer.sourceParameters(
                atStopPoint: try await server.parameters(recordedIn: sourceControlDirectory), inBackup: backupParameters
            ))
    }

    /// Returns a server for statements on the result of ``run(_:minimumTimeline:progress:)``.
    package func server(_ settings: [String: String] = [:]) -> RecoveryServer {
        RecoveryServer(workspace: workspace, settings: settings)
    }

    /// Returns ``librarySettings``, completed from the configuration files in the restored directory.
    package func effectiveLibrarySettings() async -> [String: String] {
        await offPool {
            let lines = ["postgresql.base.conf", "postgresql.conf", "postgresql.auto.conf"].flatMap { name in
                ((try? FileReading.text(directory.appending(name))) ?? "").splitAtLineFeeds()
            }
            let restored = lines.compactMap(ConfigurationLine.init).filter { Self.libraryParameters.contains($0.name) }
            return Dictionary(restored.map { ($0.name, $0.value) }) { $1 }.merging(librarySettings) { $1 }
        }
    }

    /// Has a copy of the control file from the end of the replay, before the server records its own parameters.
    private var sourceControlDirectory: FilePath { workspace.path.appending("source") }

    /// Removes the timelines that the recovery has not reached from the new history, because pg_rewind and pgBackRest
    /// assume ascending switchpoints. Returns the new timeline and its start.
    private func correctNewHistory() async throws(BackupError) -> (timeline: Timeline, fork: LSN) {
        let wal = directory.appending("pg_wal")
        guard let newest = await offPool({ HistoryFile.newest(in: wal) }), let fork = newest.history.rows.last
        else { throw BackupError("could not read the history of the new timeline in \"\(directory)\"") }
        if case let reached = newest.history.withoutUnreachedTimelines, reached != newest.history {
            let file = HistoryFile.path(of: newest.timeline, in: wal)
            try await workspace.shell(#"cat > "$1"; sync -- "$1""#, [file.string], input: reached.historyFileText)
        }
        return (newest.timeline, fork.switchpoint)
    }

    /// Renames the restored directory, and removes the temporary files. `destination` must be empty or missing.
    package func moveResult(to destination: FilePath) async throws(BackupError) {
        try await workspace.shell(
            #"mv -T -- "$1" "$2"; sync -- "$3""#, [directory.string, destination.string, destination.parent.string])
        try await removeWorkspace()
    }

    /// Terminates the recovery's processes and removes its temporary files. The restored directory is kept.
    package func removeWorkspace() async throws(BackupError) {
        guard await offPool({ workspace.marker.exists }) else { return }
        try await workspace.terminateProcesses()
        try await workspace.removeIfOwned()
    }

    /// Terminates the recovery's processes, and removes the files that it has created.
    package func remove() async throws(BackupError) {
        guard await offPool({ workspace.dataMarker.exists }) else { return try await removeWorkspace() }
        try await removeOwnedDirectory()
    }

    /// Like ``remove()``, for a caller that has verified that the directory belongs to the agent.
    func removeOwnedDirectory() async throws(BackupError) {
        let (exists, isLive) = await offPool {
            (FileReading.exists(directory), liveDataDirectory.map { FileReading.areSameFile($0, directory) } ?? false)
        }
        if isLive { throw BackupError("cannot restore into \"\(directory)\": it is the live data directory") }
        try await workspace.terminateProcesses()
        if exists {
            try await tablespaces.setLinks(writable: true)
            try await tablespaces.remove()
            try await workspace.remove(directory)
        }
        try await workspace.removeIfOwned()
    }

    /// Supplies a history file that is missing from the archive because archiving was enabled later. Without it, the
    /// new timeline's history would lack the ancestors that pg_rewind compares.
    private func copyLiveHistory(of timeline: Timeline) async throws(BackupError) {
        guard let live = liveDataDirectory.map({ HistoryFile.path(of: timeline, in: $0.appending("pg_wal")) }) else {
            return
        }
        try await workspace.shell(
            #"if [ -e "$1" ]; then cp -- "$1" "$2"; fi"#, [live.string, directory.appending("pg_wal").string])
    }

    /// Puts a history file for every skipped timeline ID into `pg_wal`, where replicas will request it. A file that is
    /// in the archive is marked as archived, because a placeholder with the same name could never be archived.
    package func skipTimelines(after timeline: Timeline, before minimum: Timeline) async throws(BackupError) {
        let wal = directory.appending("pg_wal")
        for skipped in stride(from: timeline.rawValue + 1, to: minimum.rawValue, by: 1).map({ Timeline($0) }) {
            let file = HistoryFile.path(of: skipped, in: wal)
            if try await fetchFromArchive(file) {
                try await workspace.write("", to: wal.appending("archive_status/\(file.fileName).done"))
                continue
            }
            try await copyLiveHistory(of: skipped)
            do throws(FileError) {
                try await offPool { () throws(FileError) in
                    try SkippedTimelines.writePlaceholders(for: [skipped], parentTimeline: timeline, in: wal)
                }
            } catch { throw BackupError("\(error)") }
        }
    }

    /// Returns false if the archive does not have the file.
    private func fetchFromArchive(_ file: FilePath) async throws(BackupError) -> Bool {
        guard usesRepository else { return false }
        do {
            try await repository.run("archive-get", ["--pg1-path=\(directory)", file.fileName, file.string])
            return true
        } catch  where error.exitStatus == 1 { return false }
    }

    private func replay(
        _ plan: RecoveryPlan, with server: RecoveryServer, _ progress: (String) -> Void
    ) async throws(BackupError) {
        try await tablespaces.setLinks(writable: false)
        do throws(BackupError) { try await replayWithRetries(plan, with: server, progress) } catch {
            guard error.message.contains("Tablespace/CREATE") else {
                throw error.attributed(toBackup: plan.backupLabel)
            }
            try await allowTablespaceCreation(in: plan)
            try await replayWithRetries(plan, with: server, progress)
        }
        try await tablespaces.setLinks(writable: true)
        try await tablespaces.removeDropped()
    }

    private func replayWithRetries(
        _ plan: RecoveryPlan, with server: RecoveryServer, _ progress: (String) -> Void
    ) async throws(BackupError) {
        var nextReport = time.now + .seconds(10)
        let control = sourceControlDirectory.appending("global")
        try await workspace.shell(#"mkdir -p -- "$1""#, [control.string])
        func poll() async {
            guard time.now >= nextReport else { return }
            nextReport = time.now + .seconds(10)
            let names = await server.logTail().flatMap { $0.split(separator: "\"") }
            if let segment = names.compactMap({ WALSegmentName($0) }).last { progress("replaying segment \(segment)") }
        }
        var replaying = server
        replaying.settings.merge(plan.targetSettings) { $1 }
        // PostgreSQL requests a history file last, when it chooses the new timeline.
        let copy = MemberBackupSettings.walCommand(["cp", "global/pg_control", control.string])
        replaying.settings["restore_command"] = "case %f in *.history) \(copy);; esac; \(restoreCommand)"
        // PostgreSQL resumes at its last restartpoint. The delay starts again if the replay has reached another file.
        var (delay, lastFailure): (Duration, BackupError?) = (.zero, nil)
        while true {
            do throws(BackupError) { return try await replaying.recover(onPoll: poll) } catch {
                (delay, lastFailure) = (error == lastFailure ? delay * 2 : .seconds(5), error)
                guard error.message.contains("could not restore file"), delay <= .seconds(40) else { throw error }
                progress("could not read WAL from the repository, retrying in \(delay.components.seconds) s")
                await time.sleep(until: time.now + delay)
                if Task.isCancelled { throw BackupError.cancelled }
            }
        }
    }

    /// Lets a replay that has failed at CREATE TABLESPACE continue, or throws if that is not safe.
    private func allowTablespaceCreation(in plan: RecoveryPlan) async throws(BackupError) {
        guard liveDataDirectory == nil else {
            await tablespaces.removeEmptyDirectories(createdIn: (try? await tablespacesCreated(by: plan)) ?? [])
            throw .tablespaceCreated(in: plan)
        }
        // The replay can write to the new locations if nothing else uses them.
        try await tablespaces.claim(try await tablespacesCreated(by: plan).filter { !$0.isEmpty })
        try await tablespaces.setLinks(writable: true)
    }
}

extension BackupError {
    static func tablespaceCreated(in plan: RecoveryPlan) -> BackupError {
        BackupError(
            """
            cannot recover to \(plan.target) next to the live data: a tablespace was created after backup \
            \(plan.backupLabel)
            """,
            hint: """
                Choose a target before CREATE TABLESPACE or after the next backup. For this target, run "patroni init \
                --restore-from" on another node.
                """)
    }
}
