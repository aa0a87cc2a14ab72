// File modes inside a PostgreSQL data directory. All functions block and must run off the cooperative pool.

import Glibc
import SystemPackage

/// Chooses file modes that preserve group access to the data directory. In a cluster created with `initdb
/// --allow-group-access`, backup tools read every file as a member of the owner's group. PostgreSQL gives all of its
/// directories the same mode, so a file's mode is derived from the mode of its parent directory.
package enum GroupAccess {
    package static func fileMode(in directory: FilePath) -> UInt32 { allowsGroupAccess(directory) ? 0o640 : 0o600 }

    package static func fileMode(for path: FilePath) -> UInt32 { fileMode(in: path.parent) }

    /// Creates an empty file unless it exists, and sets its mode regardless of the umask. The file is not synced.
    package static func createFile(_ path: FilePath) throws(FileError) {
        let mode = fileMode(for: path)
        let file = open(path.string, O_WRONLY | O_CREAT | O_CLOEXEC, mode)
        guard file >= 0 else { throw FileError("create", path, .last) }
        // Ignore a failure of `fchmod`, because the file has been created and PostgreSQL might already have reacted to
        // its presence.
        _ = fchmod(file, mode)
        close(file)
    }

    /// Creates a directory unless it exists. If the parent directory allows group access, the new directory does too,
    /// regardless of the umask.
    package static func createDirectory(_ path: FilePath) throws(FileError) {
        if FileReading.exists(path) { return }
        try FileTree.create(path)
        if allowsGroupAccess(path.parent), let created = try FileOwnership.of(path) {
            try FileOwnership.setMode(created.mode | 0o050, of: path)
        }
    }

    private static func allowsGroupAccess(_ directory: FilePath) -> Bool {
        ((try? FileOwnership.of(directory))?.mode ?? 0) & 0o050 == 0o050
    }
}
