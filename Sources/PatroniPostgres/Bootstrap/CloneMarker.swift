// A marker file that records a clone in progress and its target directories. pg_basebackup fills tablespace and WAL
// directories before the data directory, so after a failed clone only the marker shows which directories to clean up.
// All synchronous functions perform blocking I/O.

import PatroniPlatform
import PatroniPorts
import PatroniSupport
import SystemPackage

/// A marker file that exists next to the data directory while a clone or a bootstrap is in progress. It is removed only
/// when the new files are on disk.
struct CloneMarker: Sendable, Hashable {
    /// The clone's tablespace and WAL directories. Only directories that were empty before the clone are listed, so all
    /// their files belong to the clone.
    var directories: [ExternalDirectory] = []
    /// The boot in which the clone began. Earlier releases do not record it.
    var bootID: String?

    private static let bootPrefix = "boot "

    private static let header = """
        # Patroni is cloning a replica into the data directory (the path of this file without ".copying").
        # This file is removed when the clone is complete.

        """

    static func path(_ data: FilePath) -> FilePath { data.appendingSuffix(".copying") }

    /// Reads the marker file. Returns nil if there is none. The file can be missing even during a clone, because it
    /// often cannot be created when the data directory is a mount point.
    static func read(_ data: FilePath) -> CloneMarker? {
        guard let text = try? FileReading.text(path(data)) else { return nil }
        let lines = text.splitAtLineFeeds()
        return CloneMarker(
            directories: lines.compactMap { line in
                let parts = line.split(separator: " ", maxSplits: 1)
                guard parts.count == 2, let kind = ExternalDirectory.Kind(rawValue: String(parts[0])) else {
                    return nil
                }
                return ExternalDirectory(kind: kind, path: FilePath(String(parts[1])))
            }, bootID: lines.first { $0.hasPrefix(bootPrefix) }.map { String($0.dropFirst(bootPrefix.count)) })
    }

    func write(_ data: FilePath) throws(FileError) {
        let lines = directories.filter { !$0.path.string.unicodeScalars.contains("\n") }.map {
            "\($0.kind.rawValue) \($0.path)\n"
        }
        let boot = bootID.map { "\(Self.bootPrefix)\($0)\n" } ?? ""
        try AtomicFile.write(Self.path(data), Self.header + lines.joined() + boot)
    }

    /// Writes the marker for a clone that begins now.
    static func begin(_ data: FilePath, directories: [ExternalDirectory] = []) throws(FileError) {
        // Create the parent directory, as pg_basebackup would. Skip this when running as root, because the PostgreSQL
        // user would not own the directory.
        if SystemInfo.userID != 0 { try FileTree.create(data.parent, mode: 0o755) }
        // A method with `keep_data` continues with the files of an earlier boot, which stay incomplete if it fails.
        try CloneMarker(directories: directories, bootID: read(data)?.bootID ?? BootID.current).write(data)
    }

    /// Whether a reboot has interrupted a clone. Any of its files might then be incomplete.
    static func isFromEarlierBoot(_ data: FilePath) -> Bool {
        guard let recorded = read(data)?.bootID, let current = BootID.current else { return false }
        return recorded != current && !isReplacedSinceBoot(data)
    }

    /// Whether an operator has restored the directory in this boot. A clone by the agent would have written the marker too.
    private static func isReplacedSinceBoot(_ data: FilePath) -> Bool {
        guard let boot = ProcessTable.bootTime, let marked = FileReading.modificationTime(path(data)),
            let written = FileReading.modificationTime(data.appending("global"))
        else { return false }
        return marked < boot && boot < written
    }

    /// Flushes the files of a clone that has finished after its agent had exited, and removes its marker.
    static func completeOrphanedClone(in data: FilePath) async throws(JobFailure) {
        guard await offPool({ FileReading.exists(path(data)) }) else { return }
        do throws(FileError) { try await DataDirectorySync.run(in: data) } catch {
            throw JobFailure("could not flush the new data directory: \(error)")
        }
        await offPool { () -> Void in try? remove(data) }
    }

    static func remove(_ data: FilePath) throws(FileError) {
        guard FileReading.exists(path(data)) else { return }
        try DurableFile.remove(path(data))
        try DurableFile.syncDirectory(data.parent)
    }
}
