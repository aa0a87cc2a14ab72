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

    /// The number of `archive-get` processes that run at once.
    static let parallelFetches: UInt64 = 4

    init(_ settings: BackupSettings, of server: LocalServer, _ member: MemberBackupSettings, source: UpstreamServer)
        async throws(BackupError)
    {
        var stanza = try MemberStanza(settings, scope: server.scope, postgres: server.settings, member: member)
        // Asynchronous mode works only for PostgreSQL's own requests.
        pgBackRest = stanza.pgBackRest.archivingSynchronously
        stanza.pgBackRest.environment = PgBackRest.failFastEnvironment
        let ownership = StanzaOwnership(stanza: stanza, id: member.ownerID)
        try await ownership.writeConfigurationFile()
        let info = try await stanza.pgBackRest.info()
        database = try stanza.currentDatabase(in: info)
        guard database.systemIdentifier == source.systemIdentifier.text else {
            throw .foreignStanza(settings.stanza, database)
        }
        try await ownership.verify(database)
        let lineage = WALLineage(timeline: source.timeline, history: source.history, segmentSize: source.segmentSize)
        backups = info.backups(of: database).filter { lineage.contains($0.stopSegment) }
        (self.lineage, dataDirectory) = (lineage, server.settings.dataDirectory)
    }

    /// Copies the segments to `pg_wal`, in order. A local segment is replaced only if its WAL before `replayed` equals
    /// the archived WAL, so that a diverged replica keeps its own.
    func fetch(_ numbers: [UInt64], replayed: LSN = .zero, while isWanted: @escaping @Sendable () -> Bool = { true })
        async throws(BackupError)
    {
        let downloads = numbers.map { number in
            Task { await Result.of { () async throws(BackupError) in try await download(number) } }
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

    /// PostgreSQL and the agent remove files with this prefix as leftovers.
    private func temporaryFile(_ number: UInt64) -> FilePath {
        dataDirectory.appending("pg_wal/xlogtemp.\(lineage.segment(number))")
    }

    private func download(_ number: UInt64) async throws(BackupError) {
        let name = lineage.segment(number)
        do {
            try await pgBackRest.run(
                "archive-get", ["--pg1-path=\(dataDirectory)", name.description, temporaryFile(number).string])
        } catch  where error.exitStatus == 1 {
            throw BackupError("WAL segment \(name) is not in the backup repository", exitStatus: 1)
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
        do throws(FileError) {
            try DurableFile.sync(fetched)
            try DurableFile.move(fetched, to: segment)
            let status = fetched.parent.appending("archive_status/\(name).done")
            try AtomicFile.write(status, "", mode: GroupAccess.fileMode(in: dataDirectory))
        } catch { throw BackupError("\(error)") }
    }
}
