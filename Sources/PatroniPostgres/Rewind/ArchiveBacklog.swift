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

    private let base: BaseComponents
    private var monitoredPID: Int32?
    private var isPrimary = false
    private var attempt: Task<Void, Never>?
    private var ending: Ending?
    private var hasLoggedFailure = false

    init(_ base: BaseComponents) { self.base = base }

    /// This call blocks.
    nonisolated static func exists(in files: ServerFiles) -> Bool { FileReading.exists(marker(in: files)) }

    private nonisolated static func marker(in files: ServerFiles) -> FilePath {
        AgentFile.archiveBacklog.path(in: files.dataDirectory)
    }

    /// Call it before a former primary starts as a replica.
    static func keepIfNeeded(in files: ServerFiles, binaries: PostgresBinaries, log: Logger) async {
        if await OfflineWALArchiver(files: files, binaries: binaries, logger: log).pendingFiles().isEmpty { return }
        do throws(FileError) {
            try await offPool { () throws(FileError) in try AtomicFile.write(marker(in: files), "") }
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
        (ending, hasLoggedFailure) = (nil, false)
        while await !postmaster.process.waitForExit(by: base.time.now + Self.pollInterval, time: base.time) {
            // A primary archives the files itself.
            if isPrimary { ending = .done }
            if ending == nil, await offPool({ Self.isVolumeNearlyFull(files) }) {
                ending = .abandoned("the volume is nearly full")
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
        for file in pending {
            guard !isPrimary, ending == nil else { return }
            let result = try? await archiver.result(of: command, for: file, by: .distantFuture)
            if result?.isSuccess != true, await !markDoneIfArchived(file) {
                return await recordFailure(result, on: file)
            }
        }
        base.log.info("archived the WAL that was left from this member's time as the primary")
        ending = .done
    }

    /// A crash can precede the `.done` file of a complete copy, and many commands refuse to archive a file twice.
    private func markDoneIfArchived(_ file: String) async -> Bool {
        guard let version = base.instance.version, let command = base.instance.server(version: version).restoreCommand
        else { return false }
        let files = archiver.files
        let isArchived = try? await base.instance.binaries.inspectArchivedFile(
            file, using: command, in: files.dataDirectory, as: .archivedSegment, by: base.time.now + .seconds(60)
        ) { copy in
            try? FileReading.bytes(copy, limit: 1 << 30)
                == FileReading.bytes(files.walDirectory.appending(file), limit: 1 << 30)
        }
        return isArchived == true ? await archiver.markDone(file) : false
    }

    private func recordFailure(_ result: ProgramResult?, on file: String) async {
        if Task.isCancelled { return }
        if base.instance.settings.backup?.isManaged == true,
            result?.termination.status == MemberBackupSettings.otherOwnerStatus
        {
            return ending = .abandoned("another cluster has taken over the stanza")
        }
        if !exchange(&hasLoggedFailure, with: true) {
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
