// The timeline of an upgraded cluster, which continues the old cluster's history.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// The timeline on which the upgraded cluster starts. By default, pg_upgrade would restart at timeline 1. A replica
/// would then find the old cluster's history files in the archive and try to follow them, and later promotions would
/// overwrite those files.
struct UpgradeTimeline: Sendable {
    let number: Timeline

    init(_ number: Timeline) { self.number = number }

    /// Chooses a timeline ID that is at least `reserved` (from the DCS) and above all IDs in `pg_wal`. IDs that are
    /// already in the WAL archive are skipped.
    init(
        atLeast reserved: Timeline?, _ configuration: MemberConfiguration, binaries: PostgresBinaries,
        by deadline: Moment
    ) async throws(JobFailure) {
        let data = configuration.layout.dataDirectory
        let local = await offPool { HistoryFile.timelines(in: data.appending("pg_wal")) }
        var number = max(local.reduce(Timeline(1), max).next, reserved ?? Timeline(1))
        if let command = configuration.server.restoreCommand {
            while await Self.isArchived(number, command, in: data, binaries, by: deadline) { number = number.next }
        }
        self.number = number
    }

    /// Returns whether the archive has the timeline's history file. Like PostgreSQL before a promotion, it treats any
    /// failure as a missing file.
    private static func isArchived(
        _ timeline: Timeline, _ command: String, in data: FilePath, _ binaries: PostgresBinaries, by deadline: Moment
    ) async -> Bool {
        let copy = AgentFile.archivedHistoryForUpgrade.rawValue
        let line = ArchiveCommand.expand(command, path: copy, file: timeline.rawValue.walFileNameComponent + ".history")
        let result = try? await binaries.runArchiveCommand(
            line, in: data,
            by: min(deadline, SystemClock().now + .seconds(120)))
        return await offPool {
            defer { try? FileTree.remove(data.appending(copy)) }
            return result?.isSuccess == true && AuxiliaryFileCopier.size(of: data.appending(copy)) > 0
        }
    }

    /// The pg_resetwal arguments that set the timeline of the empty cluster before pg_upgrade runs. pg_upgrade runs
    /// pg_resetwal again but never lowers the timeline. Setting the timeline after pg_upgrade would remove the WAL of
    /// migrated logical slots.
    var pgResetwalArguments: [String] {
        ["-l", number.rawValue.walFileNameComponent + 0.walFileNameComponent + 1.walFileNameComponent]
    }

    /// Writes the new history file. The old timeline ends at the first segment boundary after its shutdown checkpoint.
    /// The new cluster's WAL begins at or after that boundary, and a recovery of the old cluster ends there. This call
    /// blocks.
    func writeHistory(
        from old: FilePath, leaving timeline: Timeline, after checkpoint: LSN, to new: FilePath, version: Int,
        _ facts: UpgradeFacts
    ) throws(FileError) {
        let (oldWAL, newWAL) = (old.appending("pg_wal"), new.appending("pg_wal"))
        let end = LSN((checkpoint.rawValue / facts.segmentBytes + 1) * facts.segmentBytes)
        let rows =
            (HistoryFile.read(timeline, in: oldWAL)?.history.rows ?? [])
            + [TimelineHistory.Row(endOf: timeline, at: end, byUpgradeTo: version)]
        let mode = (try FileOwnership.of(new)?.mode ?? 0o700) & 0o640
        try AtomicFile.write(
            HistoryFile.path(of: number, in: newWAL),
            TimelineHistory(rows: rows).historyFileText, mode: mode)
        guard facts.isArchiving else { return }
        try AtomicFile.write(
            HistoryArchiveStatus.ready.path(number, in: newWAL.appending("archive_status")), "", mode: mode)
    }

    /// Returns the point at which this member's history diverged from the upgraded cluster's history, or nil if it did
    /// not diverge. `own` is the member's timeline history. The last row of `upgraded` must be the upgrade itself.
    static func divergencePoint(
        of timeline: Timeline, own: [TimelineHistory.Row], upgraded: [TimelineHistory.Row]
    ) -> (timeline: Timeline, position: LSN)? {
        var shared: (timeline: Timeline, position: LSN) = (Timeline(1), .zero)
        let ends = own.map { ($0.timeline, $0.switchpoint) } + [(timeline, LSN(.max))]
        for (index, (ours, theirs)) in zip(ends, upgraded).enumerated() {
            if ours.0 != theirs.timeline { return shared }
            // The member is on the timeline that was upgraded. It cannot have diverged, because only the upgraded
            // primary wrote to that timeline.
            if ours.1 == LSN(.max), index == upgraded.count - 1 { return nil }
            shared = (theirs.timeline, min(ours.1, theirs.switchpoint))
            if ours.1 != theirs.switchpoint { return shared }
        }
        return shared
    }
}
