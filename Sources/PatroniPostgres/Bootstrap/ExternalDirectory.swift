// A cluster's tablespace and WAL directories outside its data directory. Other PostgreSQL clusters can share these
// directories. Files are therefore removed only if their names match this cluster and no other cluster uses them. All
// functions perform blocking I/O.

import Glibc
import PatroniConfiguration
import PatroniPlatform
import SystemPackage

package struct ExternalDirectory: Sendable, Hashable {
    package enum Kind: String, Sendable, Hashable { case tablespace, wal }

    package var kind: Kind
    package var path: FilePath
    /// The path of the symbolic link in the data directory that points to this directory, or nil if a clone failed
    /// before it created the link.
    package var link: FilePath?

    package init(kind: Kind, path: FilePath, link: FilePath? = nil) {
        self.kind = kind
        self.path = FilePath(path.string)
        self.link = link.map { FilePath($0.string) }
    }

    /// Returns the external directories of a data directory, from its symbolic links and its clone marker.
    package static func all(of data: FilePath) throws(FileError) -> [ExternalDirectory] {
        let linked = try symlinkedDirectories(in: data)
        let known = Set(linked.map(\.path))
        return linked + (CloneMarker.read(data)?.directories.filter { !known.contains($0.path) } ?? [])
    }

    private static func symlinkedDirectories(in data: FilePath) throws(FileError) -> [ExternalDirectory] {
        guard try FileReading.kind(data) == .directory else { return [] }
        var links: [(Kind, FilePath)] = [(.wal, data.appending("pg_wal"))]
        let spaces = data.appending("pg_tblspc")
        if try FileReading.kind(spaces) == .directory {
            links += try FileReading.entryNames(in: spaces).map { (.tablespace, spaces.appending($0)) }
        }
        return links.compactMap { kind, link in
            guard let target = FileReading.linkTarget(link) else { return nil }
            let path = link.parent.pushing(target)
            return ExternalDirectory(kind: kind, path: path, link: link)
        }
    }

    /// Returns whether a cluster of the given major version, or its agent, creates a file called `name` in this
    /// directory. If `version` is nil, files of any version match.
    package func isClusterFile(_ name: String, version: Int?) -> Bool {
        switch kind {
        case .tablespace: return name.hasPrefix(version.map { "PG_\($0)_" } ?? "PG_")
        case .wal:
            if ["archive_status", "summaries", "RECOVERYXLOG", "RECOVERYHISTORY"].contains(name) { return true }
            if AgentFile(rawValue: "pg_wal/\(name)") != nil { return true }
            // The names of WAL segments and history files start with the timeline ID.
            let number = name.prefix { $0.isHexDigit }
            return name.hasPrefix("xlogtemp.") || number.count == 24 || number.count == 8 && name.contains(".history")
        }
    }

    /// Removes this cluster's files from the directory. Returns a message if any files remain, and otherwise nil.
    package func removeClusterFiles(_ cluster: ClusterOnDisk, _ others: [ClusterOnDisk]) throws(FileError) -> String? {
        guard try FileReading.kind(path) == .directory else { return nil }
        let names = try FileReading.entryNames(in: path)
        let own = names.filter { isClusterFile($0, version: cluster.version) }
        if !own.isEmpty, let other = others.first(where: { $0.uses(self, version: cluster.version) }) {
            return
                "not removing the files in \"\(path)\": they are used by the data directory \"\(other.dataDirectory)\""
        }
        if cluster.version == nil, kind == .tablespace, own.count > 1 {
            return
                """
                not removing the files in tablespace directory "\(path)": it contains files of several PostgreSQL \
                versions, and the agent could not determine which version belongs to this member
                """
        }
        for name in own { try FileTree.remove(path.appending(name)) }
        let remaining = names.filter { !own.contains($0) && $0 != "lost+found" }
        guard let first = remaining.first else { return nil }
        let more = remaining.count > 1 ? " and \(remaining.count - 1) more" : ""
        return """
            not removing "\(path)/\(first)"\(more): the agent removes only files that belong to this member's data \
            directory
            """
    }

    /// Moves this cluster's files to a sibling directory with the suffix `.failed`, replacing any earlier one. If this
    /// directory is the root of a volume, the files move to a subdirectory named `.failed` instead.
    func moveAside(_ cluster: ClusterOnDisk, _ others: [ClusterOnDisk]) throws(FileError) {
        let isVolumeRoot = FileReading.exists(path.appending("lost+found"))
        let aside = isVolumeRoot ? path.appending(".failed") : path.appendingSuffix(".failed")
        if try FileReading.kind(path) == .directory {
            let names = try FileReading.entryNames(in: path)
            let own = names.filter { isClusterFile($0, version: cluster.version) }
            if others.contains(where: { $0.uses(self, version: cluster.version) }) { return }
            try FileTree.remove(aside)
            if own == names {
                try DurableFile.move(path, to: aside)
            } else {
                try FileTree.create(aside)
                for name in own { try DurableFile.move(path.appending(name), to: aside.appending(name)) }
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
    var dataDirectory: FilePath
    /// The PostgreSQL major version, or nil if it is unknown.
    var version: Int?
    /// The processes that are running in the data directory, if they are known.
    private var processes: [Int32] = []

    package init(_ dataDirectory: FilePath, version: Int? = nil) {
        self.dataDirectory = dataDirectory
        self.version = DataDirectoryVersion.read(dataDirectory) ?? version
    }

    /// Returns the other clusters that can be found on this host: those of running servers, and those in sibling
    /// directories of `data`.
    package static func otherClustersOnHost(excluding data: FilePath) -> [ClusterOnDisk] {
        let parent = (FileReading.realPath(data) ?? data).parent
        let neighbours = ((try? FileReading.entryNames(in: parent)) ?? []).map { parent.appending($0) }
        // The working directory of every PostgreSQL process is its data directory.
        var running: [FilePath: [Int32]] = [:]
        for entry in ProcessTable.all() {
            if let directory = ProcessTable.workingDirectory(of: entry.pid) {
                running[directory, default: []].append(entry.pid)
            }
        }
        let own = FileReading.realPath(data)
        let paths = Set(neighbours.compactMap(FileReading.realPath)).union(running.keys).subtracting(
            [own].compactMap { $0 })
        return paths.sorted { $0.string < $1.string }.filter { FileReading.exists($0.appending("PG_VERSION")) }.map {
            var cluster = ClusterOnDisk($0)
            cluster.processes = running[$0] ?? []
            return cluster
        }
    }

    /// Returns whether this cluster keeps its WAL or a tablespace in `directory`. Different major versions can share a
    /// tablespace directory without conflict, so the result is false for a tablespace if this cluster's version differs
    /// from `version`.
    func uses(_ directory: ExternalDirectory, version: Int?) -> Bool {
        if directory.kind == .tablespace, let version, let own = self.version, version != own { return false }
        guard let place = FileReading.realPath(directory.path),
            let directories = try? ExternalDirectory.all(of: dataDirectory)
        else {
            return false
        }
        // In another mount namespace, the same path can be another directory. A process that has just exited counts as sharing it.
        if !processes.isEmpty, !processes.contains(where: { ProcessTable.sharesFiles(at: place, with: $0) }) {
            return false
        }
        return directories.contains { $0.kind == directory.kind && FileReading.realPath($0.path) == place }
    }
}
