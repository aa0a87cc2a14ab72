// Archives the older timeline history files that a restore needs in addition to the newest one.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The state of a timeline history file in `archive_status`.
package enum HistoryArchiveStatus: String, Sendable {
    /// The file is waiting to be archived.
    case ready
    /// The file has been archived or does not need to be.
    case done

    package func path(_ timeline: Timeline, in status: FilePath) -> FilePath {
        HistoryFile.path(of: timeline, in: status).appendingSuffix("." + rawValue)
    }

    func remove(_ timeline: Timeline, in status: FilePath) throws(FileError) {
        try DurableFile.remove(path(timeline, in: status))
    }

    static func read(_ timeline: Timeline, in status: FilePath) -> HistoryArchiveStatus? {
        [.ready, .done].first { FileReading.exists($0.path(timeline, in: status)) }
    }
}

/// Archives the timeline history files that are missing from the WAL archive.
///
/// A restore to the latest timeline fetches history files in order and stops at the first missing one. The archive
/// therefore needs the history files of the timelines that a promotion skipped (``SkippedTimelines``). These files are
/// archived after the new timeline's history file, highest timeline first, because a replica would refuse to start if a
/// skipped timeline were the newest in the archive. The history file of the preceding timeline is also checked, because
/// its primary might have died before archiving it.
///
/// PostgreSQL's archiver process does the archiving, so any kind of archive is supported. The archiver must not be
/// given a file that is already archived, because most archives refuse to overwrite files and the archiver would retry
/// indefinitely.
struct TimelineHistoryArchiver: Sendable {
    /// Callbacks for interacting with the archiver process of the running primary.
    struct ArchiverCallbacks: Sendable {
        /// Wakes the archiver, which otherwise checks for work only once a minute.
        var wake: @Sendable () async -> Void
        /// Returns the file on which the archiver's last attempt failed, or nil if it succeeded.
        var failedFile: @Sendable () async -> String?
        /// Returns whether the server has exited.
        var hasServerExited: @Sendable () -> Bool

    }

    private let files: ServerFiles
    private let binaries: PostgresBinaries
    private let restoreCommand: String?
    private let archiver: ArchiverCallbacks
    private let logger: Logger
    private let time: any TimeSource

    init(
        _ server: LocalServer, _ binaries: PostgresBinaries, _ archiver: ArchiverCallbacks, logger: Logger,
        time: any TimeSource = SystemClock()
    ) {
        files = server.files
        self.binaries = binaries
        restoreCommand = server.restoreCommand
        self.archiver = archiver
        self.logger = logger
        self.time = time
    }

    /// The maximum number of attempts to archive the missing history files. Several attempts are needed, because a
    /// temporary outage of the archive is indistinguishable from a rejected file.
    var maximumAttempts = 6
    private static let retryDelay: Duration = .seconds(600)
    /// How long PostgreSQL's archiver can keep failing on a history file before the agent gives up and deletes the
    /// file's `.ready` marker.
    var failureTimeout: Duration = .seconds(10)
    /// Returns whether the settings that this value was created with have been replaced. The archive might then be
    /// another one, with history files that a placeholder must not overwrite.
    var isOutdated: @Sendable () async -> Bool = { false }

    /// Runs until the archive is complete, the server has exited, the settings are outdated or the task is cancelled.
    /// `own` is the primary's timeline.
    func run(_ own: Timeline) async {
        guard await waitUntilArchived(own) == .archived else { return }
        async let partial: Void = skipDuplicatePartialSegment()
        for attempt in 1...maximumAttempts {
            if await archiveMissingFiles(own, isLast: attempt == maximumAttempts) || shouldStop { break }
            await time.sleep(until: time.now + Self.retryDelay)
        }
        await partial
    }

    /// An abandoned promotion can have archived a `.partial` segment with the same name. An archive that refuses the second one
    /// would get no later WAL. The first segment of the new timeline has the same records.
    private func skipDuplicatePartialSegment() async {
        guard let restoreCommand else { return }
        let backlog = OfflineWALArchiver(files: files, binaries: binaries, logger: logger)
        while !shouldStop, let file = await backlog.pendingFiles().first(where: { $0.hasSuffix(".partial") }) {
            if await archiver.failedFile() == file,
                await binaries.isArchived(
                    file, using: restoreCommand, in: files.dataDirectory, as: .archivedSegment,
                    by: time.now + Self.restoreTimeout) == true,
                await backlog.markDone(file)
            {
                logger.info("not archiving \(file), because the archive has that file from an earlier promotion")
                return await archiver.wake()
            }
            await time.sleep(until: time.now + .seconds(2))
        }
    }

    private var shouldStop: Bool { Task.isCancelled || archiver.hasServerExited() }

    /// Makes one attempt to archive the missing files. Returns false if another attempt is needed.
    private func archiveMissingFiles(_ own: Timeline, isLast: Bool) async -> Bool {
        let files = files
        let older = await offPool { () -> [(timeline: Timeline, isLeftOut: Bool, mark: HistoryArchiveStatus?)] in
            HistoryFile.timelines(in: files.walDirectory).filter { $0 < own }.sorted(by: >).compactMap { timeline in
                guard let found = HistoryFile.read(timeline, in: files.walDirectory) else { return nil }
                let mark = HistoryArchiveStatus.read(timeline, in: files.archiveStatusDirectory)
                return (timeline, SkippedTimelines.isPlaceholder(found.history), mark)
            }
        }
        if older.isEmpty { return true }
        // Check that `restore_command` works by fetching the current timeline's history file, which is known to be
        // archived. Without this check, a failed fetch would not prove that a file is missing.
        let canQueryArchive = await isInArchive(own) == true
        var hasPredecessor = false
        for (timeline, isLeftOut, mark) in older where isLeftOut || canQueryArchive && !hasPredecessor {
            if shouldStop { return true }
            switch canQueryArchive ? await isInArchive(timeline) : nil {
            case true?:
                if !isLeftOut { hasPredecessor = true }
                continue
            // The archive cannot be queried, so submit only files that are certain to be missing. These are the
            // placeholders for skipped timelines that are not marked `.done`.
            case nil where mark == .done || !isLeftOut: continue
            case false?, nil: break
            }
            if await isOutdated() { return true }
            switch await submitToArchiver(timeline) {
            case .archived:
                logger.info(
                    """
                    archived timeline history file \(fileName(timeline)), which is required for recovery to the \
                    latest timeline
                    """
                )
            case .refused:
                logger.warning(
                    """
                    could not archive timeline history file \(fileName(timeline)); without this file, recovery from \
                    the archive stops before timeline \(timeline). HINT: If the file is not in the archive, copy it \
                    there from "\(files.walDirectory)".
                    """
                )
                if !isLast { return false }
            case .stopped: return true
            }
        }
        return true
    }

    private func fileName(_ timeline: Timeline) -> String { HistoryFile.path(of: timeline, in: "").fileName }

    // MARK: Submitting files to the archiver

    private enum Outcome { case archived, refused, stopped }

    private func submitToArchiver(_ timeline: Timeline) async -> Outcome {
        let files = files
        do throws(FileError) {
            try await changeFileUnlessJobCancelled(files.archiveStatusDirectory) { () throws(FileError) in
                _ = try ServerFileWriter(files: files).createEmptyFileIfMissing(
                    HistoryArchiveStatus.ready.path(timeline, in: files.archiveStatusDirectory))
            }
        } catch {
            logger.warning(
                "could not mark timeline history file \(fileName(timeline)) as ready for archiving: \(error)")
            return .refused
        }
        await archiver.wake()
        let outcome = await waitUntilArchived(timeline, mayRefuse: true)
        if outcome == .refused {
            _ = try? await changeFileUnlessJobCancelled(files.archiveStatusDirectory) { () throws(FileError) in
                try HistoryArchiveStatus.ready.remove(timeline, in: files.archiveStatusDirectory)
            }
            await archiver.wake()
        }
        return outcome
    }

    /// Waits until the timeline's history file has been archived. Returns `stopped` if the task is cancelled, the
    /// server exits or archiving is off.
    private func waitUntilArchived(_ timeline: Timeline, mayRefuse: Bool = false) async -> Outcome {
        let status = files.archiveStatusDirectory
        var pause = Duration.milliseconds(100)
        var failingSince: Moment?
        while !shouldStop {
            switch await offPool({ () -> HistoryArchiveStatus? in HistoryArchiveStatus.read(timeline, in: status) }) {
            case .done: return .archived
            case nil: return .stopped
            case .ready: break
            }
            if mayRefuse, pause >= .seconds(1), await archiver.failedFile() == fileName(timeline) {
                if let since = failingSince, time.now - since >= failureTimeout { return .refused }
                failingSince = failingSince ?? time.now
            } else {
                failingSince = nil
            }
            await time.sleep(until: time.now + pause)
            pause = min(pause * 2, mayRefuse ? .seconds(1) : .seconds(5))
        }
        return .stopped
    }

    // MARK: Querying the archive

    private static let restoreTimeout: Duration = .seconds(30)

    /// Returns whether the archive has the timeline's history file, or nil if that cannot be determined. A result of
    /// false is not proof, because `restore_command` also fails for many reasons other than a missing file.
    private func isInArchive(_ timeline: Timeline) async -> Bool? {
        guard let restoreCommand else { return nil }
        return await binaries.isArchived(
            fileName(timeline), using: restoreCommand, in: files.dataDirectory, as: .archivedHistory,
            by: time.now + Self.restoreTimeout)
    }
}

extension TimelineHistoryArchiver.ArchiverCallbacks {
    /// Creates the callbacks for a running server. `local` is the connection string for that server.
    init(_ postmaster: Postmaster, _ local: ConnectionString, time: any TimeSource = SystemClock()) {
        let lastFailure = """
            SELECT last_failed_wal FROM pg_catalog.pg_stat_archiver
            WHERE last_failed_time > COALESCE(last_archived_time, '-infinity')
            """
        wake = { try? postmaster.reload() }
        failedFile = {
            try? await SQLConnection.queryOnce(local, lastFailure, by: time.now + .seconds(3), time: time).first?[0]
        }
        hasServerExited = { postmaster.hasExited }
    }
}
