// Transfers a WAL directory outside the data directory from the old cluster to the new one. All functions block.

import Glibc
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPostgres
import SystemPackage

/// Moves the old WAL into the old data directory, so that the new cluster can reuse the external WAL directory. The WAL
/// directory cannot simply be renamed, because it is often a mount point. The old WAL cannot stay in a subdirectory
/// either, because pg_basebackup requires an empty WAL directory.
package struct ExternalWALDirectory: Sendable {
    private let layout: UpgradeLayout
    private var savedWALDirectory: FilePath { layout.workspace.path.appending("old-wal") }

    package init(_ layout: UpgradeLayout) { self.layout = layout }

    /// Copies the old WAL into the workspace. Returns the external WAL directory, or nil if `pg_wal` is not a symbolic
    /// link. To shorten write downtime, pass `checkpoint`: only the segments from that checkpoint and those that await
    /// archiving are then copied.
    package func copyOldWALToWorkspace(since checkpoint: LSN? = nil, segmentSize: UInt64 = 1) throws(FileError)
        -> FilePath?
    {
        guard let directory = try layout.externalDirectories(.wal).first else { return nil }
        try Self.copy(from: directory, to: savedWALDirectory) { name in
            guard let checkpoint, name.utf8.count == 24, let high = UInt64(name.dropFirst(8).prefix(8), radix: 16),
                let low = UInt64(name.suffix(8), radix: 16)
            else { return name != AgentFile.walReserve.name }
            let (segment, first) = (high * (0x1_0000_0000 / segmentSize) + low, checkpoint.rawValue / segmentSize)
            // Also keep the two segments after the checkpoint. pg_upgrade has started and stopped the old server again,
            // and that shutdown can switch to another segment.
            return (first...first + 2).contains(segment)
                || FileReading.exists(directory.appending("archive_status").appending(name + ".ready"))
        }
        return directory
    }

    /// Moves the old WAL into `oldDataDirectory` and the new cluster's WAL into `directory`. An interrupted call can be
    /// repeated.
    package func replaceOldWALWithNew(in directory: FilePath, oldDataDirectory: FilePath) throws(FileError) {
        if FileReading.exists(savedWALDirectory), FileReading.exists(oldDataDirectory) {
            try DurableFile.remove(oldDataDirectory.appending("pg_wal"))
            try DurableFile.move(savedWALDirectory, to: oldDataDirectory.appending("pg_wal"))
        }
        let new = layout.newClusterStagingDirectory.appending("pg_wal")
        if try FileReading.kind(new, followsLinks: false) == .directory {
            let folder = ExternalDirectory(kind: .wal, path: directory)
            for name in try FileReading.entryNames(in: directory) where folder.isClusterFile(name, version: nil) {
                try FileTree.remove(directory.appending(name))
            }
            try Self.copy(from: new, to: directory) { _ in true }
            try DurableFile.move(new, to: layout.workspace.path.appending("new-wal"))
        }
        if FileReading.linkTarget(new) == nil, symlink(directory.string, new.string) != 0 {
            throw FileError("create symbolic link", new, .last)
        }
        try DurableFile.syncDirectory(layout.newClusterStagingDirectory)
    }

    private static func copy(
        from source: FilePath, to target: FilePath, where isDesired: (String) -> Bool
    ) throws(FileError) {
        try FileTree.create(target, mode: try FileOwnership.of(source)?.mode ?? 0o700)
        for name in try FileReading.entryNames(in: source) where name != "lost+found" && isDesired(name) {
            let (from, to) = (source.appending(name), target.appending(name))
            switch try FileReading.kind(from, followsLinks: false) {
            case .directory: try copy(from: from, to: to, where: isDesired)
            case .file:
                try DurableFile.remove(to)
                if link(from.string, to.string) == 0 { continue }
                try FileCopy.createSparseCopy(at: to, of: from, copyingFirstBytes: .max)
                try FileOwnership.setMode(try FileOwnership.of(from)?.mode ?? 0o600, of: to)
            case .link, .other, nil: continue
            }
        }
        try DurableFile.syncDirectory(target)
    }
}
