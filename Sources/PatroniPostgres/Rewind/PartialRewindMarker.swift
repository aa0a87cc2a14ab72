// Records that pg_rewind might have replaced only some files of the data directory.

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import SystemPackage

/// A partly rewound directory mixes the files of two servers, but still has a valid control file, so PostgreSQL would
/// start on it.
///
/// The marker is a copy of that control file followed by the source's timeline, and applies only while the control file
/// is unchanged. pg_rewind updates the control file last, so a completed rewind, a new base backup and a restore all
/// invalidate the marker. The exception is PostgreSQL 13, whose pg_rewind first copies the source's control file like any
/// other file.
struct PartialRewindMarker: Sendable {
    static let startFailure = JobFailure(
        """
        pg_rewind did not complete, so the data directory might be inconsistent. HINT: Unless another rewind succeeds, \
        run "patronictl reinit".
        """)
    static let changedSourceFailure = JobFailure(
        "cannot complete an interrupted rewind, because the source is on a different timeline now")

    let dataDirectory: FilePath

    /// pg_rewind deletes the first file before it has finished, and the directory of the second might be read-only.
    private var paths: [FilePath] {
        [dataDirectory.appending("patroni.rewinding"), dataDirectory.appendingSuffix(".rewinding")]
    }

    /// Throws if the directory might be partly rewound.
    func requireCompleteData() async throws(JobFailure) {
        if try await perform({ () throws(FileError) in try applicableContents() }) != nil { throw Self.startFailure }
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

    /// Sets the marker while `rewind` runs, and keeps it if pg_rewind has stopped after it could have changed a file.
    ///
    /// Only the same source timeline can complete a partial rewind. pg_rewind copies the blocks that the two WALs
    /// mention, so it would not replace blocks that an earlier run took from another history.
    ///
    /// - Throws: The reason why `rewind` has not run.
    func protect(from source: Timeline, _ rewind: () async throws(ProgramError) -> ProgramResult)
        async throws(JobFailure) -> Result<ProgramResult, ProgramError>
    {
        let previous = try await perform { () throws(FileError) in try applicableContents() }
        let control = try await perform { () throws(FileError) in try readControlFile() }
        let contents = control + Array("\(source)".utf8)
        if let previous, previous != contents {
            throw !control.isEmpty && previous.starts(with: control) ? Self.changedSourceFailure : Self.startFailure
        }
        try await perform { () throws(FileError) in try write(contents) }
        let result = await Result.of { () async throws(ProgramError) -> ProgramResult in try await rewind() }
        let isPartial = previous != nil || Self.mightHaveStoppedMidway(result)
        await offPool { if isPartial { try? write(contents) } else { remove() } }
        return result
    }

    private static func mightHaveStoppedMidway(_ result: Result<ProgramResult, ProgramError>) -> Bool {
        switch result {
        case .success(let run):
            if case .signalled = run.termination { return true }
            // pg_rewind prints this line before its first change.
            return !run.isSuccess && (run.output + run.errorOutput).contains("rewinding from last common checkpoint")
        case .failure(.cancelled), .failure(.timedOut): return true
        case .failure: return false
        }
    }

    private func perform<Value: Sendable>(_ body: @escaping @Sendable () throws(FileError) -> Value)
        async throws(JobFailure) -> Value
    {
        do throws(FileError) { return try await offPool(body) } catch {
            throw JobFailure("could not access the record of an incomplete rewind: \(error)")
        }
    }

    private func applicableContents() throws(FileError) -> [UInt8]? {
        for path in paths where FileReading.exists(path) {
            let (contents, control) = (try FileReading.bytes(path), try readControlFile())
            if contents.starts(with: control) || mightBeCopyFromSource(control) { return contents }
        }
        return nil
    }

    /// The source of a rewind is a running primary. A base backup has such a control file too, but also a
    /// `backup_label`. pg_rewind can have truncated `PG_VERSION`.
    private func mightBeCopyFromSource(_ control: [UInt8]) -> Bool {
        let (stateOffset, inProduction) = (16, UInt8(6))
        return (DataDirectoryVersion.read(dataDirectory) ?? 13) < 14
            && control.dropFirst(stateOffset).first == inProduction
            && !UnconfirmedCloneMarker.hasBackupLabel(in: dataDirectory)
    }

    private func readControlFile() throws(FileError) -> [UInt8] {
        try FileReading.bytes(dataDirectory.appending("global/pg_control"))
    }

    /// Throws only if no copy of the marker could be written.
    private func write(_ contents: [UInt8]) throws(FileError) {
        var errors: [FileError] = []
        for path in paths {
            do throws(FileError) { try AtomicFile.write(path, contents) } catch { errors.append(error) }
        }
        if errors.count == paths.count, let first = errors.first { throw first }
    }

    private func remove() {
        for path in paths { try? FileTree.remove(path) }
    }
}
