// A marker file that records a clone in progress and its target directories. pg_basebackup fills tablespace and WAL
// directories before the data directory, so after a failed clone only the marker shows which directories to clean up.
// All functions perform blocking I/O.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// A marker file that exists next to the data directory while a clone is in progress.
struct CloneMarker: Sendable, Hashable {
    /// The clone's tablespace and WAL directories. Only directories that were empty before the clone are listed, so all
    /// their files belong to the clone.
    var directories: [ExternalDirectory] = []

    private static let header = """
        # Patroni is cloning a replica into the data directory (the path of this file without ".copying").
        # This file is removed when the clone is complete.

        """

    static func path(_ data: FilePath) -> FilePath { data.appendingSuffix(".copying") }

    /// Reads the marker file. Returns nil if there is none. The file can be missing even during a clone, because it
    /// often cannot be created when the data directory is a mount point.
    static func read(_ data: FilePath) -> CloneMarker? {
        guard let text = try? FileReading.text(path(data)) else { return nil }
        return CloneMarker(
            directories: text.splitAtLineFeeds().compactMap { line in
                let parts = line.split(separator: " ", maxSplits: 1)
                guard parts.count == 2, let kind = ExternalDirectory.Kind(rawValue: String(parts[0])) else {
                    return nil
                }
                return ExternalDirectory(kind: kind, path: FilePath(String(parts[1])))
            })
    }

    func write(_ data: FilePath) throws(FileError) {
        let lines = directories.filter { !$0.path.string.unicodeScalars.contains("\n") }.map {
            "\($0.kind.rawValue) \($0.path)\n"
        }
        try AtomicFile.write(Self.path(data), Self.header + lines.joined())
    }

    static func remove(_ data: FilePath) throws(FileError) { try DurableFile.remove(path(data)) }
}
