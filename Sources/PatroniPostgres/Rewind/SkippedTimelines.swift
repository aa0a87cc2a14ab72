// Makes PostgreSQL skip timeline IDs that belong to other promotions.

import PatroniClusterModel
import PatroniPlatform
import SystemPackage

/// Writes placeholder history files. A promotion takes the first timeline ID that has no history file, so writing a
/// placeholder makes PostgreSQL skip that ID. No server can follow a placeholder's timeline, because it branches off
/// before the first WAL record.
///
/// A placeholder is kept after the promotion, because replicas on older timelines request every history file up to the
/// primary's timeline, and a restore fetches the files in order. ``TimelineHistoryArchiver`` archives the placeholder
/// after the history file of the new timeline. A ``StreamedArchive`` never receives it.
package enum SkippedTimelines {
    static let placeholderReason = "given to another promotion"

    package static func isPlaceholder(_ history: TimelineHistory) -> Bool {
        history.rows.last?.reason == placeholderReason
    }

    /// Returns a `restore_command` that does not run `command` for a history file that `pg_wal` contains. PostgreSQL
    /// then reads the local file.
    static func preferringLocalHistoryFiles(_ command: String) -> String {
        let check = "case %f in *.history) test -f pg_wal/%f && exit 1;; esac; "
        return command.hasPrefix(check) ? command : check + command
    }

    /// Writes a placeholder history file for each of `timelines`. Call this only immediately before the promotion,
    /// because a replica that starts with these files would try to follow a placeholder's timeline. This call blocks.
    package static func writePlaceholders(
        for timelines: [Timeline], parentTimeline own: Timeline, in wal: FilePath
    ) throws(FileError) {
        for timeline in timelines {
            let path = HistoryFile.path(of: timeline, in: wal)
            if FileReading.exists(path) { continue }
            try AtomicFile.write(path, "\(own)\t0/1\t\(placeholderReason)\n", mode: GroupAccess.fileMode(in: wal))
        }
    }

    /// Removes the placeholders of a promotion that did not take place, and returns their timelines. This call blocks.
    static func removeUnusedPlaceholders(in wal: FilePath) throws(FileError) -> [Timeline] {
        var removed: [Timeline] = []
        for timeline in HistoryFile.timelines(in: wal).sorted(by: >) {
            guard let found = HistoryFile.read(timeline, in: wal), isPlaceholder(found.history) else { break }
            try DurableFile.remove(found.path)
            for state in [HistoryArchiveStatus.ready, .done] {
                try state.remove(timeline, in: wal.appending("archive_status"))
            }
            removed.append(timeline)
        }
        return removed
    }
}
