// The only code that removes a data directory or moves it aside (HA-055, HA-074).

import Glibc
import PatroniPlatform
import SystemPackage

/// Why a data directory could not be removed.
package enum RemovalError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The path cannot be a data directory (for example `/`). Nothing was changed.
    case notADataDirectory(FilePath)
    /// A server is still running in the directory. Nothing was changed.
    case serverRunning(pid: Int32)
    /// A server might be running in the directory, so nothing was changed. The associated value explains why the check
    /// for a running server was inconclusive.
    case serverPossiblyRunning(String)
    case file(FileError)

    package var description: String {
        switch self {
        case .notADataDirectory(let path): "not removing \"\(path)\": not a valid data directory path"
        case .serverRunning(let pid): "not removing the data directory: PostgreSQL is still running (PID \(pid))"
        case .serverPossiblyRunning(let why):
            "not removing the data directory because PostgreSQL might still be running: \(why)"
        case .file(let error): error.description
        }
    }
}

/// The result of removing a data directory.
package enum RemovalOutcome: Sendable, Hashable {
    case removed
    /// The data directory was removed, but files of other clusters remain in its tablespace directories. Each string is
    /// a warning about files that were kept.
    case removedLeavingOtherFiles([String])
    /// The directory could not be removed, so it was renamed.
    case renamed(to: FilePath, because: FileError)

    /// Warnings to log for the operator.
    package var warnings: [String] {
        switch self {
        case .removed: []
        case .removedLeavingOtherFiles(let messages): messages
        case .renamed(let path, let error):
            ["could not remove the data directory, renamed it to \"\(path)\" instead: \(error)"]
        }
    }
}

package enum DataDirectoryRemoval {
    /// Removes the data directory and its WAL and tablespace directories, including those of a failed clone. If removal
    /// fails, the directory is renamed instead. `version` is the PostgreSQL major version to assume if `PG_VERSION`
    /// cannot be read.
    package static func remove(_ path: FilePath, version: Int? = nil) async throws(RemovalError) -> RemovalOutcome {
        try await offPool { () throws(RemovalError) -> RemovalOutcome in try removeBlocking(path, version) }
    }

    /// Adds the suffix `.failed` to the data directory and to its external WAL and tablespace directories. Any earlier
    /// `.failed` directory is deleted first.
    static func moveAside(_ path: FilePath) async throws(RemovalError) -> FilePath {
        try await offPool { () throws(RemovalError) -> FilePath in try moveAsideBlocking(path) }
    }

    /// The standard top-level directories of a Linux system. They are never emptied, even if `data_dir` is set to one
    /// of them.
    private static let systemDirectories: Set<String> = [
        "bin", "boot", "dev", "etc", "home", "lib", "lib32", "lib64", "libx32", "lost+found", "media", "mnt", "opt",
        "proc",
        "root", "run", "sbin", "srv", "sys", "tmp", "usr", "var",
    ]

    /// Returns whether the directory is allowed to be removed to reinitialize a member. System directories such as
    /// `/usr` are refused. Other top-level directories are allowed, because volumes are often mounted there.
    package static func isPathSafeToRemove(_ path: FilePath) -> Bool {
        let parts = path.components.filter { $0.kind != .currentDirectory }
        guard path.isAbsolute, let first = parts.first, !parts.contains("..") else { return false }
        return parts.count > 1 || !systemDirectories.contains(first.string)
    }

    private static func ensureSafeToRemove(_ path: FilePath) throws(RemovalError) {
        guard isPathSafeToRemove(path) else { throw .notADataDirectory(path) }
        let pidFile: PostmasterFile?
        do throws(FileError) { pidFile = try PostmasterFile.readIfPresent(path) } catch { throw .file(error) }
        guard let pidFile else { return }
        // A server in single-user mode writes its PID as a negative number.
        if pidFile.pid < 0, ProcessTable.workingDirectory(of: -pidFile.pid) == FileReading.realPath(path) {
            throw .serverRunning(pid: -pidFile.pid)
        }
        switch pidFile.pidStatus(in: path, programName: PostgresProgram.postgres.rawValue) {
        case .postmaster(let pid): throw .serverRunning(pid: pid)
        case .inconclusive(let why): throw .serverPossiblyRunning(why)
        case .noProcess, .reusedByUnrelatedProcess: return
        }
    }

    /// Makes the directory incomplete, but keeps the files that a delta restore can reuse. This call blocks.
    static func invalidateBlocking(_ path: FilePath) throws(RemovalError) {
        try ensureSafeToRemove(path)
        do throws(FileError) {
            guard try FileReading.kind(path) == .directory else { return }
            try markForRemoval(path)
            // Without these files, the directory stays incomplete when a restore program deletes the mark.
            for name in ["postmaster.opts", "postmaster.pid"] { try DurableFile.remove(path.appending(name)) }
            try DurableFile.syncDirectory(path)
        } catch { throw .file(error) }
    }

    static func removeBlocking(_ path: FilePath, _ version: Int?) throws(RemovalError) -> RemovalOutcome {
        try ensureSafeToRemove(path)
        do throws(FileError) {
            let cluster = ClusterOnDisk(path, version: version)
            let directories = try ExternalDirectory.all(of: path)
            let others = directories.isEmpty ? [] : ClusterOnDisk.otherClustersOnHost(excluding: path)
            if try FileReading.kind(path) == .directory { try markForRemoval(path) }
            var kept: [String] = []
            for directory in directories {
                if let why = try directory.removeClusterFiles(cluster, others) { kept.append(why) }
            }
            if try FileReading.kind(path) == .directory { try removeContents(path) }
            try CloneMarker.remove(path)
            // If the path is a symbolic link or a mount point, it is kept and only its contents are removed.
            if FileReading.linkTarget(path) == nil { _ = rmdir(path.string) }
            return kept.isEmpty ? .removed : .removedLeavingOtherFiles(kept)
        } catch {
            unmarkForRemoval(path)
            return .renamed(to: try moveAsideBlocking(path), because: error)
        }
    }

    /// Renames the control file so that the directory is no longer a valid cluster. An interrupted removal then resumes
    /// after a restart, and PostgreSQL cannot start from the remaining files.
    private static func markForRemoval(_ path: FilePath) throws(FileError) {
        let (control, mark) = (
            path.appending("global/pg_control"), path.appending(IncompleteDataDirectory.removalMarker)
        )
        if FileReading.exists(control) { return try DurableFile.move(control, to: mark) }
        let isEmpty = try FileReading.entryNames(in: path).allSatisfy { $0.hasPrefix(".") }
        if isEmpty || FileReading.exists(mark) { return }
        try GroupAccess.createDirectory(path.appending("global"))
        try AtomicFile.write(mark, "", mode: GroupAccess.fileMode(for: mark))
    }

    /// Moves the control file back to its original name after a failed removal, because the data directory might still
    /// be intact.
    private static func unmarkForRemoval(_ path: FilePath) {
        let mark = path.appending(IncompleteDataDirectory.removalMarker)
        guard let control = try? FileReading.bytes(mark) else { return }
        if control.isEmpty {
            try? DurableFile.remove(mark)
        } else {
            try? DurableFile.move(mark, to: path.appending("global/pg_control"))
        }
    }

    /// Removes the contents of the data directory. The renamed control file is deleted last, because it marks the
    /// removal as unfinished.
    private static func removeContents(_ path: FilePath) throws(FileError) {
        let global = path.appending("global")
        for name in try FileReading.entryNames(in: path) where name != "global" {
            try FileTree.remove(path.appending(name))
        }
        if try FileReading.kind(global, followsLinks: false) == .directory {
            for name in try FileReading.entryNames(in: global)
            where "global/\(name)" != IncompleteDataDirectory.removalMarker {
                try FileTree.remove(global.appending(name))
            }
        }
        try FileTree.remove(global)
    }

    private static func moveAsideBlocking(_ path: FilePath) throws(RemovalError) -> FilePath {
        try ensureSafeToRemove(path)
        do throws(FileError) {
            let cluster = ClusterOnDisk(path)
            let directories = try ExternalDirectory.all(of: path)
            let others = directories.isEmpty ? [] : ClusterOnDisk.otherClustersOnHost(excluding: path)
            for directory in directories { try directory.moveAside(cluster, others) }
            let aside = path.appendingSuffix(".failed")
            try FileTree.remove(aside)
            try DurableFile.move(path, to: aside)
            try CloneMarker.remove(path)
            return aside
        } catch {
            throw .file(error)
        }
    }
}
