// The backup repository as a source of files and WAL for one replica.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// A stanza that belongs to this cluster, and that holds the database of the replica's upstream server.
struct RebuildRepository: Sendable {
    let pgBackRest: PgBackRest
    let database: StanzaInfo.Database
    /// The backups from which the upstream server's timeline can be reached, oldest first.
    let backups: [StanzaInfo.Backup]
    let lineage: WALLineage

    private let dataDirectory: FilePath
    private let stanza: MemberStanza

    /// The number of `archive-get` processes that run at once.
    static let parallelFetches: UInt64 = 4

    init(_ settings: BackupSettings, of server: LocalServer, _ member: MemberBackupSettings, source: UpstreamServer)
        async throws(BackupError)
    {
        var stanza = try MemberStanza(settings, scope: server.scope, postgres: server.settings, member: member)
        // A restore clears the spool directory, and only the user postgres can access the default one.
        stanza.pgBackRest.environment["PGBACKREST_SPOOL_PATH"] = stanza.workDirectory.appending("rebuild-spool").string
        // Asynchronous mode works only for PostgreSQL's own requests.
        pgBackRest = stanza.pgBackRest.archivingSynchronously
        stanza.pgBackRest.environment = PgBackRest.failFastEnvironment
        try await stanza.writeConfigurationFile()
        let info = try await stanza.pgBackRest.info()
        database = try stanza.currentDatabase(in: info)
        guard database.systemIdentifier == source.systemIdentifier.text else {
            throw .foreignStanza(settings.stanza, database)
        }
        try await StanzaOwnership(stanza: stanza, id: member.ownerID).verify(database)
        let lineage = WALLineage(timeline: source.timeline, history: source.history, segmentSize: source.segmentSize)
        backups = info.backups(of: database).filter { lineage.contains($0.stopSegment) }
        (self.lineage, dataDirectory, self.stanza) = (lineage, server.settings.dataDirectory, stanza)
    }

    func start(of backup: StanzaInfo.Backup) -> LSN {
        LSN(lineage.number(of: backup.startSegment) * lineage.segmentSize)
    }

    /// Returns nil if the record is not kept or cannot be read.
    func readRestoreTests() async -> RestoreTestRecord? { try? await stanza.restoreTestRecord(in: database) }

    /// Copies the segments to `pg_wal`, in order. A local segment is replaced only if its WAL before `replayed` equals
    /// the archived WAL, so that a diverged replica keeps its own.
    func fetch(_ numbers: [UInt64], replayed: LSN = .zero, while isWanted: @escaping @Sendable () -> Bool = { true })
        async throws(BackupError)
    {
        let downloads = numbers.map { number in
            Task {
                await Result.of { () async throws(BackupError) in
                    try await download(lineage.segment(number).description, to: temporaryFile(number))
                }
            }
        }
        var failure: BackupError?
        for (number, download) in zip(numbers, downloads) {
            let result = await withTaskCancellationHandler {
                await download.value
            } onCancel: {
                download.cancel()
            }
            do throws(BackupError) {
                if failure == nil {
                    try result.get()
                    try await offPool { () throws(BackupError) in if isWanted() { try install(number, replayed) } }
                }
            } catch { failure = error }
            await offPool { try? FileTree.remove(temporaryFile(number)) }
        }
        if let failure { throw failure }
    }

    /// Copies a timeline's history file to `pg_wal` of an incomplete data directory. A promotion without it would
    /// write a history that lacks the earlier timelines.
    func fetchHistory(of timeline: Timeline) async throws(BackupError) {
        guard timeline > Timeline(1) else { return }
        let file = HistoryFile.path(of: timeline, in: dataDirectory.appending("pg_wal"))
        let fetched = file.parent.appending("xlogtemp.\(file.fileName)")
        try await download(file.fileName, to: fetched)
        try await offPool { () throws(BackupError) in try installArchivedFile(fetched, at: file) }
    }

    /// PostgreSQL and the agent remove files with this prefix as leftovers.
    private func temporaryFile(_ number: UInt64) -> FilePath {
        dataDirectory.appending("pg_wal/xlogtemp.\(lineage.segment(number))")
    }

    private func download(_ name: String, to file: FilePath) async throws(BackupError) {
        do {
            try await pgBackRest.run(
                "archive-get", ["--pg1-path=\(dataDirectory)", name, file.string])
        } catch  where error.exitStatus == 1 {
            throw BackupError("WAL file \(name) is not in the backup repository", exitStatus: 1)
        }
    }

    private func install(_ number: UInt64, _ replayed: LSN) throws(BackupError) {
        let (name, fetched) = (lineage.segment(number), temporaryFile(number))
        let segment = fetched.parent.appending(name.description)
        let (index, offset) = replayed.rawValue.quotientAndRemainder(dividingBy: lineage.segmentSize)
        if index == number, let own = try? FileReading.readRange(of: segment, from: 0, count: Int(offset)),
            own != (try? FileReading.readRange(of: fetched, from: 0, count: Int(offset)))
        {
            throw BackupError("WAL segment \(name) in the backup repository differs from the local one", exitStatus: 1)
        }
        // A WAL sender can be ahead of the replay by the received part of a record.
        if number <= index + 1 { try Self.overwriteIfPresent(segment, with: fetched) }
        try installArchivedFile(fetched, at: segment)
    }

    /// A cascading WAL sender keeps the partly received segment open. After a rename alone, it would send the stale
    /// remainder of that file. This call blocks.
    private static func overwriteIfPresent(_ segment: FilePath, with fetched: FilePath) throws(BackupError) {
        guard FileReading.exists(segment) else { return }
        do {
            let source = try FileDescriptor.open(fetched, .readOnly, options: .closeOnExec)
            defer { try? source.close() }
            let target = try FileDescriptor.open(segment, .writeOnly, options: .closeOnExec)
            defer { try? target.close() }
            var buffer = [UInt8](repeating: 0, count: 1 << 20)
            while case let count = try buffer.withUnsafeMutableBytes({ try source.read(into: $0) }), count > 0 {
                try target.writeAll(buffer[..<count])
            }
        } catch { throw BackupError("could not overwrite \"\(segment)\": \(error)") }
    }

    private func installArchivedFile(_ fetched: FilePath, at file: FilePath) throws(BackupError) {
        do throws(FileError) {
            try DurableFile.sync(fetched)
            try DurableFile.move(fetched, to: file)
            let status = fetched.parent.appending("archive_status/\(file.fileName).done")
            try AtomicFile.write(status, "", mode: GroupAccess.fileMode(in: dataDirectory))
        } catch { throw BackupError("\(error)") }
    }
}
