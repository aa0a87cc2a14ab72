// Removing a data directory, or putting it aside: the only place that does either (HA-055, HA-074).

import Glibc
import PatroniPlatform
import SystemPackage

/// Why a data directory could not be removed.
package enum RemovalError: Error, Sendable, Hashable, CustomStringConvertible {
    /// A path that cannot be a data directory, such as `/`: nothing was touched.
    case notADataDirectory(FilePath)
    /// A server still runs there: nothing was touched.
    case serverRuns(pid: Int32)
    /// One may run there, and this is why it can't be told: nothing was touched.
    case serverMayRun(String)
    case file(FileError)

    package var description: String {
        switch self {
        case .notADataDirectory(let path): "\(path) can't be a data directory: nothing was removed"
        case .serverRuns(let pid): "PostgreSQL still runs there, pid \(pid): nothing was removed"
        case .serverMayRun(let why): "PostgreSQL may still run there, so nothing was removed: \(why)"
        case .file(let error): error.description
        }
    }
}

/// What became of the data directory.
package enum RemovalOutcome: Sendable, Hashable {
    case removed
    /// The directory is gone. Files in the folders of its tablespaces that are not this database's have stayed; the
    /// sentences tell.
    case removedExcept([String])
    /// The directory could not be removed, so it is out of the way under another name.
    case renamed(to: FilePath, because: FileError)

    /// What an operator ought to know.
    package var complaints: [String] {
        switch self {
        case .removed: []
        case .removedExcept(let sentences): sentences
        case .renamed(let path, let error): ["the data directory could not be removed (\(error)): it is now \(path)"]
        }
    }
}

package enum DataDirectoryRemoval {
    /// Removes the directory with its WAL and tablespaces, wherever they are, also those of a copy that broke. What can't be
    /// removed is renamed. `version`: the major one, for a directory that doesn't tell.
    package static func remove(_ path: FilePath, version: Int? = nil) async throws(RemovalError) -> RemovalOutcome {
        try await offPool { () throws(RemovalError) -> RemovalOutcome in try removeBlocking(path, version) }
    }

    /// Renames the directory, and what its links point to, with the suffix `.failed`; an older one of that name goes.
    static func putAside(_ path: FilePath) async throws(RemovalError) -> FilePath {
        try await offPool { () throws(RemovalError) -> FilePath in try putAsideBlocking(path) }
    }

    /// What every system has below its root: never emptied, whatever a configuration says.
    private static let ofTheSystem: Set<String> = [
        "bin", "boot", "dev", "etc", "home", "lib", "lib32", "lib64", "libx32", "lost+found", "media", "mnt", "opt",
        "proc",
        "root", "run", "sbin", "srv", "sys", "tmp", "usr", "var",
    ]

    /// Whether the directory may be removed when a member has to be made anew. A volume is often mounted directly below
    /// the root.
    package static func isPossible(_ path: FilePath) -> Bool {
        let parts = path.components.filter { $0.kind != .currentDirectory }
        guard path.isAbsolute, let first = parts.first, !parts.contains("..") else { return false }
        return parts.count > 1 || !ofTheSystem.contains(first.string)
    }

    private static func check(_ path: FilePath) throws(RemovalError) {
        guard isPossible(path) else { throw .notADataDirectory(path) }
        let found: PostmasterFile?
        do throws(FileError) { found = try PostmasterFile.find(path) } catch { throw .file(error) }
        guard let found else { return }
        // A server that recovers in single-user mode has the negative of its number there.
        if found.pid < 0, ProcessTable.workingDirectory(of: -found.pid) == FileReading.realPath(path) {
            throw .serverRuns(pid: -found.pid)
        }
        switch found.owner(in: path, programName: PostgresProgram.postgres.rawValue) {
        case .postmaster(let pid): throw .serverRuns(pid: pid)
        case .unclear(let why): throw .serverMayRun(why)
        case .nobody, .stranger: return
        }
    }

    private static func removeBlocking(_ path: FilePath, _ version: Int?) throws(RemovalError) -> RemovalOutcome {
        try check(path)
        do throws(FileError) {
            let cluster = ClusterOnDisk(path, version: version)
            let folders = try OutsideFolder.all(of: path)
            let others = folders.isEmpty ? [] : ClusterOnDisk.others(than: path)
            if try FileReading.kind(path) == .directory { try condemn(path) }
            var kept: [String] = []
            for folder in folders {
                if let why = try folder.empty(cluster, others) { kept.append(why) }
            }
            if try FileReading.kind(path) == .directory { try empty(path) }
            try CopyRecord.remove(path)
            // An operator's link stays: only what it leads to is emptied. So does a mount point.
            if FileReading.link(path) == nil { _ = rmdir(path.string) }
            return kept.isEmpty ? .removed : .removedExcept(kept)
        } catch {
            pardon(path)
            return .renamed(to: try putAsideBlocking(path), because: error)
        }
    }

    /// Takes the control file away, so that the directory is no database any more: a removal that was killed goes on after a
    /// restart, and nothing starts what is left.
    private static func condemn(_ path: FilePath) throws(FileError) {
        let (control, mark) = (path.appending("global/pg_control"), path.appending(UnfinishedCopy.condemned))
        if FileReading.exists(control) { return try DurableFile.move(control, to: mark) }
        let isEmpty = try FileReading.names(in: path).allSatisfy { $0.hasPrefix(".") }
        if isEmpty || FileReading.exists(mark) { return }
        try GroupAccess.createDirectory(path.appending("global"))
        try AtomicFile.write(mark, "", mode: GroupAccess.fileMode(for: mark))
    }

    /// Brings the control file back: a directory that could not be removed may still be whole.
    private static func pardon(_ path: FilePath) {
        let mark = path.appending(UnfinishedCopy.condemned)
        guard let control = try? FileReading.bytes(mark) else { return }
        if control.isEmpty {
            try? DurableFile.remove(mark)
        } else {
            try? DurableFile.move(mark, to: path.appending("global/pg_control"))
        }
    }

    /// Removes everything, the mark of ``condemn(_:)`` last.
    private static func empty(_ path: FilePath) throws(FileError) {
        let global = path.appending("global")
        for name in try FileReading.names(in: path) where name != "global" { try FileTree.remove(path.appending(name)) }
        if try FileReading.kind(global, followsLinks: false) == .directory {
            for name in try FileReading.names(in: global) where "global/\(name)" != UnfinishedCopy.condemned {
                try FileTree.remove(global.appending(name))
            }
        }
        try FileTree.remove(global)
    }

    private static func putAsideBlocking(_ path: FilePath) throws(RemovalError) -> FilePath {
        try check(path)
        do throws(FileError) {
            let cluster = ClusterOnDisk(path)
            let folders = try OutsideFolder.all(of: path)
            let others = folders.isEmpty ? [] : ClusterOnDisk.others(than: path)
            for folder in folders { try folder.putAside(cluster, others) }
            let aside = path.appendingSuffix(".failed")
            try FileTree.remove(aside)
            try DurableFile.move(path, to: aside)
            try CopyRecord.remove(path)
            return aside
        } catch {
            throw .file(error)
        }
    }
}
