// Finds PostgreSQL's own error message for a failed start.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Diagnoses a failed start of PostgreSQL.
///
/// The agent does not capture the postmaster's output through a pipe, because the postmaster can outlive the agent. The
/// postmaster writes directly to the agent's standard error instead. Errors about settings, files and libraries are
/// therefore reproduced with `postgres -C`, which starts no server. Later errors are read from the logging collector's
/// file.
struct FailedStartDiagnoser: Sendable {
    let launch: PostmasterLaunch
    let binaries: PostgresBinaries
    /// The PostgreSQL major version, such as 15.
    let version: Int
    /// The file stamp of `current_logfiles` before the start attempt. A changed stamp shows that the attempt started a
    /// logging collector. Pass nil if the collector is known to have started. See ``currentLogfilesStamp(in:)``.
    let currentLogfilesStampBeforeStart: FileStamp?
    /// The path of the agent's standard error, where the postmaster logs if there is no logging collector. The log can
    /// be read from this path only if it is a regular file.
    var standardErrorPath: FilePath = "/proc/self/fd/2"

    /// Returns the stamp of `current_logfiles`, which changes when a logging collector starts.
    static func currentLogfilesStamp(in dataDirectory: FilePath) async -> FileStamp? {
        await offPool { () -> FileStamp? in FileStamp(dataDirectory.appending(ServerLogFile.listName)) }
    }

    /// Returns PostgreSQL's error message, or a description of where to find it. `status` is the postmaster's wait
    /// status, if known.
    func message(status: Int32?, by deadline: Moment) async -> String {
        if let reason = await configurationError(by: deadline) { return reason }
        let ending = status.map { " (\(ProgramResult.Termination(waitStatus: $0)))" } ?? ""
        let file: ServerLogFile? = await offPool(by: deadline) { () -> ServerLogFile? in collectorLogFile() } ?? nil
        guard let file else {
            if let reason = await ServerLogFile(path: standardErrorPath).errorMessage(by: deadline) { return reason }
            return
                """
                PostgreSQL exited during startup\(ending); see the agent's output (systemd journal or container log) \
                for the reason
                """
        }
        // The logging collector can still be writing after the postmaster has exited.
        let time = SystemClock()
        for _ in 0..<10 {
            if let reason = await file.errorMessage(by: deadline) { return reason }
            await time.sleep(until: time.now + .milliseconds(50))
        }
        return "PostgreSQL exited during startup\(ending); see the server log \"\(file.path)\" for the reason"
    }

    /// Returns PostgreSQL's error message about its settings and files, or nil if they are valid.
    func configurationError(by deadline: Moment) async -> String? {
        // In version 15 and later, computing `shared_memory_size` also makes PostgreSQL load certificates and
        // libraries.
        let setting = version < 15 ? "data_directory" : "shared_memory_size"
        let environment = await offPool {
            Postmaster.environmentToIgnoreStalePID(in: launch.dataDirectory, programName: binaries.serverBinaryName)
        }
        let plain = ["--log_destination=stderr", "--log_line_prefix=", "--lc_messages=C"]
        let result = try? await binaries.run(
            .postgres, ["-C", setting] + launch.arguments + plain, environment: environment, english: true, by: deadline
        )
        guard let result, !result.isSuccess else { return nil }
        return ServerLogText(result.errorOutput).exitReason
    }

    /// Returns the log file of the logging collector that the failed start launched, or nil if it launched none. This
    /// call blocks.
    private func collectorLogFile() -> ServerLogFile? {
        let list = launch.dataDirectory.appending(ServerLogFile.listName)
        return FileStamp(list) == currentLogfilesStampBeforeStart ? nil : .ofCollector(in: launch.dataDirectory)
    }
}

extension ServerLogFile {
    fileprivate func errorMessage(by deadline: Moment) async -> String? {
        await offPool(by: deadline) { () -> String? in tail()?.exitReason } ?? nil
    }
}
