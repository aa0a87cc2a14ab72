// Determines whether a base backup fits next to a member's data. The initializer and the static methods block.

import PatroniClusterModel
import PatroniPlatform
import PatroniPostgres
import SystemPackage

/// The space on the file systems of a data directory and of its tablespaces.
package struct StagingSpace: Sendable {
    private struct Volume {
        var directory: FilePath
        /// The size of the current databases on this file system.
        var databaseBytes: UInt64
        /// The allowance for WAL that is staged here, although `pg_wal` is elsewhere.
        var walBytes: UInt64 = 0
        var freeBytes: UInt64 = 0
    }

    private var volumes: [Volume]

    /// The space of the data directory `deleted` counts as free.
    package init(in layout: UpgradeLayout, replacing deleted: FilePath? = nil) throws(FileError) {
        var reclaimed: [FilePath] = []
        if let deleted { reclaimed = try [deleted] + ExternalDirectory.all(of: deleted).map(\.path) }
        volumes = try Self.volumes(of: layout.dataDirectory)
        volumes[0].walBytes = Self.size(of: try layout.externalDirectories(.wal))
        for (index, volume) in volumes.enumerated() {
            volumes[index].freeBytes =
                try FileSystemSpace.at(volume.directory).availableBytes
                + Self.size(of: reclaimed.filter { FileStamp.areOnSameFileSystem($0, volume.directory) == true })
        }
    }

    /// Returns the size of the databases in a data directory and in its tablespaces.
    package static func databaseBytes(in data: FilePath) throws(FileError) -> Int64 {
        Int64(clamping: try volumes(of: data).reduce(0) { $0 + $1.databaseBytes })
    }

    /// The size of the largest databases for which the file systems together have room, with a margin of a tenth.
    package var capacity: Int64 {
        max(0, volumes.reduce(0) { $0 + Int64(clamping: $1.freeBytes / 11 * 10) - Int64(clamping: $1.walBytes) })
    }

    /// Returns the reason why databases of this size do not fit, or nil if they fit. The default is the current size.
    /// Each file system needs room for its present share. Additional data can be on any of them.
    package func shortage(forDatabaseBytes expected: Int64? = nil) -> Finding? {
        let current = max(1, volumes.reduce(0) { $0 + $1.databaseBytes })
        let total = expected.map(UInt64.init(clamping:)) ?? current
        let scale = min(1, Double(total) / Double(current))
        var combined = volumes[0]
        (combined.databaseBytes, combined.freeBytes) = (total, volumes.reduce(0) { $0 + $1.freeBytes })
        let needs = [(combined, total)] + volumes.map { ($0, UInt64(Double($0.databaseBytes) * scale)) }
        for (volume, bytes) in needs {
            let needed = (bytes + volume.walBytes) / 10 * 11
            guard volume.freeBytes < needed else { continue }
            return Finding(
                .blocking,
                """
                not enough disk space in "\(volume.directory)" for both the old and the new data (\(needed >> 20) MB \
                required, \(volume.freeBytes >> 20) MB free)
                """)
        }
        return nil
    }

    private static func volumes(of data: FilePath) throws(FileError) -> [Volume] {
        var volumes = [Volume(directory: data, databaseBytes: size(of: ["base", "global"].map { data.appending($0) }))]
        for tablespace in try ExternalDirectory.all(of: data)
        where tablespace.kind == .tablespace && tablespace.link != nil {
            let names = try FileReading.entryNames(in: tablespace.path).filter { $0.hasPrefix("PG_") }
            let bytes = size(of: names.map { tablespace.path.appending($0) })
            if let index = volumes.firstIndex(where: {
                FileStamp.areOnSameFileSystem($0.directory, tablespace.path) == true
            }) {
                volumes[index].databaseBytes += bytes
            } else {
                volumes.append(Volume(directory: tablespace.path, databaseBytes: bytes))
            }
        }
        return volumes
    }

    private static func size(of paths: [FilePath]) -> UInt64 {
        paths.reduce(0) { $0 + AuxiliaryFileCopier.size(of: $1) }
    }
}
