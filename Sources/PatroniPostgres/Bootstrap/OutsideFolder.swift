// The tablespace and WAL directories that a cluster has outside its data directory. Other clusters can have files in
// the same locations, so files are identified by name and each directory is checked for use by other clusters. All
// functions block.

import Glibc
import PatroniPlatform
import SystemPackage

package struct OutsideFolder: Sendable, Hashable {
    package enum Kind: String, Sendable, Hashable { case tablespace, wal }

    package var kind: Kind
    package var path: FilePath
    /// The symbolic link in the data directory that points here, or nil if a clone failed before it created the link.
    package var link: FilePath?

    package init(kind: Kind, path: FilePath, link: FilePath? = nil) {
        self.kind = kind
        self.path = FilePath(path.string)
        self.link = link.map { FilePath($0.string) }
    }

    /// Returns the external directories of a data directory, from its symbolic links and its clone marker.
    package static func all(of data: FilePath) throws(FileError) -> [OutsideFolder] {
        let linked = try linked(from: data)
        let known = Set(linked.map(\.path))
        return linked + (CopyRecord.read(data)?.folders.filter { !known.contains($0.path) } ?? [])
    }

    private static func linked(from data: FilePath) throws(FileError) -> [OutsideFolder] {
        guard try FileReading.kind(data) == .directory else { return [] }
        var links: [(Kind, FilePath)] = [(.wal, data.appending("pg_wal"))]
        let spaces = data.appending("pg_tblspc")
        if try FileReading.kind(spaces) == .directory {
            links += try FileReading.names(in: spaces).map { (.tablespace, spaces.appending($0)) }
        }
        return links.compactMap { kind, link in
            guard let target = FileReading.link(link) else { return nil }
            let path = link.parent.pushing(target)
            return OutsideFolder(kind: kind, path: path, link: link)
        }
    }

    /// Returns whether a cluster of this major version creates a file with this name here. If the version is nil, any
    /// version matches.
    package func isOurs(_ name: String, version: Int?) -> Bool {
        switch kind {
        case .tablespace: return name.hasPrefix(version.map { "PG_\($0)_" } ?? "PG_")
        case .wal:
            if ["archive_status", "summaries", "RECOVERYXLOG", "RECOVERYHISTORY"].contains(name) { return true }
            // The names of WAL segments and history files start with the timeline ID.
            let number = name.prefix { $0.isHexDigit }
            return name.hasPrefix("xlogtemp.") || number.count == 24 || number.count == 8 && name.contains(".history")
        }
    }

    /// Removes this cluster's files from the directory. Returns a message if any files remain, and otherwise nil.
    package func empty(_ cluster: ClusterOnDisk, _ others: [ClusterOnDisk]) throws(FileError) -> String? {
        guard try FileReading.kind(path) == .directory else { return nil }
        let names = try FileReading.names(in: path)
        let ours = names.filter { isOurs($0, version: cluster.version) }
        if !ours.isEmpty, let other = others.first(where: { $0.uses(self, version: cluster.version) }) {
            return "\(path) belongs to the database in \(other.data): it stays as it is"
        }
        if cluster.version == nil, kind == .tablespace, ours.count > 1 {
            return "\(path) holds files of several versions of PostgreSQL, and which ones go can't be told: they stay"
        }
        for name in ours { try FileTree.remove(path.appending(name)) }
        let left = names.filter { !ours.contains($0) && $0 != "lost+found" }
        guard let first = left.first else { return nil }
        let more = left.count > 1 ? " and \(left.count - 1) more" : ""
        return "\(path)/\(first)\(more) is not of this database and stays"
    }

    /// Moves this cluster's files to a sibling directory with the suffix `.failed`. An existing directory with that
    /// name is removed.
    func putAside(_ cluster: ClusterOnDisk, _ others: [ClusterOnDisk]) throws(FileError) {
        let aside = path.appendingSuffix(".failed")
        if try FileReading.kind(path) == .directory {
            let names = try FileReading.names(in: path)
            let ours = names.filter { isOurs($0, version: cluster.version) }
            if others.contains(where: { $0.uses(self, version: cluster.version) }) { return }
            try FileTree.remove(aside)
            if ours == names {
                try DurableFile.move(path, to: aside)
            } else {
                try FileTree.create(aside)
                for name in ours { try DurableFile.move(path.appending(name), to: aside.appending(name)) }
            }
        }
        guard let link else { return }
        // The link is updated to the new location, so that the moved cluster remains complete.
        try DurableFile.remove(link)
        guard symlink(aside.string, link.string) == 0 else { throw FileError("link", link, Errno.last) }
    }
}

/// The location and version of a cluster, as read from its data directory.
package struct ClusterOnDisk: Sendable, Hashable {
    var data: FilePath
    /// The major version, or nil if the directory does not record it.
    var version: Int?

    package init(_ data: FilePath, version: Int? = nil) {
        self.data = data
        self.version = DataDirectoryVersion.read(data) ?? version
    }

    /// Returns the other clusters that can be found on this host: those of running servers, and those in sibling
    /// directories of `data`.
    package static func others(than data: FilePath) -> [ClusterOnDisk] {
        let parent = (FileReading.realPath(data) ?? data).parent
        let neighbours = ((try? FileReading.names(in: parent)) ?? []).map { parent.appending($0) }
        // The working directory of every PostgreSQL process is its data directory.
        let running = Set(ProcessTable.all().compactMap { ProcessTable.workingDirectory(of: $0.pid) })
        let ours = FileReading.realPath(data)
        let places = Set(neighbours.compactMap(FileReading.realPath)).union(running).subtracting(
            [ours].compactMap { $0 })
        return places.sorted { $0.string < $1.string }.filter { FileReading.exists($0.appending("PG_VERSION")) }.map {
            ClusterOnDisk($0)
        }
    }

    /// Returns whether this cluster uses the directory. Tablespaces of different major versions can share a directory,
    /// which does not count as use.
    func uses(_ folder: OutsideFolder, version: Int?) -> Bool {
        if folder.kind == .tablespace, let version, let own = self.version, version != own { return false }
        guard let place = FileReading.realPath(folder.path), let folders = try? OutsideFolder.all(of: data) else {
            return false
        }
        return folders.contains { $0.kind == folder.kind && FileReading.realPath($0.path) == place }
    }
}
