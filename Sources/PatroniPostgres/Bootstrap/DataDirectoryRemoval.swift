// The only code that removes a data directory or moves it aside (HA-055, HA-074).

import Glibc
import PatroniPlatform
import SystemPackage

/// Why a data directory could not be removed.
package enum RemovalError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The path cannot be a data directory (for example `/`). Nothing was changed.
    case notADataDirectory(FilePath)
    /// A server is still running in the directory. Nothing was changed.
    case serverRuns(pid: Int32)
    /// A server might be running in the directory. The value explains why this could not be determined. Nothing was
    /// changed.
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

/// The result of removing a data directory.
package enum RemovalOutcome: Sendable, Hashable {
    case removed
    /// The directory was removed, but files of other clusters remain in its tablespace directories. The messages
    /// describe them.
    case removedExcept([String])
    /// The directory could not be removed, so it was renamed.
    case renamed(to: FilePath, because: FileError)

    /// Warnings to log for the operator.
    package var complaints: [String] {
        switch self {
        case .removed: []
        case .removedExcept(let sentences): sentences
        case .renamed(let path, let error): ["the data directory could not be removed (\(error)): it is now \(path)"]
        }
    }
}

package enum DataDirectoryRemoval {
    /// Removes the directory together with its WAL and tablespace directories, including those of a failed clone. If
    /// the directory cannot be removed, it is renamed. `version` is the major version to assume if the directory does
    /// not record one.
    package static func remove(_ path: FilePath, version: Int? = nil) async throws(RemovalError) -> RemovalOutcome {
        try await offPool { () throws(RemovalError) -> RemovalOutcome in try removeBlocking(path, version) }
    }

    /// Renames the directory and the targets of its symbolic links by adding the suffix `.failed`. An existing
    /// directory with that name is removed.
    static func putAside(_ path: FilePath) async throws(RemovalError) -> FilePath {
        try await offPool { () throws(RemovalError) -> FilePath in try putAsideBlocking(path) }
    }

    /// Standard top-level directories. They are never emptied, regardless of the configuration.
    private static let ofTheSystem: Set<String> = [
        "bin", "boot", "dev", "etc", "home", "lib", "lib32", "lib64", "libx32", "lost+found", "media", "mnt", "opt",
        "proc",
        "root", "run", "sbin", "srv", "sys", "tmp", "usr", "var",
    ]

    /// Returns whether the directory may be removed to reinitialize a member. Other top-level directories are allowed
    /// because volumes are often mounted there.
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
        // A server in single-user mode writes its PID as a negative number.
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
            // If the path is a symbolic link or a mount point, it is kept and only its contents are removed.
            if FileReading.link(path) == nil { _ = rmdir(path.string) }
            return kept.isEmpty ? .removed : .removedExcept(kept)
        } catch {
            pardon(path)
            return .renamed(to: try putAsideBlocking(path), because: error)
        }
    }

    /// Renames the control file so that the directory is no longer a valid cluster. An interrupted removal then resumes
    /// after a restart, and PostgreSQL cannot start from the remaining files.
    private static func condemn(_ path: FilePath) throws(FileError) {
        let (control, mark) = (path.appending("global/pg_control"), path.appending(UnfinishedCopy.condemned))
        if FileReading.exists(control) { return try DurableFile.move(control, to: mark) }
        let isEmpty = try FileReading.names(in: path).allSatisfy { $0.hasPrefix(".") }
        if isEmpty || FileReading.exists(mark) { return }
        try GroupAccess.createDirectory(path.appending("global"))
        try AtomicFile.write(mark, "", mode: GroupAccess.fileMode(for: mark))
    }

    /// Restores the control file, because a directory that could not be removed might still be intact.
    private static func pardon(_ path: FilePath) {
        let mark = path.appending(UnfinishedCopy.condemned)
        guard let control = try? FileReading.bytes(mark) else { return }
        if control.isEmpty {
            try? DurableFile.remove(mark)
        } else {
            try? DurableFile.move(mark, to: path.appending("global/pg_control"))
        }
    }

    /// Removes the contents of the directory. The marker from ``markForRemoval(_:)`` is removed last.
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
