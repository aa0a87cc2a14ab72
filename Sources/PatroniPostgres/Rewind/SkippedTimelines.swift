// Timelines that belong to other promotions: PostgreSQL must leave their numbers out.

import PatroniClusterModel
import PatroniPlatform
import SystemPackage

/// A promotion begins the timeline after the last one whose history file is there, without a gap. So a number is left out by
/// writing such a file, with a history that no server can follow: one that left the current timeline before its first record.
///
/// The file stays. Standbys on older timelines ask the primary for every history up to its own, and a restore from the
/// archive looks for one after the other: ``HistoryArchiving`` brings it there once the new timeline's own history is in it.
enum SkippedTimelines {
    private static let reason = "given to another promotion"

    static func isOurs(_ history: TimelineHistory) -> Bool { history.rows.last?.reason == reason }

    /// Belongs right before the promotion: a standby that starts would try to follow the file's timeline. Blocking.
    static func write(
        _ timelines: [Timeline], leaving own: Timeline, in wal: FilePath
    ) throws(FileError) {
        for timeline in timelines {
            let path = HistoryFile.path(of: timeline, in: wal)
            if FileReading.exists(path) { continue }
            try AtomicFile.write(path, "\(own)\t0/1\t\(reason)\n", mode: GroupAccess.fileMode(in: wal))
        }
    }

    /// Removes what is left of a promotion that did not take place. Returns the timelines. Blocking.
    static func removeUnused(in wal: FilePath) throws(FileError) -> [Timeline] {
        var removed: [Timeline] = []
        for timeline in HistoryFile.timelines(in: wal).sorted(by: >) {
            guard let found = HistoryFile.read(timeline, in: wal), isOurs(found.history) else { break }
            try DurableFile.remove(found.path)
            for state in [HistoryMark.ready, .done] { try state.remove(timeline, in: wal.appending("archive_status")) }
            removed.append(timeline)
        }
        return removed
    }
}
