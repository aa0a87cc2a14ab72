// Parses postmaster.pid, which identifies the server in a data directory and shows whether it accepts connections.

import PatroniPlatform
import SystemPackage

/// The contents of `postmaster.pid`.
package struct PostmasterFile: Sendable, Hashable {
    package enum Status: String, Sendable, Hashable {
        case starting, stopping
        /// The server accepts connections.
        case ready
        /// The server is in recovery without hot standby and does not accept connections.
        case recoveringWithoutHotStandby = "standby"
    }

    /// The postmaster's PID, which is negative in single-user mode.
    package var pid: Int32
    /// The start time in seconds since 1970.
    var startTime: Int64?
    var port: Int?
    package var socketDirectory: String?
    /// The first entry of `listen_addresses`, or nil if the server listens only on a Unix socket.
    var listenAddress: String?
    /// Identifies one run of recovery. After the crash of a process, the same postmaster starts again with new shared memory.
    var recoveryIdentity: String
    /// The server's status, or nil until the postmaster has written it.
    package var status: Status?

    init?(_ text: String) {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(\.trimmed)
        guard let first = lines.first, let pid = Int32(first), pid != 0 else { return nil }
        func line(_ number: Int) -> String? { lines.indices.contains(number) ? lines[number] : nil }
        self.pid = pid
        startTime = line(2).flatMap { Int64($0) }
        port = line(3).flatMap { Int($0) }
        socketDirectory = line(4).flatMap { $0.isEmpty ? nil : $0 }
        listenAddress = line(5).flatMap { $0.isEmpty ? nil : $0 }
        // The seventh line has the ID of the shared memory segment.
        recoveryIdentity = lines.prefix(7).joined(separator: "\n")
        status = line(7).flatMap { Status(rawValue: $0) }
    }

    /// Returns nil if the file is missing or unreadable. This call blocks.
    package static func read(_ dataDirectory: FilePath) -> PostmasterFile? {
        (try? readIfPresent(dataDirectory)) ?? nil
    }

    /// Returns nil if the file is missing or still empty, and throws if it is unreadable. This call blocks.
    static func readIfPresent(_ dataDirectory: FilePath) throws(FileError) -> PostmasterFile? {
        do throws(FileError) {
            return PostmasterFile(try FileReading.text(dataDirectory.appending("postmaster.pid"), limit: 8192))
        } catch {
            if error.isNotFound { return nil }
            throw error
        }
    }
}
