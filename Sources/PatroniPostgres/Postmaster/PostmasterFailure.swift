// Why PostgreSQL did not start, in its own words, wherever it has written them.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A start that failed.
///
/// The postmaster writes to the agent's standard error for as long as it lives, and it outlives the agent: nothing that would
/// have to live as long stands between the two. What it wrote there about settings, files and libraries it says once more when
/// `postgres -C` checks them, which starts no server. What comes later stands in the file of the log collector.
struct PostmasterFailure: Sendable {
    let launch: PostmasterLaunch
    let programs: PostgresPrograms
    /// The major version.
    let version: Int
    /// ``logList(in:)`` from before the start; nil when the server is known to have got as far as its log collector.
    let formerList: FileStamp?
    /// Where the postmaster writes without a collector; it can be read if it is a file.
    var sharedOutput: FilePath = "/proc/self/fd/2"

    /// Changes when a log collector starts: it lists its files there.
    static func logList(in dataDirectory: FilePath) async -> FileStamp? {
        await offPool { () -> FileStamp? in FileStamp(dataDirectory.appending(listName)) }
    }

    private static let listName = "current_logfiles"

    /// PostgreSQL's own words, or where they stand. `status`: the postmaster's wait status, if it is known.
    func text(status: Int32?, by deadline: Moment) async -> String {
        if let complaint = await settingsComplaint(by: deadline) { return complaint }
        let ending = status.map { " (\(ProgramResult.Ending(waitStatus: $0)))" } ?? ""
        let file: LogFile? = await offPool(by: deadline) { () -> LogFile? in collectorsFile() } ?? nil
        guard let file else {
            if let complaint = await LogFile(path: sharedOutput).complaint(by: deadline) { return complaint }
            return
                "PostgreSQL ended while starting\(ending); it wrote the reason to this agent's output: see the journal of "
                + "its service, or its container's log"
        }
        // The collector still writes down what it has received when the postmaster has ended.
        let time = SystemTime()
        for _ in 0..<10 {
            if let complaint = await file.complaint(by: deadline) { return complaint }
            await time.sleep(until: time.now + .milliseconds(50))
        }
        return "PostgreSQL ended while starting\(ending); the server's log tells why: \(file.path)"
    }

    /// What PostgreSQL says against its settings and files; nil when they are in order.
    func settingsComplaint(by deadline: Moment) async -> String? {
        // From 15 on there are values that PostgreSQL only knows after it has loaded certificates and libraries.
        let setting = version < 15 ? "data_directory" : "shared_memory_size"
        let environment = await offPool {
            Postmaster.ignoringStalePid(in: launch.dataDirectory, programName: programs.serverName)
        }
        let plain = ["--log_destination=stderr", "--log_line_prefix=", "--lc_messages=C"]
        let result = try? await programs.run(
            .postgres, ["-C", setting] + launch.arguments + plain, environment: environment, english: true, by: deadline
        )
        guard let result, !result.isSuccess else { return nil }
        return ServerLogText(result.errorOutput).complaint
    }

    /// Where the log collector of this start writes. Blocking.
    private func collectorsFile() -> LogFile? {
        let list = launch.dataDirectory.appending(Self.listName)
        guard FileStamp(list) != formerList, let text = try? FileReading.text(list, limit: 8192) else { return nil }
        // `stderr log/postgresql.log`; of several formats the first.
        let words = text.prefix { !$0.isNewline }.split(separator: " ", maxSplits: 1).map { String($0) }
        guard words.count == 2 else { return nil }
        let path = launch.dataDirectory.pushing(FilePath(words[1]))
        return LogFile(format: words[0], path: path)
    }

    private struct LogFile: Sendable {
        var format = "stderr"
        var path: FilePath

        func complaint(by deadline: Moment) async -> String? {
            await offPool(by: deadline) { () -> String? in readComplaint() } ?? nil
        }

        /// Blocking.
        private func readComplaint() -> String? {
            guard (try? FileReading.kind(path)) == .file, let end = try? FileReading.end(of: path, atMost: 1 << 16)
            else {
                return nil
            }
            let lines = String(decoding: end, as: UTF8.self).split(whereSeparator: \.isNewline)
            // Each start begins with the server's version, in every language; what stands before is an earlier one's.
            let start = lines.lastIndex { $0.contains("PostgreSQL ") && $0.contains(", compiled by ") } ?? 0
            return ServerLogText(lines[start...].joined(separator: "\n"), format: format).complaint
        }
    }
}
