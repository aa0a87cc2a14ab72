// The files in which PostgreSQL notes how its timelines came about.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

package enum HistoryFile {
    /// Where one timeline's file lies.
    package static func path(of timeline: Timeline, in wal: FilePath) -> FilePath {
        wal.appending(timeline.rawValue.inFileName + ".history")
    }

    /// The timelines before this one, and the path of the file that says so; nil when there is no file. Blocking.
    package static func read(_ timeline: Timeline, in wal: FilePath) -> (history: TimelineHistory, path: FilePath)? {
        let path = path(of: timeline, in: wal)
        guard let text = try? FileReading.text(path) else { return nil }
        return (TimelineHistory(historyFile: text), path)
    }

    /// The newest timeline that the files tell of: a server that starts follows it. Blocking.
    package static func newest(in wal: FilePath) -> (timeline: Timeline, history: TimelineHistory)? {
        for timeline in timelines(in: wal).sorted(by: >) {
            guard let found = read(timeline, in: wal) else { return nil }
            if !SkippedTimelines.isOurs(found.history) { return (timeline, found.history) }
        }
        return nil
    }

    package static func timelines(in wal: FilePath) -> [Timeline] {
        ((try? FileReading.names(in: wal)) ?? []).compactMap { name in
            name.hasSuffix(".history") ? UInt32(name.prefix(8), radix: 16).map { Timeline($0) } : nil
        }
    }

    /// Removes the histories and the WAL of all timelines after this one. Returns how many files that were. Blocking.
    static func removeWAL(after timeline: Timeline, in wal: FilePath) throws(FileError) -> Int {
        var count = 0
        for name in try FileReading.names(in: wal) {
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
    /// A number as it stands in the names of WAL files: `0000000A`.
    package var inFileName: String { padded(8, radix: 16, uppercase: true) }
}
