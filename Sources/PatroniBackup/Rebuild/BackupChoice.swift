// Chooses the backup from which a replica is rebuilt.

import PatroniClusterModel
import PatroniPorts
import PatroniPostgres
import PatroniSupport

/// A backup contains any damage that its source had, and the replay does not repair it. By default, a backup is therefore
/// used only if it was read from the leader's own files. Only one data directory writes a timeline, and pgBackRest compares
/// the contents of all files in the first backup of a new timeline.
struct BackupChoice: Sendable {
    private typealias Failure = DeltaRestore.Failure

    let plan: ClonePlan
    let isPaused: Bool
    /// A position up to which this member could not fetch or replay the WAL.
    let unreachableLSN: LSN?

    /// A backup is used if the WAL since its start is smaller than the database, or than this size.
    private static let acceptedWALBytes: Int64 = 512 << 20

    private var isRequested: Bool { plan.method == .repository }

    var justification: String { isRequested ? "the repository was requested" : "it was taken from the current primary" }

    /// Returns the newest intact backup, if the archive and the leader together have all WAL after it.
    func backup(in repository: RebuildRepository, leader: UpstreamServer) async throws(DeltaRestore.Failure)
        -> StanzaInfo.Backup
    {
        let tests = await repository.readRestoreTests()
        guard let backup = repository.backups.last(where: { !$0.hasPageErrors && tests?.hasFailed($0) != true }) else {
            throw .unsuitable("the repository has no intact backup of the current timeline")
        }
        if let restored = plan.restoredTimeline, backup.startSegment.timeline < restored {
            throw .unsuitable("backup \(backup.label) predates the latest restore")
        }
        if !isRequested { try await requireSuitabilityAsDefault(of: backup, in: repository, leader) }
        let archive = try await Failure.retrying { () throws(BackupError) in
            try await repository.pgBackRest.archivedWAL(of: repository.database)
        }
        let lineage = repository.lineage
        let last = lineage.lastConsecutiveSegment(from: backup.startSegment, in: archive).map(lineage.number)
        guard let last, last >= lineage.number(of: backup.stopSegment) else {
            throw .unsuitable("the WAL of backup \(backup.label) is not in the repository")
        }
        let next = lineage.segment(last + 1)
        if case .walRemoved = await leader.streamingObstacle(atSegment: last + 1, on: next.timeline) {
            // The segment might have been archived and removed since the listing.
            guard (try? await repository.pgBackRest.hasArchived([next], in: repository.database)) == true else {
                throw .unsuitable("WAL segment \(next) is neither in the repository nor on the leader")
            }
        }
        return backup
    }

    private func requireSuitabilityAsDefault(
        of backup: StanzaInfo.Backup, in repository: RebuildRepository, _ leader: UpstreamServer
    ) async throws(Failure) {
        let start = repository.start(of: backup)
        if let unreachableLSN, start <= unreachableLSN {
            throw .unsuitable("the WAL after backup \(backup.label) could not be fetched or replayed")
        }
        guard backup.startSegment.timeline == leader.timeline else {
            throw .unsuitable("backup \(backup.label) predates the promotion of the current primary")
        }
        // The replay can require a restart or a fallback.
        if isPaused { throw .unsuitable("the agent does not supervise the replay of a backup in maintenance mode") }
        let walBytes = start.lag(behind: leader.position)
        guard walBytes.bytes <= max(backup.databaseSize.bytes, Self.acceptedWALBytes) else {
            throw .unsuitable(
                "the WAL since backup \(backup.label) (\(walBytes.humanReadable)) is larger than the database")
        }
        for label in backup.requiredLabels {
            let isFromReplica = try await Failure.retrying { () throws(BackupError) in
                try await repository.pgBackRest.wasReadFromReplica(backup: label)
            }
            if isFromReplica { throw .unsuitable("backup \(label) was taken from a replica") }
        }
    }
}
