// Finds recent errors in PostgreSQL's log that affect clients, but that no other check detects.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Log lines have no fixed format for their time, so the age of a line is derived from the size of the file.
struct LogErrorMonitor: Sendable {
    private struct Mark {
        var path: FilePath
        var size: Int
        var at: Moment
    }

    /// An error is reported for one to two of these intervals.
    private static let interval = Duration.seconds(30)
    private static let maximumBytes = 1 << 16

    private var marks: [Mark] = []

    /// Records the size of a running server's log. This call blocks.
    mutating func mark(_ file: ServerLogFile, at now: Moment) {
        if let last = marks.last, last.path == file.path, now - last.at < Self.interval { return }
        marks = marks.filter { $0.path == file.path }.suffix(1) + [Mark(path: file.path, size: file.size, at: now)]
    }

    /// This call blocks.
    func recentMessages(in file: ServerLogFile) -> [ServerLogText.Message] {
        guard let first = marks.first, first.path == file.path, case let size = file.size, size > first.size else {
            return []
        }
        let start = max(first.size, size - Self.maximumBytes)
        let bytes = (try? FileReading.readRange(of: file.path, from: start, count: size - start)) ?? []
        return ServerLogText(String(decoding: bytes, as: UTF8.self), format: file.format).messages
    }
}
