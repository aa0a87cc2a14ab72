// Brings the timeline histories into the archive that a restore needs besides the newest one.

import Logging
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// What `archive_status` says of a timeline's history.
package enum HistoryMark: String, Sendable {
    /// The archiver is to take the history.
    case ready
    /// The archiver has taken the history, or need not.
    case done

    package func path(_ timeline: Timeline, in status: FilePath) -> FilePath {
        HistoryFile.path(of: timeline, in: status).appendingSuffix("." + rawValue)
    }

    func remove(_ timeline: Timeline, in status: FilePath) throws(FileError) {
        try DurableFile.remove(path(timeline, in: status))
    }

    static func read(_ timeline: Timeline, in status: FilePath) -> HistoryMark? {
        [.ready, .done].first { FileReading.exists($0.path(timeline, in: status)) }
    }
}

/// A restore to the latest timeline looks for one history after the other, and ends before the first number that the archive
/// lacks. So the archive needs the histories of the numbers that a promotion has left out (``SkippedTimelines``). They follow the
/// new timeline's own history, the highest first: a standby that finds one of them as the newest can't follow it, and refuses to
/// start. The predecessor's own history is looked for, too: its primary may have died before it was archived.
///
/// The server's archiver does the work, so that it makes no difference what the archive is. It must not be given a name that the
/// archive has already: most archives refuse to replace a file, and the archiver tries the same one for ever.
struct HistoryArchiving: Sendable {
    /// The archiver of the running primary.
    struct Archiver: Sendable {
        /// Makes the archiver look for work now, instead of within a minute.
        var wake: @Sendable () async -> Void
        /// The file on which its last attempt failed; nil: it works.
        var failing: @Sendable () async -> String?
        /// The server has ended.
        var isGone: @Sendable () -> Bool

    }

    private let files: ServerFiles
    private let programs: PostgresPrograms
    private let restoreCommand: String?
    private let archiver: Archiver
    private let logger: Logger
    private let time: any TimeSource

    init(
        _ server: LocalServer, _ programs: PostgresPrograms, _ archiver: Archiver, logger: Logger,
        time: any TimeSource = SystemTime()
    ) {
        files = server.files
        self.programs = programs
        let command = ServerParameters.recoveryConfiguration(server)["restore_command"]
        restoreCommand = command?.isEmpty == false ? command : nil
        self.archiver = archiver
        self.logger = logger
        self.time = time
    }

    /// An archive may be away for a while, and looks then as if it refused a file.
    var attempts = 6
    private static let pause: Duration = .seconds(600)
    /// For how long the archiver may fail on a file before the request is taken back.
    var patience: Duration = .seconds(10)

    /// Returns when the archive has what it needs, the server has ended, or the task is cancelled. `own`: the primary's timeline.
    func complete(_ own: Timeline) async {
        guard await waitUntilArchived(own) == .archived else { return }
        for attempt in 1...attempts {
            if await pass(own, isLast: attempt == attempts) || isOver { return }
            await time.sleep(until: time.now + Self.pause)
        }
    }

    private var isOver: Bool { Task.isCancelled || archiver.isGone() }

    /// False: another attempt is needed.
    private func pass(_ own: Timeline, isLast: Bool) async -> Bool {
        let files = files
        let older = await offPool { () -> [(timeline: Timeline, isLeftOut: Bool, mark: HistoryMark?)] in
            HistoryFile.timelines(in: files.wal).filter { $0 < own }.sorted(by: >).compactMap { timeline in
                guard let found = HistoryFile.read(timeline, in: files.wal) else { return nil }
                let mark = HistoryMark.read(timeline, in: files.archiveStatus)
                return (timeline, SkippedTimelines.isOurs(found.history), mark)
            }
        }
        if older.isEmpty { return true }
        // That a history is not found says something only if the primary's own, which is archived, can be found.
        let canLook = await isInArchive(own) == true
        var hasPredecessor = false
        for (timeline, isLeftOut, mark) in older where isLeftOut || canLook && !hasPredecessor {
            if isOver { return true }
            switch canLook ? await isInArchive(timeline) : nil {
            case true?:
                if !isLeftOut { hasPredecessor = true }
                continue
            // Without a mark the history was written for this promotion, and the archiver has never heard of it.
            case nil where mark == .done || !isLeftOut: continue
            case false?, nil: break
            }
            switch await submit(timeline) {
            case .archived: logger.info("archived \(name(timeline)), which a restore to the latest timeline looks for")
            case .refused:
                logger.warning(
                    """
                    the archive takes no \(name(timeline)). If it has none, a restore to the latest timeline ends before \
                    timeline \(timeline): copy the file there from \(files.wal)
                    """)
                if !isLast { return false }
            case .over: return true
            }
        }
        return true
    }

    private func name(_ timeline: Timeline) -> String { HistoryFile.path(of: timeline, in: "").fileName }

    // MARK: the archiver

    private enum Outcome { case archived, refused, over }

    private func submit(_ timeline: Timeline) async -> Outcome {
        let files = files
        do throws(FileError) {
            try await changeOffPool(files.archiveStatus) { () throws(FileError) in
                _ = try ServerFileWriter(files: files).create(HistoryMark.ready.path(timeline, in: files.archiveStatus))
            }
        } catch {
            logger.warning("\(name(timeline)) could not be given to the archiver: \(error)")
            return .refused
        }
        await archiver.wake()
        let outcome = await waitUntilArchived(timeline, mayRefuse: true)
        if outcome == .refused {
            _ = try? await changeOffPool(files.archiveStatus) { () throws(FileError) in
                try HistoryMark.ready.remove(timeline, in: files.archiveStatus)
            }
            await archiver.wake()
        }
        return outcome
    }

    /// The outcome is `over`, too, when the archiver has nothing to do with the file: archiving is off.
    private func waitUntilArchived(_ timeline: Timeline, mayRefuse: Bool = false) async -> Outcome {
        let status = files.archiveStatus
        var pause = Duration.milliseconds(100)
        var failingSince: Moment?
        while !isOver {
            switch await offPool({ () -> HistoryMark? in HistoryMark.read(timeline, in: status) }) {
            case .done: return .archived
            case nil: return .over
            case .ready: break
            }
            if mayRefuse, pause >= .seconds(1), await archiver.failing() == name(timeline) {
                if let since = failingSince, time.now - since >= patience { return .refused }
                failingSince = failingSince ?? time.now
            } else {
                failingSince = nil
            }
            await time.sleep(until: time.now + pause)
            pause = min(pause * 2, mayRefuse ? .seconds(1) : .seconds(5))
        }
        return .over
    }

    // MARK: the archive

    private static let restorePatience: Duration = .seconds(30)

    /// Nil: unknown. `restore_command` fails for a missing file, and for much else.
    private func isInArchive(_ timeline: Timeline) async -> Bool? {
        guard let restoreCommand else { return nil }
        let copy = files.wal.appending("patroni.history")
        let line = ArchiveCommand.text(restoreCommand, path: "pg_wal/patroni.history", file: name(timeline))
        let result = try? await programs.run(
            "/bin/sh", ["-c", "cd \"$1\" && eval \"$2\"", "restore", files.data.string, line],
            by: time.now + Self.restorePatience)
        let isThere = await offPool { () -> Bool in
            defer { try? FileTree.remove(copy) }
            return FileReading.exists(copy)
        }
        // PostgreSQL's rule: an exit code from 126 on, or a signal, means that the command itself has failed.
        guard let result, case .exited(let code) = result.ending, code <= 125 else { return nil }
        return code == 0 && isThere
    }
}

extension HistoryArchiving.Archiver {
    /// `local`: how this server is reached.
    init(_ postmaster: Postmaster, _ local: ConnectionString, time: any TimeSource = SystemTime()) {
        let lastFailure = """
            SELECT last_failed_wal FROM pg_catalog.pg_stat_archiver
            WHERE last_failed_time > COALESCE(last_archived_time, '-infinity')
            """
        wake = { try? postmaster.reload() }
        failing = { try? await SQLConnection.ask(local, lastFailure, by: time.now + .seconds(3), time: time).first?[0] }
        isGone = { postmaster.hasExited }
    }
}
