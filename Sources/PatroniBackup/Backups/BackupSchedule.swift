// Decides when a backup is due, and of which type. The repository's contents are the only state, so the schedule
// continues on any member after a failover.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

struct BackupSchedule: Sendable {
    var settings: BackupSettings
    /// The backups of the current database, oldest first.
    var backups: [StanzaInfo.Backup]
    var lineage: WALLineage
    /// The first timeline after the most recent point-in-time restore.
    var restoredTimeline: Timeline?
    /// Whether WAL is missing from the archive after the latest backup.
    var hasGap = false
    var restoreTests: RestoreTestRecord?

    /// The backups from which the current timeline can be reached.
    var usable: [StanzaInfo.Backup] { backups.filter { lineage.contains($0.stopSegment) } }

    /// Whether the current state of the database cannot be recovered until another backup is taken.
    var isUnprotected: Bool { usable.isEmpty || hasGap }

    /// The full backup on which pgBackRest would base a differential backup, or nil if that backup is unsuitable.
    private var base: StanzaInfo.Backup? {
        guard let full = backups.last(where: { $0.type == .full }), lineage.contains(full.stopSegment) else {
            return nil
        }
        // An undone restore returns to an earlier timeline, which makes the restored timeline irrelevant.
        if let restoredTimeline, restoredTimeline <= lineage.timeline, full.startSegment.timeline < restoredTimeline {
            return nil
        }
        return full
    }

    /// The number of the latest full backups that have failed a restore test in a row. A failed differential backup
    /// counts for its full backup, because the damage can be in either.
    private var failedFullBackupCount: Int {
        let failed = Set(backups.filter { restoreTests?.hasFailed($0) == true }.flatMap(\.requiredLabels))
        return usable.filter { $0.type == .full }.reversed().prefix { failed.contains($0.label) }.count
    }

    /// Whether a backup is needed regardless of the time of day. If the replacement of a failed backup fails its test too,
    /// the cause is probably elsewhere, and more backups would only fill the repository.
    var isBackupMissing: Bool { isUnprotected || base == nil || failedFullBackupCount == 1 }

    func isDue(at now: WallTime) -> Bool {
        guard let slot = latestSlot(at: now) else { return false }
        return isBackupMissing || usable.allSatisfy { $0.stopTime < slot }
    }

    func isOverdue(at now: WallTime) -> Bool {
        hasGap || usable.allSatisfy { now - $0.stopTime > Self.hours(settings.maximumAgeHours) }
    }

    /// Returns the type of the next backup. A request for a differential backup is honored only if it has a base.
    func type(requested: StanzaInfo.BackupType?, at now: WallTime) -> StanzaInfo.BackupType {
        guard let base, failedFullBackupCount == 0 else { return .full }
        // The tolerance keeps a full backup that started slightly late from postponing the next one by an interval.
        let tolerance = Self.hours(min(max(settings.intervalHours, 1), 24)) / 2
        return requested
            ?? (now - base.startTime >= Self.hours(settings.fullEveryDays * 24) - tolerance ? .full : .diff)
    }

    /// Returns nil if the schedule is disabled.
    func nextSlot(after now: WallTime) -> WallTime? {
        latestSlot(at: now).map { $0 + Self.hours(settings.intervalHours) }
    }

    private func latestSlot(at now: WallTime) -> WallTime? {
        guard settings.intervalHours > 0 else { return nil }
        let hour = now.secondsSince1970 / 3600
        return WallTime(secondsSince1970: (hour - (hour - Int64(settings.hour)) % Int64(settings.intervalHours)) * 3600)
    }

    private static func hours(_ count: Int) -> Duration { .seconds(count * 3600) }
}
