// postmaster.pid: which server runs on this data directory, and whether it accepts connections.

import PatroniPlatform
import SystemPackage

/// The lines of `postmaster.pid`.
package struct PostmasterFile: Sendable, Hashable {
    enum Status: String, Sendable, Hashable {
        case starting, stopping
        /// Accepts connections.
        case ready
        /// In recovery without hot standby: up, but takes no connections.
        case standby
    }

    /// Negative for a single-user server.
    var pid: Int32
    /// Seconds since 1970.
    var startTime: Int64?
    var port: Int?
    package var socketDirectory: String?
    /// The first of `listen_addresses`; nil when it only listens on its socket.
    var listenAddress: String?
    /// Nil until the postmaster has got that far.
    var status: Status?

    init?(_ text: String) {
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(\.trimmed)
        guard let first = lines.first, let pid = Int32(first), pid != 0 else { return nil }
        func line(_ number: Int) -> String? { lines.indices.contains(number) ? lines[number] : nil }
        self.pid = pid
        startTime = line(2).flatMap { Int64($0) }
        port = line(3).flatMap { Int($0) }
        socketDirectory = line(4).flatMap { $0.isEmpty ? nil : $0 }
        listenAddress = line(5).flatMap { $0.isEmpty ? nil : $0 }
        status = line(7).flatMap { Status(rawValue: $0) }
    }

    /// Nil when there is none or it is unreadable. Blocking.
    package static func read(_ dataDirectory: FilePath) -> PostmasterFile? { (try? find(dataDirectory)) ?? nil }

    /// Nil when there is none, or nothing in it: a postmaster that has only begun. Blocking.
    static func find(_ dataDirectory: FilePath) throws(FileError) -> PostmasterFile? {
        do throws(FileError) {
            return PostmasterFile(try FileReading.text(dataDirectory.appending("postmaster.pid"), limit: 8192))
        } catch {
            if error.isNotFound { return nil }
            throw error
        }
    }
}
