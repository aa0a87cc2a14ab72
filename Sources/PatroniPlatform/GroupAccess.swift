// File modes inside a PostgreSQL data directory. Blocking: call it off the cooperative pool.

import Glibc
import SystemPackage

/// In a cluster created with `initdb --allow-group-access`, backup tools read every file as a member of the owner's group.
/// PostgreSQL gives all of its directories the same mode, so the directory that contains a file determines the file's mode.
package enum GroupAccess {
    package static func fileMode(in directory: FilePath) -> UInt32 { isAllowed(in: directory) ? 0o640 : 0o600 }

    package static func fileMode(for path: FilePath) -> UInt32 { fileMode(in: path.parent) }

    /// Creates an empty file if there is none, regardless of the umask and without fsync.
    package static func createFile(_ path: FilePath) throws(FileError) {
        let mode = fileMode(for: path)
        let file = open(path.string, O_WRONLY | O_CREAT | O_CLOEXEC, mode)
        guard file >= 0 else { throw FileError("create", path, .last) }
        // The file exists now and might already have had its effect, so a wrong mode is not reported as a failure.
        _ = fchmod(file, mode)
        close(file)
    }

    /// Creates a directory if there is none, regardless of the umask.
    package static func createDirectory(_ path: FilePath) throws(FileError) {
        if FileReading.exists(path) { return }
        try FileTree.create(path)
        if isAllowed(in: path.parent), let created = try FileOwnership.of(path) {
            try FileOwnership.setMode(created.mode | 0o050, of: path)
        }
    }

    private static func isAllowed(in directory: FilePath) -> Bool {
        ((try? FileOwnership.of(directory))?.mode ?? 0) & 0o050 == 0o050
    }
}
