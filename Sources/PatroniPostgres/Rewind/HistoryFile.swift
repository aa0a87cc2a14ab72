// Reads and removes PostgreSQL's timeline history files.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

package enum HistoryFile {
    /// Returns the path of a timeline's history file.
    package static func path(of timeline: Timeline, in wal: FilePath) -> FilePath {
        wal.appending(timeline.rawValue.walFileNameComponent + ".history")
    }

    /// Returns the history of a timeline and the path of its file, or nil if the file is missing. This call blocks.
    package static func read(_ timeline: Timeline, in wal: FilePath) -> (history: TimelineHistory, path: FilePath)? {
        let path = path(of: timeline, in: wal)
        guard let text = try? FileReading.text(path) else { return nil }
        return (TimelineHistory(historyFile: text), path)
    }

    /// Returns the newest timeline that has a history file, which is the timeline that a starting server follows.
    /// Placeholder files for skipped timeline IDs are ignored. This call blocks.
    package static func newest(in wal: FilePath) -> (timeline: Timeline, history: TimelineHistory)? {
        for timeline in timelines(in: wal).sorted(by: >) {
            guard let found = read(timeline, in: wal) else { return nil }
            if !SkippedTimelines.isPlaceholder(found.history) { return (timeline, found.history) }
        }
        return nil
    }

    /// Returns a timeline after `own` that is not in the history of the newest one. This call blocks.
    static func abandonedTimeline(after own: Timeline, in wal: FilePath) -> Timeline? {
        guard let newest = newest(in: wal) else { return nil }
        return timelines(in: wal).first { timeline in
            timeline > own && timeline < newest.timeline && !newest.history.rows.contains { $0.timeline == timeline }
        }
    }

    package static func timelines(in wal: FilePath) -> [Timeline] {
        ((try? FileReading.entryNames(in: wal)) ?? []).compactMap { name in
            name.hasSuffix(".history") ? UInt32(name.prefix(8), radix: 16).map { Timeline($0) } : nil
        }
    }

    /// Removes the history files and WAL of all timelines after `timeline`, and returns the number of files removed.
    /// This call blocks.
    static func removeWAL(after timeline: Timeline, in wal: FilePath) throws(FileError) -> Int {
        var count = 0
        for name in try FileReading.entryNames(in: wal) {
            let isWAL = name.utf8.count >= 24 && name.prefix(24).allSatisfy { $0.isHexDigit }
            guard isWAL || name.hasSuffix(".history"), let number = UInt32(name.prefix(8), radix: 16),
                Timeline(number) > timeline
            else { continue }
            try DurableFile.remove(wal.appending(name))
            count += 1
        }
        return count
    }
}

extension BinaryInteger {
    /// The number as eight hexadecimal digits, as in WAL file names: `0000000A`.
    package var walFileNameComponent: String { zeroPadded(8, radix: 16, uppercase: true) }
}
