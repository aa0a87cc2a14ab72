// Records that pg_rewind might have replaced only some files of the data directory, or might not have flushed them.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import SystemPackage

/// A partly rewound directory mixes the files of two servers, but has a valid control file, so PostgreSQL would start on
/// it. pg_rewind updates the control file before it flushes the other files, so that update does not end the marker.
/// The marker is removed when the files are known to be on disk, or when the data has been replaced.
///
/// The marker has two parts. The *record* is a copy of the original control file, followed by the source's timeline. The
/// *pipe* is a named pipe in the data directory, which is the only kind of file there that pg_rewind does not delete.
/// Its name contains the source's timeline and the boot ID.
struct PartialRewindMarker: Sendable {
    static let startFailure = JobFailure(
        """
        pg_rewind did not complete, so the data directory might be inconsistent. HINT: Unless another rewind succeeds, \
        run "patronictl reinit".
        """)
    static let changedSourceFailure = JobFailure(
        "cannot complete an interrupted rewind, because the source's timeline has changed and this node has rebooted")

    enum State: Sendable, Hashable {
        /// There is no marker, or the data has been replaced.
        case absent
        /// pg_rewind has not reached the control file. Another run can complete the rewind.
        case interrupted(sourceTimeline: String)
        /// pg_rewind has written all files since the last boot, so flushing them completes the rewind.
        case unsynced
        /// pg_rewind has changed the control file, so it cannot run again, but other changes might be missing.
        case unusable
    }

    let dataDirectory: FilePath

    /// pg_rewind deletes the first file before it has finished, and the directory of the second might be read-only.
    private var recordPaths: [FilePath] {
        [AgentFile.partialRewind.path(in: dataDirectory), dataDirectory.appendingSuffix(".rewinding")]
    }
    private static let pipePrefix = "patroni.rewinding_"

    func state() async throws(JobFailure) -> State { try await perform { () throws(FileError) in try readState() } }

    /// Throws if the directory might be partly rewound.
    func requireCompleteData() async throws(JobFailure) {
        switch try await state() {
        case .absent: return
        case .unsynced:
            do throws(FileError) { try await DataDirectorySync.run(in: dataDirectory) } catch {
                throw JobFailure("could not flush the rewound data directory: \(error)")
            }
            await offPool { remove() }
        case .interrupted, .unusable: throw Self.startFailure
        }
    }

    /// Throws if the directory might be partly rewound. Otherwise removes an obsolete marker.
    func allowStart() async throws(JobFailure) {
        try await requireCompleteData()
        try await perform { () throws(FileError) in try RewindTablespaces(dataDirectory: dataDirectory).restore() }
        await offPool { remove() }
    }

    /// Removes the marker if `create` succeeds and has changed the control file. A method with `keep_data` can succeed
    /// without replacing any file.
    func remove<Value>(ifReplacedBy create: () async throws(JobFailure) -> Value) async throws(JobFailure) -> Value {
        let previous = await offPool { try? readControlFile() }
        let result = try await create()
        await offPool { if let control = try? readControlFile(), control != previous { remove() } }
        return result
    }

    /// Sets the marker while `rewind` runs, and keeps it if pg_rewind could have changed a file. After a successful run,
    /// call ``removeAfterSuccess()``.
    ///
    /// pg_rewind copies the blocks that the local WAL mentions, so it would not replace all blocks that an earlier run took
    /// from another history. If the source's timeline has changed, the files of that run are therefore deleted first.
    ///
    /// - Throws: The reason why `rewind` has not run.
    func protect(from source: Timeline, _ rewind: () async throws(ProgramError) -> ProgramResult)
        async throws(JobFailure) -> Result<ProgramResult, ProgramError>
    {
        let previous = try await state()
        var wasInterrupted = false
        if case .interrupted(let timeline) = previous {
            wasInterrupted = true
            if timeline != "\(source)" { try await removeFilesOfEarlierRuns() }
        } else {
            try await requireCompleteData()
        }
        let control = try await perform { () throws(FileError) in try readControlFile() }
        try await perform { () throws(FileError) in try write(control, source, bootID: BootID.current) }
        let result = await Result.of { () async throws(ProgramError) -> ProgramResult in try await rewind() }
        let isPartial = wasInterrupted || Self.mightHaveStoppedMidway(result)
        await offPool {
            let isControlFileChanged = (try? readControlFile()) != control
            guard isPartial || isControlFileChanged else { return remove() }
            // After a failed fsync, the kernel can discard the data and report success for the next fsync.
            let hasFlushFailed = isControlFileChanged && Self.hasExitedWithError(result)
            try? write(control, source, bootID: hasFlushFailed ? nil : BootID.current)
        }
        return result
    }

    /// Call this method when pg_rewind has succeeded and its files are on disk. The marker of an earlier run remains if
    /// this run has found nothing to do.
    func removeAfterSuccess() async {
        await offPool { if let state = try? readState(), state == .unsynced || state == .unusable { remove() } }
    }

    /// The pipe keeps the modification time of the first run. A power failure can lose that of a changed file.
    private func removeFilesOfEarlierRuns() async throws(JobFailure) {
        let isRemoved = try await perform { () throws(FileError) -> Bool in
            guard let pipe = pipeNames.first, let bootID = BootID.current, pipe.hasSuffix("_\(bootID)"),
                let start = FileReading.modificationTime(dataDirectory.appending(pipe)),
                start > ProcessTable.bootTime ?? start
            else { return false }
            try RewoundRelations.remove(in: dataDirectory, modifiedSince: start)
            return true
        }
        if !isRemoved { throw Self.changedSourceFailure }
    }

    private static func mightHaveStoppedMidway(_ result: Result<ProgramResult, ProgramError>) -> Bool {
        switch result {
        case .success(let run):
            // With `--progress`, pg_rewind flushes this line before its first change.
            let isComplete = run.isOutputComplete && run.errorOutput.utf8.count < Rewind.outputLimit
            return !run.isSuccess && (!isComplete || run.errorOutput.contains("need to copy"))
        case .failure(.cancelled), .failure(.timedOut): return true
        case .failure: return false
        }
    }

    private static func hasExitedWithError(_ result: Result<ProgramResult, ProgramError>) -> Bool {
        if case .success(let run) = result, case .exited(let code) = run.termination { code != 0 } else { false }
    }

    private func perform<Value: Sendable>(_ body: @escaping @Sendable () throws(FileError) -> Value)
        async throws(JobFailure) -> Value
    {
        do throws(FileError) { return try await offPool(body) } catch {
            throw JobFailure("could not access the record of an incomplete rewind: \(error)")
        }
    }

    // MARK: Blocking file access

    /// The offset and some values of the cluster state in the control file.
    private enum ControlState {
        static let offset = 16
        static let startingUp: UInt8 = 0
        static let inArchiveRecovery: UInt8 = 5
        static let inProduction: UInt8 = 6
    }

    private func readState() throws(FileError) -> State {
        var records: [[UInt8]] = []
        for path in recordPaths where FileReading.exists(path) { records.append(try FileReading.bytes(path)) }
        let pipe = pipeNames.first?.dropFirst(Self.pipePrefix.count).split(separator: "_").map(String.init)
        if records.isEmpty, pipe == nil { return .absent }
        let control = try readControlFile()
        if !control.isEmpty, let record = records.first(where: { $0.starts(with: control) }) {
            return .interrupted(sourceTimeline: String(decoding: record.dropFirst(control.count), as: UTF8.self))
        }
        if hasLabelOfBaseBackup { return .absent }
        switch control.dropFirst(ControlState.offset).first ?? ControlState.startingUp {
        case ControlState.inArchiveRecovery:
            guard let bootID = pipe?.dropFirst().first, bootID == BootID.current else { return .unusable }
            return .unsynced
        // On PostgreSQL 13, pg_rewind first truncates the control file and copies the source's, like any other file.
        // It can have truncated `PG_VERSION` too.
        case ControlState.startingUp: return .unusable
        case ControlState.inProduction where (DataDirectoryVersion.read(dataDirectory) ?? 13) < 14: return .unusable
        // pg_rewind writes no other state, so the control file is the original one, or belongs to other data.
        default: return records.isEmpty ? .interrupted(sourceTimeline: pipe?.first ?? "") : .absent
        }
    }

    /// A power failure can leave pg_rewind's own `backup_label` empty.
    private var hasLabelOfBaseBackup: Bool {
        let label = (try? FileReading.text(dataDirectory.appending("backup_label"))) ?? ""
        return label.contains("BACKUP METHOD:") && !label.contains("BACKUP METHOD: pg_rewind")
    }

    private var pipeNames: [String] {
        ((try? FileReading.entryNames(in: dataDirectory)) ?? []).filter { $0.hasPrefix(Self.pipePrefix) }
    }

    private func readControlFile() throws(FileError) -> [UInt8] {
        try FileReading.bytes(dataDirectory.appending("global/pg_control"))
    }

    /// Throws only if no copy of the record could be written. Some file systems do not support named pipes.
    private func write(_ control: [UInt8], _ source: Timeline, bootID: String?) throws(FileError) {
        var errors: [FileError] = []
        for path in recordPaths {
            do throws(FileError) { try AtomicFile.write(path, control + "\(source)".utf8) } catch {
                errors.append(error)
            }
        }
        let pipe = dataDirectory.appending("\(Self.pipePrefix)\(source)_\(bootID ?? "")")
        if let existing = pipeNames.first { try? DurableFile.move(dataDirectory.appending(existing), to: pipe) }
        if errors.count == recordPaths.count, let first = errors.first { throw first }
        if mkfifo(pipe.string, 0o600) == 0 { try? DurableFile.syncDirectory(dataDirectory) }
    }

    /// The removal is flushed, because a marker that reappears after a power failure would prevent the start.
    private func remove() {
        for path in recordPaths + pipeNames.map({ dataDirectory.appending($0) }) where FileReading.exists(path) {
            try? FileTree.remove(path)
            try? DurableFile.syncDirectory(path.parent)
        }
    }
}
