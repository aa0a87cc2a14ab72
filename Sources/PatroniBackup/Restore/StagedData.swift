// Swaps the data that a restore has staged with the data directory. All functions block.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniMajorUpgrade
import PatroniPlatform
import PatroniPostgres
import PatroniSupport
import SystemPackage

/// A record that the staged data is complete. The restore plan in the DCS determines whether that data is activated
/// or discarded.
///
/// The staged and the previous data have the same version, so their tablespace files have the same names. Each
/// directory other than the data directory therefore keeps them in a subdirectory of the tablespace's location, which
/// has the name of that directory.
struct StagedData: Sendable, Hashable, Codable {
    /// The first timeline of the restore that the data belongs to.
    var timeline: Timeline
    /// The name of the directory with the staged data.
    var directory: String
    /// The name that the data directory receives. Once it is recorded, the swap can only be completed.
    var previousDirectory: String?
    /// The target of the `pg_wal` symbolic link.
    var walDirectory: String?
    /// The size of the databases. Only the leader records it.
    var bytes: Int64?

    private enum CodingKeys: String, CodingKey {
        case timeline, directory, bytes, previousDirectory = "previous_directory", walDirectory = "wal_directory"
    }

    static func recordPath(in layout: UpgradeLayout) -> FilePath { layout.workspace.path.appending("staged") }

    /// Returns nil if there is no record.
    static func read(in layout: UpgradeLayout) throws(FileError) -> StagedData? {
        guard try FileReading.kind(recordPath(in: layout)) != nil else { return nil }
        return try? JSON.parse(try FileReading.text(recordPath(in: layout))).decoded(StagedData.self)
    }

    func write(in layout: UpgradeLayout) throws(FileError) {
        try AtomicFile.write(Self.recordPath(in: layout), ((try? JSON(encoding: self)) ?? .null).text())
        try DurableFile.syncDirectory(layout.dataDirectory.parent)
    }

    /// Does everything that can fail for lack of space or permissions, without changing the stopped server's data.
    mutating func prepareSwap(for server: LocalServer) throws(FileError) {
        let layout = UpgradeLayout(restoring: server.settings.dataDirectory, staged: directory)
        let staged = layout.newClusterStagingDirectory
        try requireFreeTablespaceLocations(layout)
        try Self.requireTablespaceFiles(of: staged)
        try MemberConfiguration(server: server, layout: layout).copyAuxiliaryFiles(to: staged)
        for file in AgentFile.allCases where !file.outlastsData { try DurableFile.remove(file.path(in: staged)) }
        try removeSupersededSlots(of: staged, replacing: layout.dataDirectory)
        try FileOwnership.setMode(try FileOwnership.of(layout.dataDirectory)?.mode ?? 0o700, of: staged)
        walDirectory = try ExternalWALDirectory(layout).copyOldWALToWorkspace()?.string
        try write(in: layout)
    }

    /// In an undo, `staged` still has its slots. If the live data has a slot of the same name, its consumer has
    /// followed the other branch and cannot continue.
    private func removeSupersededSlots(of staged: FilePath, replacing live: FilePath) throws(FileError) {
        for name in try FileReading.entryNames(in: live.appending("pg_replslot")) {
            try FileTree.remove(staged.appending("pg_replslot").appending(name))
        }
        try DurableFile.syncDirectory(staged.appending("pg_replslot"))

    }

    /// Throws if a tablespace of `data` has lost its files, because PostgreSQL would start without them.
    static func requireTablespaceFiles(of data: FilePath) throws(FileError) {
        let version = DataDirectoryVersion.read(data)
        for tablespace in try tablespaces(of: data) {
            let names = try FileReading.entryNames(in: tablespace.path)
            if names.contains(where: { tablespace.isClusterFile($0, version: version) }) { continue }
            throw FileError("find the files of a tablespace in", tablespace.path, .system(.init(ENOENT)))
        }
    }

    /// A tablespace that the live data does not have might be in use by another cluster.
    private func requireFreeTablespaceLocations(_ layout: UpgradeLayout) throws(FileError) {
        let own = try layout.externalDirectories(.tablespace)
        for tablespace in try Self.tablespaces(of: layout.newClusterStagingDirectory) {
            let location = FileReading.resolvingLinksInExistingPart(of: tablespace.path.parent)
            for name in own.contains(location) ? [] : try FileReading.entryNames(in: tablespace.path) {
                let target = location.appending(name)
                guard FileReading.exists(target), try !FileReading.entryNames(in: target).isEmpty else { continue }
                throw FileError("move a restored tablespace to", target, .system(.init(ENOTEMPTY)))
            }
        }
    }

    /// Makes the staged data the data directory, and returns the directory with the previous data. This method can be
    /// repeated after an interruption at any point. `name` is used if the swap has not begun yet.
    mutating func swap(with dataDirectory: FilePath, keepingAs name: String) throws(FileError) -> FilePath {
        let layout = UpgradeLayout(restoring: dataDirectory, staged: directory)
        let (live, staged) = (layout.dataDirectory, layout.newClusterStagingDirectory)
        let previous = live.parent.appending(previousDirectory ?? name)
        previousDirectory = previous.fileName
        try write(in: layout)
        if try FileReading.kind(staged) != nil {
            if try FileReading.kind(previous) == nil { try DurableFile.move(live, to: previous) }
            try OwnershipMarker(of: previous).create()
            for tablespace in try Self.tablespaces(of: previous) where tablespace.path.fileName != previous.fileName {
                let location = FileReading.resolvingLinksInExistingPart(of: tablespace.path)
                try Self.move(tablespace, of: previous, to: location.appending(previous.fileName), layout)
            }
            for tablespace in try Self.tablespaces(of: staged) where tablespace.path.fileName == directory {
                try Self.move(tablespace, of: staged, to: tablespace.path.parent, layout)
            }
            for tablespace in try Self.tablespaces(of: staged) { rmdir(tablespace.path.appending(directory).string) }
            if let walDirectory {
                try ExternalWALDirectory(layout)
                    .replaceOldWALWithNew(in: FilePath(walDirectory), oldDataDirectory: previous)
            }
            try? FileTree.remove(AgentFile.walReserve.path(in: previous))
            try DurableFile.remove(OwnershipMarker(of: staged).path)
            try DurableFile.move(staged, to: live)
        }
        try DurableFile.remove(Self.recordPath(in: layout))
        try RestoreWorkspace(layout).remove()
        return previous
    }

    static func tablespaces(of data: FilePath) throws(FileError) -> [ExternalDirectory] {
        try ExternalDirectory.all(of: data).filter { $0.kind == .tablespace && $0.link != nil }
    }

    /// Moves the tablespace's files, and then replaces its link atomically. A link to `target` therefore proves that
    /// the files have been moved.
    private static func move(
        _ tablespace: ExternalDirectory, of data: FilePath, to target: FilePath, _ layout: UpgradeLayout
    ) throws(FileError) {
        guard let link = tablespace.link else { return }
        if !FileReading.exists(target) {
            try FileTree.create(target, mode: try FileOwnership.of(tablespace.path)?.mode ?? 0o700)
        }
        let version = DataDirectoryVersion.read(data)
        for name in try FileReading.entryNames(in: tablespace.path)
        where tablespace.isClusterFile(name, version: version) {
            try DurableFile.move(tablespace.path.appending(name), to: target.appending(name))
        }
        try DurableFile.syncDirectory(tablespace.path)
        let newLink = layout.workspace.path.appending("link")
        unlink(newLink.string)
        if symlink(target.string, newLink.string) != 0 { throw FileError("create symbolic link", newLink, .last) }
        try DurableFile.move(newLink, to: link)
    }
}
