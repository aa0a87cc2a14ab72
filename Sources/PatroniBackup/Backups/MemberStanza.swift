// A member's access to the cluster's stanza: creating and upgrading it, taking backups and listing them.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct MemberStanza: Sendable {
    let settings: BackupSettings
    let scope: String
    let postgres: PostgresSettings
    let workDirectory: FilePath
    /// Nil if the operator maintains the pgBackRest configuration.
    let configuration: PgBackRestConfiguration?
    /// Whether the agent supplies the credentials for PostgreSQL and the retention.
    let isManaged: Bool
    var pgBackRest: PgBackRest

    init(_ settings: BackupSettings, of member: AgentConfiguration, workDirectory: FilePath? = nil) throws(BackupError)
    {
        var backup = member.backup
        backup.workDirectory = workDirectory ?? backup.workDirectory
        try self.init(settings, scope: member.scope, postgres: member.postgres, member: backup)
    }

    init(_ settings: BackupSettings, scope: String, postgres: PostgresSettings, member: MemberBackupSettings)
        throws(BackupError)
    {
        configuration = try settings.repository.map { repository throws(BackupError) in
            try PgBackRestConfiguration(
                repository: repository, stanza: settings.stanza, credentials: member.credentials,
                dataDirectory: postgres.dataDirectory, workDirectory: member.workDirectory)
        }
        isManaged = configuration != nil || member.managesStanza
        pgBackRest = PgBackRest(stanza: settings.stanza, configurationFile: configuration?.file)
        (self.settings, self.scope, self.postgres, workDirectory) = (settings, scope, postgres, member.workDirectory)
    }

    var walDirectory: FilePath { postgres.dataDirectory.appending("pg_wal") }

    /// Nil unless the stanza is managed.
    var ownerCheck: OwnerCheck? { isManaged ? OwnerCheck(for: pgBackRest, in: workDirectory) : nil }
    /// Use it for every command that writes to the stanza, except to create, upgrade or claim it.
    var writer: PgBackRest { ownerCheck?.checkedPgBackRest ?? pgBackRest }

    /// Whether the agent's files in the work directory are in place. The getter blocks.
    var hasFiles: Bool { configuration?.isWritten != false && ownerCheck.map { FileReading.exists($0.file) } != false }

    func writeConfigurationFile() async throws(BackupError) {
        try await offPool { () throws(BackupError) in try configuration?.write() }
    }

    func currentDatabase(in info: StanzaInfo) throws(BackupError) -> StanzaInfo.Database {
        if let database = info.currentDatabase { return database }
        throw BackupError(
            "stanza \"\(settings.stanza)\" does not exist in the repository",
            hint: "Check that the repository is mounted. To create the stanza, run \"patronictl backup setup\".")
    }

    /// Creates a missing stanza in the operator's repository, and returns whether it was missing. The agent's own
    /// repository is excluded, because only `backup setup` verifies that it is mounted and shared.
    func createIfMissing() async throws(BackupError) -> Bool {
        guard isManaged, configuration == nil, try await pgBackRest.info().currentDatabase == nil else { return false }
        try await runConnected("stanza-create")
        return true
    }

    /// Returns whether the stanza must be upgraded. Throws if it holds the backups of an unrelated database.
    func needsUpgrade(_ database: StanzaInfo.Database, for primary: PrimaryState) async throws(BackupError) -> Bool {
        if database.systemIdentifier == primary.systemIdentifier, database.majorVersion == primary.majorVersion {
            return false
        }
        if primary.isUpgrade(of: database, archive: try await pgBackRest.archivedWAL(of: database)) { return true }
        throw .foreignStanza(settings.stanza, database)
    }

    /// Runs a command that connects to PostgreSQL. For a managed stanza, it uses the agent's credentials.
    func runConnected(
        _ command: String, _ arguments: [String] = [], using program: PgBackRest? = nil,
        by deadline: Moment = SystemClock().now + PgBackRest.queryTimeout,
        onProgress: (@Sendable (Int) -> Void)? = nil
    ) async throws(BackupError) {
        var (pgBackRest, arguments) = (program ?? pgBackRest, arguments)
        // A backup is labelled with the local time, and fails if its label is older than one from another node.
        if isManaged { pgBackRest.environment["TZ"] = "UTC" }
        for (name, value) in isManaged ? postgres.agentConnection.parameters : [:] {
            if let option = Self.connectionOptions[name] { arguments.append("--\(option)=\(value)") }
            if let variable = Self.connectionVariables[name] { pgBackRest.environment[variable] = value }
        }
        try await pgBackRest.run(command, arguments, by: deadline, onProgress: onProgress)
    }

    private static let connectionOptions = ["port": "pg1-port", "user": "pg1-user", "dbname": "pg1-database"]
    private static let connectionVariables = [
        "host": "PGHOST", "password": "PGPASSWORD", "sslmode": "PGSSLMODE", "sslcert": "PGSSLCERT",
        "sslkey": "PGSSLKEY", "sslrootcert": "PGSSLROOTCERT", "sslcrl": "PGSSLCRL", "gssencmode": "PGGSSENCMODE",
        "channel_binding": "PGCHANNELBINDING", "krbsrvname": "PGKRBSRVNAME",
    ]

    /// Takes a backup. pgBackRest expires old backups only after the new one has succeeded. `lastFull` is the basis
    /// for the estimate of its size.
    func backUp(
        _ type: StanzaInfo.BackupType, after lastFull: StanzaInfo.Backup?, onProgress: @escaping @Sendable (Int) -> Void
    )
        async throws(BackupError)
    {
        guard case .directory(let path)? = settings.repository else { return try await runBackup(type, onProgress) }
        var size = ByteCount.zero
        if type == .full, let lastFull, lastFull.databaseSize > .zero {
            let rows = try? await postgres.query("SELECT sum(pg_database_size(oid))::int8 AS size FROM pg_database")
            let growth = rows?.first?.int("size").map { Double($0) / Double(lastFull.databaseSize.bytes) } ?? 1
            // New data might compress better, so only a database that has shrunk changes the estimate.
            size = ByteCount(Int64(Double(lastFull.storedSize.bytes) * min(growth, 1)))
        }
        let directory = RepositoryDirectory(path: path, stanza: settings.stanza) {
            guard (try? await PrimaryState(of: postgres)) != nil else { return false }
            return (try? await writer.info()) != nil
        }
        try await directory.guardBackup(needing: size) {
            () throws(BackupError) in try await runBackup(type, onProgress)
        }
    }

    private func runBackup(_ type: StanzaInfo.BackupType, _ onProgress: @escaping @Sendable (Int) -> Void)
        async throws(BackupError)
    {
        let retention = ["--repo1-retention-full-type=time", "--repo1-retention-full=\(settings.keepDays)"]
        try await runConnected(
            "backup", ["--type=\(type.rawValue)", "--no-backup-standby"] + (isManaged ? retention : []),
            using: writer, by: .distantFuture, onProgress: onProgress)
    }

    /// Lists the backups and the recoverable time ranges of all repositories.
    func catalog() async throws(BackupError) -> JSONObject {
        var (lists, errors): ([String: [JSON]], [BackupError]) = ([:], [])
        for repository in try await pgBackRest.repositories() {
            do throws(BackupError) {
                for (name, entries) in try await catalog(of: repository).json.pairs {
                    lists[name, default: []] += (entries.array ?? []).map { entry in
                        var fields = entry.object ?? [:]
                        fields["repository"] = repository.repositoryKey.map { .int(Int64($0)) }
                        return .object(fields)
                    }
                }
            } catch { errors.append(error.attributed(to: repository)) }
        }
        if lists.isEmpty, let first = errors.first { throw first }
        if !errors.isEmpty { lists["errors"] = errors.map { .string($0.message) } }
        return JSONObject(lists.sorted { $0.key < $1.key }.map { ($0.key, .array($0.value)) })
    }

    /// Lists the backups relative to the primary's timeline. On any other member, the newest archived timeline is used,
    /// so that the list is also available while the cluster is down.
    private func catalog(of pgBackRest: PgBackRest) async throws(BackupError) -> BackupCatalog {
        let info = try await pgBackRest.info()
        let database = try currentDatabase(in: info)
        let archive = try await pgBackRest.archivedWAL(of: database)
        let tests = try? await restoreTestRecord(in: database)
        let lineage = try await currentLineage(of: database, archive, in: pgBackRest)
        var catalog = BackupCatalog(info, archive: archive, lineage: lineage, tests: tests)
        var ends = try await pgBackRest.archiveTimes(near: catalog.ranges.map(\.lastSegment), in: database)
        let lastCommit = LastArchivedCommit(pgBackRest: pgBackRest, lineage: lineage, workDirectory: workDirectory)
        for segment in catalog.ranges.map(\.lastSegment) {
            if let time = await lastCommit.time(upTo: segment) {
                // A recovery ends at the first commit after its target.
                ends[segment] = WallTime(secondsSince1970: time.secondsSince1970)
            }
        }
        catalog.extendRanges(to: ends)
        return catalog
    }

    private func currentLineage(of database: StanzaInfo.Database, _ archive: ArchivedWAL, in pgBackRest: PgBackRest)
        async throws(BackupError) -> WALLineage
    {
        if let primary = try? await PrimaryState(of: postgres), primary.systemIdentifier == database.systemIdentifier {
            return primary.lineage
        }
        let timeline = archive.segments.highest?.timeline ?? Timeline(1)
        let history =
            archive.historyFiles.contains(timeline) ? try await pgBackRest.history(of: timeline, in: database) : nil
        let size = await offPool { try? WALDirectory(walDirectory, timelines: []).segmentSize }
        return WALLineage(
            timeline: timeline, history: history ?? TimelineHistory(rows: []), segmentSize: size ?? 16 << 20)
    }
}

extension BackupError {
    package static func foreignStanza(_ stanza: String, _ database: StanzaInfo.Database) -> BackupError {
        BackupError(
            """
            stanza "\(stanza)" holds the backups of another database (PostgreSQL \(database.majorVersion), system \
            identifier \(database.systemIdentifier))
            """,
            hint: "Use another repository path or stanza name.")
    }
}
