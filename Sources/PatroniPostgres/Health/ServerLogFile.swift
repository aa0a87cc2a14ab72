// Reads the end of PostgreSQL's log. All methods block.

import Glibc
import PatroniPlatform
import SystemPackage

package struct ServerLogFile: Sendable {
    /// A value of `log_destination`.
    var format = "stderr"
    var path: FilePath
    var isOfCollector = false

    static let listName = "current_logfiles"

    /// Returns the logging collector's file, or else the agent's standard error, which the postmaster inherits.
    package static func current(in dataDirectory: FilePath) -> ServerLogFile {
        ofCollector(in: dataDirectory) ?? ServerLogFile(path: "/proc/self/fd/2")
    }

    static func ofCollector(in dataDirectory: FilePath) -> ServerLogFile? {
        guard let text = try? FileReading.text(dataDirectory.appending(listName), limit: 8192) else { return nil }
        // A line has the form `stderr log/postgresql.log`. If there are several formats, the first is used.
        let words = text.prefix { !$0.isNewline }.split(separator: " ", maxSplits: 1).map { String($0) }
        guard words.count == 2 else { return nil }
        return ServerLogFile(format: words[0], path: dataDirectory.pushing(FilePath(words[1])), isOfCollector: true)
    }

    var isRegularFile: Bool { (try? FileReading.kind(path)) == .file }

    /// Zero if the log is not a regular file.
    var size: Int {
        var info = stat()
        return stat(path.string, &info) == 0 && info.st_mode & S_IFMT == S_IFREG ? Int(info.st_size) : 0
    }

    /// Returns the last messages since the server's last start, or nil if the log is not a regular file.
    func tail() -> ServerLogText? {
        guard let lines = lastLines(bytes: 1 << 16) else { return nil }
        // In every locale, each start first logs the server version. Earlier lines belong to a previous start.
        let start = lines.lastIndex { $0.contains("PostgreSQL ") && $0.contains(", compiled by ") }
        var log = ServerLogText(lines[(start ?? 0)...].joined(separator: "\n"), format: format)
        // A new file of the logging collector has no such line either. The agent's standard error lacks it if the server
        // has failed early.
        log.isTruncated = start == nil && (size > 1 << 16 || isOfCollector)
        return log
    }

    /// Returns the allowed part of the last messages, or nil if the log is not a regular file.
    package func excerpt() -> String? {
        lastLines(bytes: 1 << 18).map { lines in
            ServerLogExcerpt.text(of: ServerLogText(lines.joined(separator: "\n"), format: format))
        }
    }

    private func lastLines(bytes: Int) -> [String]? {
        guard isRegularFile, let end = try? FileReading.tail(of: path, atMost: bytes)
        else { return nil }
        return end.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
    }
}
