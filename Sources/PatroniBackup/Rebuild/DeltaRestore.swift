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
    enum Failure: Error {
        /// A base backup would fail too, so the existing files are kept.
        case sourceUnavailable(String)
        /// Another attempt would have the same result.
        case unsuitable(String)
        case interrupted(String)

        /// Runs a step that uses the repository.
        static func retrying<Value>(_ body: () async throws(BackupError) -> Value) async throws(Failure) -> Value {
            do throws(BackupError) { return try await body() } catch { throw .interrupted(error.finding.text) }
        }
    }

    /// Everything that is determined before a file is changed.
    private struct Preparation {
        var repository: RebuildRepository
        var backup: StanzaInfo.Backup
        var replay: ReplayTarget
        var files: SourceFiles
        var target: DeltaRestoreTarget
    }

    let server: LocalServer
    let member: MemberBackupSettings
    let settings: BackupSettings
    /// The server that would provide a base backup.
    let address: ServerAddress
    let choice: BackupChoice
    let progress: RebuildTracker
    let time: any TimeSource
    let log: Logger

    /// The number of consecutive attempts that can fail without getting further.
    private static let maximumAttempts = 3
    private static let retryDelay = Duration.seconds(5)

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
                    announce("taking a base backup instead of restoring a backup: \(reason)")
                    return false
                case .interrupted(let reason):
                    let percentage = progress.progress?.percentage ?? 0
                    (attempts, furthest) = percentage > furthest ? (1, percentage) : (attempts + 1, furthest)
                    guard attempts < Self.maximumAttempts else {
                        announce("could not restore a backup, taking a base backup instead: \(reason)", level: .warning)
                        return false
                    }
                    log.warning("could not restore a backup, will retry: \(reason)")
                    await time.sleep(until: time.now + Self.retryDelay)
                }
            }
        }
    }

    /// Returns why no restore can begin now, or nil.
    func findObstacle() async -> String? {
        do throws(Failure) { _ = try await prepare() } catch {
            switch error {
            case .sourceUnavailable(let reason), .unsuitable(let reason), .interrupted(let reason): return reason
            }
        }
        return nil
    }

    private func announce(_ method: String, level: Logger.Level = .info) {
        log.log(level: level, "\(method)")
        progress.method = Redaction.redactText(method)
    }

    private func prepare() async throws(Failure) -> Preparation {
        // Until its promotion is complete, a leader reports the timeline of its predecessor.
        guard choice.plan.leader?.role == .primary, let endpoint = choice.plan.leader?.endpoint else {
            throw .unsuitable("the leader is not running as the primary yet")
        }
        let leader: UpstreamServer
        do throws(SQLError) {
            leader = try await UpstreamServer(
                server.settings.replicationConnection(to: ServerAddress(endpoint)), time: time)
        } catch {
            let reason = "could not query \(ServerAddress(endpoint)): \(error)"
            throw endpoint == choice.plan.source?.endpoint ? .sourceUnavailable(reason) : .unsuitable(reason)
        }
        let repository = try await Failure.retrying { () throws(BackupError) in
            try await RebuildRepository(settings, of: server, member, source: leader)
        }
        let backup = try await choice.backup(in: repository, leader: leader)
        let locations = try await Failure.retrying { () throws(BackupError) in
            try await repository.pgBackRest.tablespaces(inBackup: backup.label)
        }
        let files: SourceFiles
        do throws(SQLError) { files = try await SourceFiles(of: address, for: server, time: time) } catch {
            throw .unsuitable("could not read the configuration files of \(address): \(error)")
        }
        // The replay of CREATE TABLESPACE would require the primary's path on this node.
        guard files.tablespaces.isSubset(of: locations.keys) else {
            throw .unsuitable("a tablespace has been created since backup \(backup.label)")
        }
        return Preparation(
            repository: repository, backup: backup,
            replay: ReplayTarget(from: repository.start(of: backup), to: leader.position, on: leader.timeline),
            files: files,
            target: try await accessFiles { () throws(JobFailure) in
                try DeltaRestoreTarget(of: server, locations: locations)
            })
    }

    private func attempt() async throws(Failure) {
        let prepared = try await prepare()
        let (backup, target) = (prepared.backup, prepared.target)
        try await accessFiles { () throws(JobFailure) in try target.prepare() }
        announce("restoring backup \(backup.label), keeping the files that match it: \(choice.justification)")
        progress.begin(.restore)
        try await Failure.retrying { () throws(BackupError) in
            try await restore(backup, from: prepared.repository, into: target)
        }
        // A restore can take hours. If the source is unreachable now, the files that were read before still apply.
        let files = (try? await SourceFiles(of: address, for: server, time: time)) ?? prepared.files
        try await accessFiles { () throws(JobFailure) in try target.complete(with: files, replayingTo: prepared.replay)
        }
        log.info("replica has been created from backup \(backup.label)")
        progress.begin(.fetchWAL)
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
        // Like a base backup, the data directory gets its timeline history and the WAL that makes it consistent.
        try await repository.fetchHistory(of: backup.startSegment.timeline)
        let (first, last) = (
            repository.lineage.number(of: backup.startSegment), repository.lineage.number(of: backup.stopSegment)
        )
        for start in stride(from: first, through: last, by: Int(RebuildRepository.parallelFetches)) {
            try await repository.fetch(Array(start...min(last, start + RebuildRepository.parallelFetches - 1)))
        }
    }

    private func accessFiles<Value: Sendable>(_ body: @escaping @Sendable () throws(JobFailure) -> Value)
        async throws(Failure) -> Value
    {
        if let reason = JobToken.current.reasonToAbort(at: time.now) { throw .sourceUnavailable(reason) }
        do throws(JobFailure) { return try await offPool(body) } catch { throw .unsuitable(error.explanation) }
    }
}
