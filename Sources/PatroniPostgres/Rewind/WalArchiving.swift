// Saving files of WAL that wait for the archive before a rewind or a crash recovery may destroy them (HA-238).

import Glibc
import Logging
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct WalArchiving: Sendable {
    let files: ServerFiles
    let programs: PostgresPrograms
    let logger: Logger
    var time: any TimeSource = SystemTime()

    /// Longer than a working archive takes with segments of the usual size.
    var patience: Duration = .seconds(20)
    /// Of a file's size one second more is granted for each of these.
    private static let slowest = 4 << 20

    /// Saves what waits, as far as the archive can be reached without a running server.
    func saveWaiting(_ archive: WalArchive, by deadline: Moment) async {
        switch archive {
        case .off: return
        case .command(let command): await archiveReady(command, by: deadline)
        case .library: await reportWaiting("only a running server can use archive_library")
        case .unknown: await reportWaiting("`postgres -C` did not tell the archive_command")
        }
    }

    private func reportWaiting(_ why: String) async {
        let waiting = await ready()
        if waiting.isEmpty { return }
        logger.warning("\(waiting.count) files wait for the archive and stay where they are: \(why)")
    }

    /// Runs the archive command for every file marked `.ready` and marks it `.done`. After a promotion the new primary may have
    /// recycled these segments already: then this is the only copy. Failures are logged, not fatal; an archive that does not
    /// answer is not asked again, as the server has to come back without it, too.
    func archiveReady(_ command: String, by deadline: Moment) async {
        let waiting = await ready()
        for (index, file) in waiting.enumerated() {
            let limit = min(deadline, time.now + (await patience(with: file)))
            do throws(ProgramError) {
                if let problem = try await run(command, for: file, by: limit) {
                    logger.info("Failed to archive WAL segment \(file): \(problem)")
                } else {
                    await markDone(file)
                }
            } catch {
                if case .timedOut = error {
                    logger.warning(
                        """
                        archive_command has not ended in time for \(file) and was stopped: going on without the archive, \
                        which lacks \(waiting.count - index) files of this server
                        """)
                    return
                }
                logger.info("Failed to archive WAL segment \(file): \(error)")
            }
            if Task.isCancelled { return }
        }
    }

    private func patience(with file: String) async -> Duration {
        let (path, patience) = (files.wal.appending(file), patience)
        return await offPool { () -> Duration in
            var info = stat()
            return patience + .seconds(stat(path.string, &info) == 0 ? Int(info.st_size) / Self.slowest : 0)
        }
    }

    /// Runs the archive command for one file; returns what was wrong, nil when it worked.
    func archive(_ file: String, _ command: String, by deadline: Moment) async -> String? {
        do throws(ProgramError) { return try await run(command, for: file, by: deadline) } catch {
            return error.description
        }
    }

    private func run(_ command: String, for file: String, by deadline: Moment) async throws(ProgramError) -> String? {
        // The path is relative, as PostgreSQL's is, so that the shell does not interpret the name of the data directory.
        let line = ArchiveCommand.text(command, path: "pg_wal/\(file)", file: file)
        logger.info("Trying to archive \(file): \(line)")
        // The server runs it in its data directory, where commands may name files relatively; through a shell, as PostgreSQL
        // does it (HA-402).
        let result = try await programs.run(
            "/bin/sh", ["-c", "cd \"$1\" && eval \"$2\"", "archive", files.data.string, line], by: deadline)
        return result.isSuccess ? nil : result.complaint
    }

    /// Files that exist and wait, histories first and then the oldest, as the archiver takes them.
    func ready() async -> [String] {
        let files = files
        return await offPool { () -> [String] in
            let names = (try? FileReading.names(in: files.archiveStatus)) ?? []
            let waiting = names.filter { $0.hasSuffix(".ready") }.map { String($0.dropLast(6)) }.filter { name in
                Self.isArchived(name) && FileReading.exists(files.wal.appending(name))
            }
            return waiting.filter(Self.isHistory) + waiting.filter { !Self.isHistory($0) }
        }
    }

    /// What the archiver takes: segments, histories, and what backups leave behind.
    static func isArchived(_ name: String) -> Bool {
        isSegment(name) || isHistory(name)
            || name.hasSuffix(".backup") && name.utf8.count > 24 && isSegment(String(name.prefix(24)))
    }

    static func isHistory(_ name: String) -> Bool {
        name.hasSuffix(".history") && name.utf8.count == 16 && isNumber(name.prefix(8))
    }

    static func isSegment(_ name: String) -> Bool {
        let base = name.hasSuffix(".partial") ? name.dropLast(8) : name[...]
        return base.utf8.count == 24 && isNumber(base)
    }

    private static func isNumber(_ text: Substring) -> Bool { text.allSatisfy { $0.isHexDigit && !$0.isLowercase } }

    private func markDone(_ file: String) async {
        let (files, logger) = (files, logger)
        await offPool { () -> Void in
            let mark = files.archiveStatus.appending(file)
            do throws(FileError) {
                try DurableFile.move(mark.appendingSuffix(".ready"), to: mark.appendingSuffix(".done"))
            } catch {
                logger.error("\(error)")
            }
        }
    }

    /// Forgets which segments wait: a crash recovery must not archive WAL that may be thrown away, and PostgreSQL marks
    /// those again that are kept. It doesn't mark histories again, so their marks stay.
    func clearStatus() async {
        let (files, logger) = (files, logger)
        await offPool { () -> Void in
            do throws(FileError) {
                for name in try FileReading.names(in: files.archiveStatus) where !name.contains(".history.") {
                    try DurableFile.remove(files.archiveStatus.appending(name))
                }
            } catch { logger.error("\(error)") }
        }
    }
}
