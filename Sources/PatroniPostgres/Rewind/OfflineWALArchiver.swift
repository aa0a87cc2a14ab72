// Archives pending WAL files before a rewind or crash recovery can destroy them (HA-238).

import Glibc
import Logging
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct OfflineWALArchiver: Sendable {
    let files: ServerFiles
    let binaries: PostgresBinaries
    let logger: Logger
    var time: any TimeSource = SystemClock()

    /// The time allowed for archiving one file, before the extension for its size. A working archive needs less for a
    /// segment of the default size.
    var baseTimeout: Duration = .seconds(20)
    /// The slowest accepted transfer rate in bytes per second. The timeout is extended in proportion to the file size.
    private static let minimumBytesPerSecond = 4 << 20
    /// The shell has the role of PostgreSQL's archiver. It records the success itself, because a command that outlives a
    /// crashed agent would otherwise be repeated, and many commands refuse to archive a file twice. As a child process, `mv`
    /// would look like a command that has not begun its copy, and could be interrupted.
    private static let script = """
        cd "$1" && (line=$2; set --; eval "$line") && { [ ! -e "$3.ready" ] || exec mv "$3.ready" "$3.done"; }
        """

    /// Archives the pending files if that is possible without a running server, and otherwise logs a warning.
    func archivePending(_ archive: ArchiveMethod, by deadline: Moment) async {
        await waitForCurrentFile(by: deadline)
        switch archive {
        case .off: return
        case .command(let command): await archiveReadyFiles(command: command, by: deadline)
        case .libraryOrUnconfigured:
            await warnAboutPendingFiles("archive_library is used or archive_command is not set")
        case .unknown: await warnAboutPendingFiles("could not read archive_command with \"postgres -C\"")
        }
    }

    /// Waits for a command that is unsafe to interrupt, even if an earlier agent process has started it.
    func waitForCurrentFile(by deadline: Moment) async {
        let directory = files.dataDirectory
        let shells = await offPool { () -> [(pid: Int32, command: String)] in
            ProcessTable.all().filter { $0.sessionID == $0.pid }.compactMap {
                let words = ProcessTable.commandLine(of: $0.pid)
                guard words.count == 7, words[2] == Self.script, words[4] == directory.string,
                    ProcessTable.sharesFiles(at: directory, with: $0.pid)
                else { return nil }
                return ($0.pid, words[5])
            }
        }
        for (pid, command) in shells {
            guard let shell = ProcessHandle(pid: pid), await ArchiveCommand.isUnsafeToInterrupt(command, under: pid)
            else { continue }
            logger.info("waiting for archive_command (PID \(pid)), because an interruption might leave a partial file")
            _ = await shell.waitForExit(by: deadline, time: time)
        }
    }

    private func warnAboutPendingFiles(_ reason: String) async {
        let pending = await pendingFiles()
        if pending.isEmpty { return }
        logger.warning("could not archive \(pending.count) pending WAL file(s) while PostgreSQL is stopped: \(reason)")
    }

    /// Runs the archive command for every WAL file marked `.ready`, and then marks the file `.done`. The local files
    /// can be the only copies, because the new primary might have recycled the segments. Failures are only logged.
    /// After a timeout, the remaining files are skipped, because the server must rejoin the cluster even if the archive
    /// is unavailable.
    func archiveReadyFiles(command: String, by deadline: Moment) async {
        let pending = await pendingFiles()
        for (index, file) in pending.enumerated() {
            let limit = min(deadline, time.now + (await timeout(for: file)))
            do throws(ProgramError) {
                if let problem = try await run(command, for: file, by: limit) {
                    logger.info("Failed to archive WAL segment \(file): \(problem)")
                }
            } catch {
                if case .timedOut = error {
                    logger.warning(
                        """
                        archive_command timed out for \(file) and was terminated; \(pending.count - index) WAL file(s) \
                        remain unarchived
                        """
                    )
                    return
                }
                logger.info("Failed to archive WAL segment \(file): \(error)")
            }
            if Task.isCancelled { return }
        }
    }

    private func timeout(for file: String) async -> Duration {
        let (path, timeout) = (files.walDirectory.appending(file), baseTimeout)
        return await offPool { () -> Duration in
            var info = stat()
            return timeout
                + .seconds(stat(path.string, &info) == 0 ? Int(info.st_size) / Self.minimumBytesPerSecond : 0)
        }
    }

    /// Runs the archive command for one file. Returns an error message, or nil on success.
    func archive(file: String, command: String, by deadline: Moment) async -> String? {
        do throws(ProgramError) { return try await run(command, for: file, by: deadline) } catch {
            return error.description
        }
    }

    private func run(_ command: String, for file: String, by deadline: Moment) async throws(ProgramError) -> String? {
        logger.info("Trying to archive \(file): \(ArchiveCommand.expand(command, forArchiving: file))")
        let result = try await result(of: command, for: file, by: deadline)
        return result.isSuccess ? nil : result.errorSummary
    }

    /// Runs the archive command for one file, and marks the file `.done`. The command can use relative paths (HA-402).
    /// A command that is unsafe to interrupt outlasts the deadline and a cancellation.
    func result(of command: String, for file: String, by deadline: Moment) async throws(ProgramError) -> ProgramResult {
        let line = ArchiveCommand.expand(command, forArchiving: file)
        return try await binaries.run(
            "/bin/sh", ["-c", Self.script, "sh", files.dataDirectory.string, line, "pg_wal/archive_status/\(file)"],
            by: deadline
        ) { await ArchiveCommand.isUnsafeToInterrupt(command, under: $0) }
    }

    /// Records that the archive has the file. Returns false if that has failed.
    func markDone(_ file: String) async -> Bool {
        (try? await result(of: "true", for: file, by: .distantFuture))?.isSuccess == true
    }

    /// Returns the WAL files that are waiting to be archived (`.ready`). They are sorted as PostgreSQL's archiver sorts
    /// them: history files first, then the oldest segment first.
    func pendingFiles() async -> [String] {
        let files = files
        return await offPool { () -> [String] in
            let names = (try? FileReading.entryNames(in: files.archiveStatusDirectory)) ?? []
            let pending = names.filter { $0.hasSuffix(".ready") }.map { String($0.dropLast(6)) }.filter { name in
                Self.isArchivable(name) && FileReading.exists(files.walDirectory.appending(name))
            }
            return pending.filter(Self.isHistoryFileName) + pending.filter { !Self.isHistoryFileName($0) }
        }
    }

    /// Returns whether the archiver handles a file with this name: a segment, a timeline history file or a backup
    /// history file.
    static func isArchivable(_ name: String) -> Bool {
        isSegmentFileName(name) || isHistoryFileName(name)
            || name.hasSuffix(".backup") && name.utf8.count > 24 && isSegmentFileName(String(name.prefix(24)))
    }

    static func isHistoryFileName(_ name: String) -> Bool {
        name.hasSuffix(".history") && name.utf8.count == 16 && isUppercaseHex(name.prefix(8))
    }

    static func isSegmentFileName(_ name: String) -> Bool {
        let base = name.hasSuffix(".partial") ? name.dropLast(8) : name[...]
        return base.utf8.count == 24 && isUppercaseHex(base)
    }

    private static func isUppercaseHex(_ text: Substring) -> Bool {
        text.allSatisfy { $0.isHexDigit && !$0.isLowercase }
    }

    /// Removes the status files from `archive_status`, so that crash recovery does not archive WAL that might be
    /// discarded. PostgreSQL re-creates the status files of the segments that it retains. The status files of timeline
    /// history files are kept, because PostgreSQL does not re-create them.
    func clearArchiveStatus() async {
        let (files, logger) = (files, logger)
        await offPool { () -> Void in
            do throws(FileError) {
                for name in try FileReading.entryNames(in: files.archiveStatusDirectory)
                where !name.contains(".history.") {
                    try DurableFile.remove(files.archiveStatusDirectory.appending(name))
                }
            } catch { logger.error("\(error)") }
        }
    }
}
