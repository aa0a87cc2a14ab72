// Checks that a recovery can reach its target on this host, before anything is restored.

import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

extension Recovery {
    /// Returns the database of the stanza whose backups precede the target. Each major upgrade adds a database.
    package static func database(
        for target: RestoreTarget, backup label: String? = nil, in info: StanzaInfo, stanza: String
    )
        throws(BackupError) -> StanzaInfo.Database
    {
        if let label {
            let backup = info.backups.first { $0.label == label }
            if let database = info.databases.first(where: { $0.id == backup?.databaseID }) { return database }
            throw BackupError(
                "stanza \"\(stanza)\" has no backup \(JSON.string(label).text())",
                hint: "Run \"patronictl backup list\".")
        }
        if case .time(let time) = target, let backup = info.backups.last(where: { $0.stopTime <= time.time }),
            let database = info.databases.first(where: { $0.id == backup.databaseID })
        {
            return database
        }
        guard let database = info.currentDatabase, !info.backups(of: database).isEmpty else {
            throw BackupError("the repository has no backup of the current database in stanza \"\(stanza)\"")
        }
        return database
    }

    /// Returns a plan that reaches `target` from the first repository that has one, or throws the reason why there is none.
    ///
    /// - Parameters:
    ///   - timeline: The timeline that the operator has specified, whose lost commits are recovered too. The default
    ///     for a time is the branch that the cluster was on at that time.
    ///   - liveTimelines: Bounds for the timeline that the cluster was on at the target time.
    ///   - backup: The label of the only backup to use.
    ///   - primary: A superuser connection to the cluster's primary, which then archives its latest WAL first.
    package func plan(
        to target: RestoreTarget, timeline: Timeline? = nil, liveTimelines: TimelineBounds = TimelineBounds(),
        backup: String? = nil, primary: ConnectionString?
    ) async throws(BackupError) -> RecoveryPlan {
        // Releases of pgBackRest before 2.39 create their lock directory, which is in the workspace, for every command.
        try await workspace.create()
        let result = await Result.of { () async throws(BackupError) -> RecoveryPlan in
            var errors: [BackupError] = []
            for source in try await repository.repositories() {
                do throws(BackupError) {
                    return try await plan(
                        to: target, timeline: timeline, liveTimelines: liveTimelines, backup: backup,
                        from: source, primary: primary)
                } catch { errors.append(error.attributed(to: source)) }
            }
            throw BackupError(errors.map(\.message).joined(separator: "; "), hint: errors.first?.hint).attributed(
                toBackup: errors.first?.failedBackup)
        }
        await removePlanningFiles()
        return try result.get()
    }

    private func plan(
        to target: RestoreTarget, timeline: Timeline?, liveTimelines: TimelineBounds, backup label: String?,
        from source: PgBackRest, primary: ConnectionString?
    ) async throws(BackupError) -> RecoveryPlan {
        let info = try await source.info()
        let database = try Self.database(for: target, backup: label, in: info, stanza: source.stanza)
        try await requireBinaries(for: database)
        var (flush, archiveProblem): (ArchiveFlush?, BackupError?) = (nil, nil)
        if let primary {
            do throws(SQLError) {
                flush = try await ArchiveFlush(on: primary, time: time)
            } catch {
                archiveProblem = BackupError(
                    "could not make the primary archive its latest WAL: \(error)",
                    hint: """
                        Allow the superuser to connect to the primary from this member, or run the verification on \
                        the leader with --member.
                        """)
            }
        }
        try await flush?.verify(in: source, info.currentDatabase ?? database)
        archiveProblem = archiveProblem ?? flush?.failure
        if case .time(let requested) = target, let flush, requested.time > flush.time {
            throw BackupError(
                "recovery target \(target) is in the future: the primary's time is \(flush.time.iso8601(separator: " "))"
            )
        }
        if case .transaction(let id, _) = target { try flush?.requireCurrentEpoch(ofTransaction: id) }
        if target == .latest, let archiveProblem { throw archiveProblem }
        var plan: RecoveryPlan
        do throws(BackupError) {
            let backups = info.backups(of: database).filter { $0.label == label ?? $0.label }
            var planner = try await planner(
                for: source, database, backups: backups, newestTimeline: flush?.segment.timeline)
            plan = try await planner.plan(to: target, timeline: timeline, liveTimelines: liveTimelines)
        } catch {
            var error = error
            if let only = info.backups.first(where: { $0.label == label }) {
                error = BackupError(
                    "with only backup \(only.label) of timeline \(only.stopSegment.timeline), \(error.message)",
                    hint: "Omit --backup, or specify that backup's timeline with --timeline.")
            }
            throw archiveProblem.map { BackupError("\(error.message); \($0.message)", hint: $0.hint) } ?? error
        }
        if let archiveProblem { plan.notices.append("WARNING: \(archiveProblem.message)") }
        if !usesFallbacks { plan.fallbacks = nil }
        (plan.repositoryKey, plan.acceptedInvalidDatabases) = (source.repositoryKey, flush?.invalidDatabases)
        do throws(BackupError) { plan.tablespaces = try await source.tablespaces(inBackup: plan.backupLabel) } catch {
            if plan.fallbacks?.isEmpty != false { throw error.attributed(toBackup: plan.backupLabel) }
            plan.notices.append("WARNING: an older backup will be used if this error persists: \(error.message)")
        }
        if let liveDataDirectory {
            if plan.timeline == flush?.segment.timeline {
                try await requireSameHistory(of: plan.timeline, in: source, database, as: liveDataDirectory)
            }
            try await requireNoNewTablespace(in: plan, nextTo: liveDataDirectory)
        } else {
            try await tablespaces.requireAvailable(plan.tablespaces.values.map { FilePath($0) })
        }
        try await offPool { [plan] () throws(BackupError) in
            try DiskReserve(for: [directory] + tablespaces.destinations(for: plan).values)
                .requireRoom(for: plan.size, hint: "Free up disk space, or use another node.")
        }
        return plan
    }

    /// pgBackRest lets a copy of the cluster replace a history file. The recovery would then follow the copy's WAL.
    private func requireSameHistory(
        of timeline: Timeline, in source: PgBackRest, _ database: StanzaInfo.Database, as live: FilePath
    ) async throws(BackupError) {
        // The archive has no history of a timeline that began before archiving was enabled.
        guard let own = await offPool({ HistoryFile.read(timeline, in: live.appending("pg_wal")) })?.history.rows.last,
            let archived = (try? await source.history(of: timeline, in: database))?.rows.last,
            (own.timeline, own.switchpoint) != (archived.timeline, archived.switchpoint)
        else { return }
        throw BackupError(
            """
            timeline \(timeline) begins at \(archived.switchpoint) in the archive, but at \(own.switchpoint) in this \
            cluster: another cluster has archived into stanza "\(source.stanza)"
            """, hint: "Stop that cluster, and run \"patronictl backup setup\" with a new stanza name.")
    }

    /// The WAL is searched only if the live data has a tablespace that the backup lacks, because that can take long.
    private func requireNoNewTablespace(in plan: RecoveryPlan, nextTo live: FilePath) async throws(BackupError) {
        let identifiers = await offPool { (try? FileReading.entryNames(in: live.appending("pg_tblspc"))) ?? [] }
        guard identifiers.contains(where: { plan.tablespaces[$0] == nil }),
            try await !tablespacesCreated(by: plan).isEmpty
        else { return }
        throw .tablespaceCreated(in: plan)
    }

    func tablespacesCreated(by plan: RecoveryPlan) async throws(BackupError) -> [FilePath] {
        let source = repository.reading(plan.repositoryKey)
        let info = try await source.info()
        let database = try Self.database(for: plan.target, backup: plan.backupLabel, in: info, stanza: source.stanza)
        var planner = try await planner(for: source, database, backups: info.backups(of: database), newestTimeline: nil)
        return try await planner.tablespacesCreated(by: plan)
    }

    private func planner(
        for source: PgBackRest, _ database: StanzaInfo.Database, backups: [StanzaInfo.Backup], newestTimeline: Timeline?
    ) async throws(BackupError) -> RecoveryPlanner {
        let live = try await readableLiveDataDirectory(of: database)
        return try await RecoveryPlanner(
            source, database, backups: backups, newestTimeline: newestTimeline,
            scanner: try await ArchiveScanner(source, database, dataDirectory: live, in: workspace))
    }

    /// The separate task also removes the files after a cancellation.
    private func removePlanningFiles() async {
        _ = await Task {
            guard await offPool({ workspace.dataMarker.exists }) else { return try await workspace.removeIfOwned() }
            try await workspace.remove(ArchiveScanner.directory(in: workspace))
        }.result
    }

    /// Throws if the live data is another database than the one in the repository.
    private func readableLiveDataDirectory(of database: StanzaInfo.Database) async throws(BackupError) -> FilePath? {
        guard let liveDataDirectory else { return nil }
        let reader = ControlDataReader(dataDirectory: liveDataDirectory, binaries: workspace.binaries, time: time)
        guard let identifier = try? await reader.read(by: time.now + .seconds(10)).systemIdentifier else { return nil }
        if identifier.text == database.systemIdentifier { return liveDataDirectory }
        throw BackupError(
            """
            the backups in stanza "\(repository.stanza)" belong to another database: their system identifier is \
            \(database.systemIdentifier), and this cluster's is \(identifier)
            """, hint: "To create a new cluster from these backups, run \"patroni init --restore-from\".")
    }

    private func requireBinaries(for database: StanzaInfo.Database) async throws(BackupError) {
        let result = try? await workspace.binaries.run(
            .postgres, ["--version"], english: true, by: time.now + .seconds(30))
        let word = result?.output.split(separator: " ").first { $0.first?.isNumber == true }
        let version = word?.split { !$0.isNumber }.compactMap { Int($0) } ?? []
        guard let major = version.first else {
            throw BackupError("could not run \"\(workspace.binaries.path(.postgres))\"")
        }
        guard major == database.majorVersion else {
            throw BackupError(
                "cannot recover a backup of PostgreSQL \(database.majorVersion) with the binaries of PostgreSQL \(major)",
                hint: """
                    Choose a target after the first backup that followed the major upgrade, or run "patroni init \
                    --restore-from" on a node with PostgreSQL \(database.majorVersion).
                    """)
        }
        // These releases delete the contents of a tablespace's location when they replay CREATE TABLESPACE.
        if version.lexicographicallyPrecedes([13, 5]) {
            throw BackupError("cannot recover safely with PostgreSQL \(word ?? "")", hint: "Install 13.5 or later.")
        }
    }
}
