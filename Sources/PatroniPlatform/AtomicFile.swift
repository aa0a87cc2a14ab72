// Replaces a file atomically, so that a reader never sees partial contents. All functions block and must run off
// Swift's cooperative thread pool.

import Glibc
import SystemPackage

/// Writes a temporary file in the directory of the destination and renames it.
package enum AtomicFile {
    /// Determines the name of the temporary file and whether the result survives a power failure.
    package enum Policy: Sendable, Hashable {
        /// Flushes the file and its directory. The temporary name is unique, so concurrent writers are safe.
        case durable
        /// Flushes to disk like `durable`, but the temporary file has a fixed name. If a killed command leaves that
        /// file behind, the next write removes it. If `group` is not nil, the file is assigned to that Unix group
        /// before any contents are written.
        case durableWithFixedTemporaryName(group: UInt32?)
        /// Does not call fsync. Use this policy for files that are written often and are not needed after a host crash.
        case unsynced
    }

    package static func write(
        _ path: FilePath, _ text: String, mode: UInt32 = 0o600, policy: Policy = .durable
    ) throws(FileError) {
        try write(path, text.utf8, mode: mode, policy: policy)
    }

    /// Replaces the file. The file gets `mode` regardless of the umask.
    package static func write(
        _ path: FilePath, _ contents: some Sequence<UInt8>, mode: UInt32 = 0o600, policy: Policy = .durable
    ) throws(FileError) {
        let bytes = Array(contents)
        if policy == .unsynced, overwriteInPlaceIfSameSize(path, with: bytes, mode: mode) { return }
        let (temporary, fd) = try createTemporaryFile(beside: path, mode: mode, policy: policy)
        do throws(FileError) {
            defer { close(fd) }
            if case .durableWithFixedTemporaryName(let group?) = policy, fchown(fd, geteuid(), group) != 0 {
                throw FileError("change the group of", temporary, .last)
            }
            // Ignore a failure to set the mode of an unsynced file, because these files must also work on file systems
            // without permissions.
            if fchmod(fd, mode) != 0, policy != .unsynced { throw FileError("set permissions on", temporary, .last) }
            try DurableFile.append(bytes[...], to: fd, temporary)
            if policy != .unsynced, fsync(fd) != 0 { throw FileError("fsync", temporary, .last) }
            guard rename(temporary.string, path.string) == 0 else {
                if case .durableWithFixedTemporaryName = policy { throw FileError("rename", temporary, .last) }
                throw FileError("replace", path, .last)
            }
        } catch {
            unlink(temporary.string)
            throw error
        }
        if policy != .unsynced { try DurableFile.syncDirectory(path.parent) }
    }

    private static func createTemporaryFile(
        beside path: FilePath, mode: UInt32, policy: Policy
    ) throws(FileError) -> (path: FilePath, fd: Int32) {
        let temporary = path.appendingSuffix(".new")
        let fd: Int32
        switch policy {
        case .durable:
            var template = Array((path.string + ".XXXXXX").utf8CString)
            fd = mkstemp(&template)
            guard fd >= 0 else { throw FileError("create a temporary file for", path, .last) }
            _ = fcntl(fd, F_SETFD, FD_CLOEXEC)
            return (FilePath(platformString: template), fd)
        case .durableWithFixedTemporaryName:
            unlink(temporary.string)
            fd = open(temporary.string, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        case .unsynced:
            fd = open(temporary.string, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, mode)
        }
        guard fd >= 0 else { throw FileError("create", temporary, .last) }
        return (temporary, fd)
    }

    /// Overwrites the file in place if the new contents have the same length, and returns whether it did. This avoids
    /// the disk write that ext4 performs when a rename replaces a file.
    ///
    /// The contents must fit into one memory page, because Linux interrupts the write of a killed process only between
    /// pages. A file with a second hard link is not overwritten, so that a hard-linked copy of the directory keeps its
    /// own contents.
    private static func overwriteInPlaceIfSameSize(_ path: FilePath, with bytes: [UInt8], mode: UInt32) -> Bool {
        let fd = open(path.string, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
        guard fd >= 0 else { return false }
        defer { close(fd) }
        var file = stat()
        guard fstat(fd, &file) == 0, file.st_size == bytes.count, file.st_nlink == 1, bytes.count <= 4096 else {
            return false
        }
        if file.st_mode & 0o777 != mode { _ = fchmod(fd, mode) }
        return Glibc.write(fd, bytes, bytes.count) == bytes.count
    }
}
