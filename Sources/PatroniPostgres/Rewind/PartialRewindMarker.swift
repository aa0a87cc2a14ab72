// Records that pg_rewind might have replaced only some files of the data directory.

import Logging
import PatroniPlatform
import SystemPackage

/// A partly rewound directory mixes the files of two servers, but still has a valid control file, so PostgreSQL would
/// start on it.
///
/// The marker is a copy of that control file, and applies only while the two are equal. pg_rewind updates the control
/// file last, so a completed rewind, a new base backup and a restore all invalidate the marker.
struct PartialRewindMarker: Sendable {
    let dataDirectory: FilePath

    /// pg_rewind deletes the first file before it has finished, and the directory of the second might be read-only.
    private var paths: [FilePath] {
        [dataDirectory.appending("patroni.rewinding"), dataDirectory.appendingSuffix(".rewinding")]
    }

    /// Returns whether the directory might be partly rewound, and removes an obsolete marker. This call blocks.
    func check() -> Bool {
        let markers = paths.compactMap { try? FileReading.bytes($0) }
        if markers.isEmpty { return false }
        if readControlFile().map({ markers.contains($0) }) ?? true { return true }
        remove()
        return false
    }

    /// Sets the marker while `rewind` runs, and keeps it if pg_rewind has stopped after it could have changed a file.
    func protect(
        logger: Logger, _ rewind: () async throws(ProgramError) -> ProgramResult
    ) async throws(ProgramError) -> ProgramResult {
        let (wasPartial, control) = await offPool { (check(), readControlFile() ?? []) }
        await offPool { write(control, logger) }
        let result = await Result.of { () async throws(ProgramError) -> ProgramResult in try await rewind() }
        let isPartial = wasPartial || Self.mightHaveStoppedMidway(result)
        await offPool { if isPartial { write(control, logger) } else { remove() } }
        return try result.get()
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

    private func readControlFile() -> [UInt8]? { try? FileReading.bytes(dataDirectory.appending("global/pg_control")) }

    private func write(_ control: [UInt8], _ logger: Logger) {
        let written = paths.filter { (try? AtomicFile.write($0, control)) != nil }
        if written.isEmpty {
            logger.warning("could not write \"patroni.rewinding\", which records an incomplete rewind")
        }
    }

    private func remove() {
        for path in paths { try? FileTree.remove(path) }
    }
}
