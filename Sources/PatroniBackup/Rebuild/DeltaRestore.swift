// Rebuilds a replica's data directory from a backup, keeping the files that match the backup.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

struct DeltaRestore: Sendable {
    private enum Failure: Error {
        /// A base backup would fail too, so the existing files are kept.
        case sourceUnavailable(String)
        /// Another attempt would have the same result.
        case unsuitable(String)
        /// The attempt has failed at this percentage.
        case interrupted(String, percentage: Int)
    }

    let server: LocalServer
    let member: MemberBackupSettings
    let settings: BackupSettings
    let address: ServerAddress
    /// The position after which this member has failed to fetch WAL from the repository.
    let unreadableWAL: LSN?
    let progress: RebuildTracker
    let time: any TimeSource
    let log: Logger

    /// The number of consecutive attempts that can fail without getting further.
    private static let maximumAttempts = 3
    private static let retryDelay = Duration.seconds(5)
    /// A backup is used if the WAL since its start is smaller than the database, or than this size.
    private static let acceptedWALBytes: UInt64 = 512 << 20

    /// Returns false if a base backup has to be taken instead. The data directory must be empty or incomplete.
    func run() async throws(JobFailure) -> Bool {
        defer { progress.end(.restore) }
        var (attempts, furthest) = (0, 0)
        while true {
            do throws(Failure) {
                try await attempt()
                return true
            } catch {
                if Task.isCancelled { throw JobFailure("replica creation was cancelled") }
                switch error {
                case .sourceUnavailable(let reason): throw JobFailure("could not create the replica: \(reason)")
                case .unsuitable(let reason):
                    log.info("taking a base backup instead of restoring a backup: \(reason)")
                    return false
                case .interrupted(let reason, let percentage):
                    (attempts, furthest) = percentage > furthest ? (1, percentage) : (attempts + 1, furthest)
                    guard attempts < Self.maximumAttempts else {
                        log.warning("could not restore a backup, taking a base backup instead: \(reason)")
                        return false
                    }
                    log.warning("could not restore a backup, will retry: \(reason)")
                    await time.sleep(until: time.now + Self.retryDelay)
                }
            }
        }
    }

    private func attempt() async throws(Failure) {
        let source: UpstreamServer
        do throws(SQLError) {
            source = try await UpstreamServer(server.settings.replicationConnection(to: address), time: time)
        } catch { throw .sourceUnavailable("could not query \(address): \(error)") }
        let repository = try await retryable { () throws(BackupError) in
            try await RebuildRepository(settings, of: server, member, source: source)
        }
        let backup = try await chooseBackup(in: repository, source)
        let locations = try await retryable { () throws(BackupError) in
            try await repository.pgBackRest.tablespaces(inBackup: backup.label)
        }
        var files: SourceFiles
        do throws(SQLError) { files = try await SourceFiles(of: address, for: server, time: time) } catch {
            throw .unsuitable("could not read the configuration files of \(address): \(error)")
        }
        // The replay of CREATE TABLESPACE would require the primary's path on this node.
        guard files.tablespaces.isSubset(of: locations.keys) else {
            throw .unsuitable("a tablespace has been created since backup \(backup.label)")
        }
        let target = try await changeFiles { () throws(JobFailure) in
            let target = try DeltaRestoreTarget(of: server, locations: locations)
            try target.prepare()
            return target
        }
        log.info("restoring backup \(backup.label), keeping the files that match it")
        progress.begin(.restore)
        try await retryable { () throws(BackupError) in try await restore(backup, from: repository, into: target) }
        // A restore can take hours. If the source is unreachable now, the files that were read before still apply.
        files = (try? await SourceFiles(of: address, for: server, time: time)) ?? files
        try await changeFiles { [files] () throws(JobFailure) in try target.complete(with: files) }
        log.info("replica has been created from backup \(backup.label)")
        progress.begin(.fetchWAL)
    }

    /// Returns the newest backup after which the archive and the source have all WAL between them.
    private func chooseBackup(in repository: RebuildRepository, _ source: UpstreamServer) async throws(Failure)
        -> StanzaInfo.Backup
    {
        guard let backup = repository.backups.last(where: { !$0.hasPageErrors }) else {
            throw .unsuitable("the repository has no intact backup of the current timeline")
        }
        let lineage = repository.lineage
        let start = lineage.number(of: backup.startSegment) * lineage.segmentSize
        if let unreadableWAL, start <= unreadableWAL.rawValue {
            throw .unsuitable("the WAL after backup \(backup.label) could not be read from the repository")
        }
        let walBytes = LSN(start).lag(behind: source.position)
        guard walBytes.bytes <= max(backup.databaseSize.bytes, Int64(Self.acceptedWALBytes)) else {
            throw .unsuitable(
                "the WAL since backup \(backup.label) (\(walBytes.humanReadable)) is larger than the database")
        }
        let archive = try await retryable { () throws(BackupError) in
            try await repository.pgBackRest.archivedWAL(of: repository.database)
        }
        let last = lineage.lastConsecutiveSegment(from: backup.startSegment, in: archive).map(lineage.number)
        guard let last, last >= lineage.number(of: backup.stopSegment) else {
            throw .unsuitable("the WAL of backup \(backup.label) is not in the repository")
        }
        let next = lineage.segment(last + 1)
        if case .walRemoved = await source.streamingObstacle(atSegment: last + 1, on: next.timeline) {
            // The segment might have been archived and removed since the listing.
            guard (try? await repository.pgBackRest.hasArchived([next], in: repository.database)) == true else {
                throw .unsuitable("WAL segment \(next) is neither in the repository nor on \(address)")
            }
        }
        return backup
    }

    private func restore(
        _ backup: StanzaInfo.Backup, from repository: RebuildRepository, into target: DeltaRestoreTarget
    )
        async throws(BackupError)
    {
        let arguments =
            try await repository.pgBackRest.restoreArguments(
                backup.label, into: server.files.dataDirectory, tablespaces: target.tablespaces,
                walDirectory: target.walDirectory)
            + ["--delta", "--recovery-option=\(DeltaRestoreTarget.unfinishedSetting)=on"]
        try await repository.pgBackRest.run("restore", arguments, by: .distantFuture) { progress.record($0, of: 100) }
        // Like a base backup, the data directory gets the WAL that makes it consistent.
        let (first, last) = (
            repository.lineage.number(of: backup.startSegment), repository.lineage.number(of: backup.stopSegment)
        )
        for start in stride(from: first, through: last, by: Int(RebuildRepository.parallelFetches)) {
            try await repository.fetch(Array(start...min(last, start + RebuildRepository.parallelFetches - 1)))
        }
    }

    private func retryable<Value>(_ body: () async throws(BackupError) -> Value) async throws(Failure) -> Value {
        do throws(BackupError) { return try await body() } catch {
            throw .interrupted(error.finding.text, percentage: progress.progress?.percentage ?? 0)
        }
    }

    private func changeFiles<Value: Sendable>(_ body: @escaping @Sendable () throws(JobFailure) -> Value)
        async throws(Failure) -> Value
    {
        if let reason = JobToken.current.reasonToAbort(at: time.now) { throw .sourceUnavailable(reason) }
        do throws(JobFailure) { return try await offPool(body) } catch { throw .unsuitable(error.explanation) }
    }
}
