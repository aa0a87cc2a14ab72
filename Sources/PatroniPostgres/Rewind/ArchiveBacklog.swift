// Archives the WAL that a primary had not archived when it became a replica.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// A replica neither archives its `.ready` files nor keeps them, and the new primary considers the streamed ones archived.
/// While the marker file exists, the replica keeps all WAL and the agent runs `archive_command`.
///
/// The `.ready` files of another replica are ignored. They can be copies of the primary's, and many commands refuse to
/// archive a file twice.
@PostgresActor
final class ArchiveBacklog {
    private enum Ending {
        case done
        case abandoned(String)
    }

    /// The value of `wal_keep_size` in megabytes that keeps all WAL.
    nonisolated static let unlimitedKeepSize = String(Int32.max)
    private static let pollInterval = Duration.seconds(5)

    /// On a volume that is nearly full, the backlog is discarded if the archive has accepted no file for this long. A command
    /// that has not failed might only be slow.
    private var outageTimeout: Duration { .seconds(hasFailed ? 60 : 900) }

    /// How long a file that a crash might have interrupted is retried, once no other file is pending.
    private static let interruptedFileTimeout = Duration.seconds(30)

    private let base: BaseComponents
    private let formerPrimary: FormerPrimaryRecovery
    private var monitoredPID: Int32?
    private var isPrimary = false
    private var attempt: Task<Void, Never>?
    private var ending: Ending?
    /// Whether an attempt has failed since `lastProgress`.
    private var hasFailed = false
    private var lastProgress = Moment(nanoseconds: 0)
    /// Whether the archive has accepted a later file or returned a copy of the interrupted one, and so is not just down.
    private var hasArchiveResponded = false
    /// The interrupted file, if it is the only one that a working archive has not accepted.
    private var refused: (file: String, since: Moment)?

    init(_ base: BaseComponents, formerPrimary: FormerPrimaryRecovery) {
        (self.base, self.formerPrimary) = (base, formerPrimary)
    }

    /// This call blocks.
    nonisolated static func exists(in files: ServerFiles) -> Bool { FileReading.exists(marker(in: files)) }

    private nonisolated static func marker(in files: ServerFiles) -> FilePath {
        AgentFile.archiveBacklog.path(in: files.dataDirectory)
    }

    /// Call it before a former primary starts as a replica. After a crash, the marker names the file that PostgreSQL might
    /// have been archiving.
    static func keepIfNeeded(in files: ServerFiles, hasCrashed: Bool, binaries: PostgresBinaries, log: Logger) async {
        guard let first = await OfflineWALArchiver(files: files, binaries: binaries, logger: log).pendingFiles().first
        else { return }
        do throws(FileError) {
            try await offPool { () throws(FileError) in try AtomicFile.write(marker(in: files), hasCrashed ? first : "")
            }
        } catch { log.warning("could not keep the WAL that has not been archived: \(error)") }
    }

    /// Call it after a shutdown. Like a primary's shutdown, it waits for the file that is being archived.
    static func waitForCurrentFile(of instance: LocalInstance, log: Logger, by deadline: Moment) async {
        let files = ServerFiles(instance.settings)
        guard await offPool(by: deadline, { exists(in: files) }) == true else { return }
        await OfflineWALArchiver(files: files, binaries: instance.binaries, logger: log).waitForCurrentFile(
            by: deadline)
    }

    /// Works on the backlog in the background, for as long as the server runs.
    func record(_ running: RunningServer?) {
        guard let running, let postmaster = base.tracker.runningPostmaster else { return }
        isPrimary = running.isPrimary
        guard exchange(&monitoredPID, with: postmaster.pid) != postmaster.pid else { return }
        // The task must outlast the job or cycle that has observed the server.
        Task.detached { await self.run(on: postmaster) }
    }

    private var archiver: OfflineWALArchiver {
        OfflineWALArchiver(
            files: ServerFiles(base.instance.settings), binaries: base.instance.binaries, logger: base.log)
    }

    private func run(on postmaster: Postmaster) async {
        let files = archiver.files
        guard await offPool({ Self.exists(in: files) }) else { return }
        (ending, hasFailed, hasArchiveResponded, refused) = (nil, false, false, nil)
        lastProgress = base.time.now
        while await !postmaster.process.waitForExit(by: base.time.now + Self.pollInterval, time: base.time) {
            if let (file, since) = refused, isPrimary || base.time.now - since >= Self.interruptedFileTimeout {
                await setAside(file)
            }
            // A primary archives the files itself.
            if isPrimary { ending = .done }
            let isArchiveDown = base.time.now - lastProgress >= outageTimeout
            if ending == nil, isArchiveDown, await offPool({ Self.isVolumeNearlyFull(files) }) {
                ending = .abandoned("the archive accepts no file, and the volume is nearly full")
            }
            if ending != nil {
                if await release(files) { return }
            } else if attempt == nil {
                attempt = Task {
                    await archivePendingFiles()
                    attempt = nil
                }
            }
        }
        attempt?.cancel()
    }

    /// The margin must last until the next restartpoint has removed the WAL. This call blocks.
    private nonisolated static func isVolumeNearlyFull(_ files: ServerFiles) -> Bool {
        guard let space = try? FileSystemSpace.at(files.walDirectory) else { return false }
        return space.availableBytes < min(space.totalBytes / 10, 10 << 30)
    }

    private func archivePendingFiles() async {
        let sql = "SELECT pg_catalog.current_setting('archive_mode'), pg_catalog.current_setting('archive_command')"
        let (login, time) = (base.connections.settings.localConnection(.patroni), base.time)
        guard let row = try? await SQLConnection.queryOnce(login, sql, by: time.now + .seconds(10), time: time).first
        else { return }
        guard row[0] == "on" else { return ending = .done }
        guard let command = row[1], !command.isEmpty else { return ending = .abandoned("archive_command is not set") }
        let (archiver, pending) = (archiver, await archiver.pendingFiles())
        let interrupted = await offPool { try? FileReading.text(Self.marker(in: archiver.files)) }
        let archivable = await formerPrimary.filesInLeaderHistory(among: pending)
        var isInterruptedFileRefused = false
        for file in archivable {
            guard !isPrimary, ending == nil else { return }
            let result = try? await archiver.result(of: command, for: file, by: .distantFuture)
            let isIdentical = result?.isSuccess == true ? true : await markDoneIfArchived(file)
            if isIdentical != nil { hasArchiveResponded = true }
            if isIdentical == true {
                (lastProgress, hasFailed) = (base.time.now, false)
                continue
            }
            await recordFailure(result, on: file)
            guard file == interrupted else { return refused = nil }
            isInterruptedFileRefused = true
        }
        refused = isInterruptedFileRefused && hasArchiveResponded ? refused ?? interrupted.map { ($0, time.now) } : nil
        guard !isInterruptedFileRefused, archivable == pending else { return }
        base.log.info("archived the WAL that was left from this member's time as the primary")
        ending = .done
    }

    /// A crash can precede the `.done` file of a complete copy, and many commands refuse to archive a file twice.
    /// Returns false if the archive's copy differs, and nil if the archive has returned none.
    private func markDoneIfArchived(_ file: String) async -> Bool? {
        guard let version = base.instance.version, let command = base.instance.server(version: version).restoreCommand
        else { return nil }
        let files = archiver.files
        let isArchived = try? await base.instance.binaries.inspectArchivedFile(
            file, using: command, in: files.dataDirectory, as: .archivedSegment, by: base.time.now + .seconds(60)
        ) { copy in
            try? FileReading.bytes(copy, limit: 1 << 30)
                == FileReading.bytes(files.walDirectory.appending(file), limit: 1 << 30)
        }
        return isArchived == true ? await archiver.markDone(file) : isArchived
    }

    /// The archive probably has a copy, which might be incomplete. The file would otherwise keep all WAL on this member, and
    /// block its archiver after a promotion.
    private func setAside(_ file: String) async {
        refused = nil
        let original = archiver.files.walDirectory.appending(file)
        let copy = original.appendingSuffix(".unarchived")
        guard await archiver.pendingFiles().contains(file) else { return }
        do throws(FileError) {
            try await offPool { () throws(FileError) in
                try AtomicFile.write(copy, FileReading.bytes(original, limit: 1 << 30))
            }
        } catch { return base.log.warning("\(error)") }
        guard await archiver.markDone(file) else { return }
        base.log.error(
            """
            could not archive \(file), whose archiving a crash might have interrupted. HINT: Compare the archive's file with \
            "\(copy)", and replace it if they differ. Alternatively, take a new backup.
            """)
    }

    private func recordFailure(_ result: ProgramResult?, on file: String) async {
        if Task.isCancelled { return }
        if base.instance.settings.backup?.isManaged == true,
            result?.termination.status == MemberBackupSettings.otherOwnerStatus
        {
            return ending = .abandoned("another cluster has taken over the stanza")
        }
        if !exchange(&hasFailed, with: true) {
            let reason = result?.errorSummary ?? "archive_command has not finished"
            base.log.warning("could not archive \(file), will keep the WAL and retry: \(reason)")
        }
        await base.time.sleep(until: base.time.now + Self.pollInterval)
    }

    /// Returns false if it must be repeated.
    private func release(_ files: ServerFiles) async -> Bool {
        guard await offPool({ (try? DurableFile.remove(Self.marker(in: files))) != nil }),
            await base.writer.writeAndReload()
        else { return false }
        if case .abandoned(let reason) = ending {
            base.log.warning("no longer keeping the WAL that this member has not archived: \(reason)")
        }
        return true
    }
}
