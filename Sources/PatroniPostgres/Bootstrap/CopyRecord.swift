// Notes that a copy begins: pg_basebackup fills folders outside of the data directory first, and when it breaks nothing in the
// data directory tells of them. Blocking.

import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The file beside the data directory that says "a copy is under way", as long as one is.
struct CopyRecord: Sendable, Hashable {
    /// Folders that the copy fills and that held nothing before: what is in them afterwards is the copy's.
    var folders: [OutsideFolder] = []

    private static let header =
        "# Patroni copies a database into the directory of this name. This file goes when that is done.\n"

    static func path(_ data: FilePath) -> FilePath { data.appendingSuffix(".copying") }

    /// Nil when no copy is under way, or when it could not be written down: a volume is often mounted at the data directory.
    static func read(_ data: FilePath) -> CopyRecord? {
        guard let text = try? FileReading.text(path(data)) else { return nil }
        return CopyRecord(
            folders: text.splitAtLineFeeds().compactMap { line in
                let parts = line.split(separator: " ", maxSplits: 1)
                guard parts.count == 2, let kind = OutsideFolder.Kind(rawValue: String(parts[0])) else { return nil }
                return OutsideFolder(kind: kind, path: FilePath(String(parts[1])))
            })
    }

    func write(_ data: FilePath) throws(FileError) {
        let lines = folders.filter { !$0.path.string.unicodeScalars.contains("\n") }.map {
            "\($0.kind.rawValue) \($0.path)\n"
        }
        try AtomicFile.write(Self.path(data), Self.header + lines.joined())
    }

    static func remove(_ data: FilePath) throws(FileError) { try DurableFile.remove(path(data)) }
}
