// Removes, renames and flushes files and directories. All functions block and must run off Swift's cooperative thread
// pool.

import Glibc
import SystemPackage

/// Remove, rename and flush operations for files that must survive a power failure. To replace a file's contents, use
/// ``AtomicFile``.
package enum DurableFile {
    /// Removes a file or symbolic link. A missing file is not an error.
    package static func remove(_ path: FilePath) throws(FileError) {
        if unlink(path.string) != 0, errno != ENOENT { throw FileError("remove", path, .last) }
    }

    /// Renames a file or directory and syncs both parent directories.
    package static func move(_ path: FilePath, to target: FilePath) throws(FileError) {
        guard rename(path.string, target.string) == 0 else { throw FileError("rename", path, .last) }
        try syncDirectory(target.parent)
        if target.parent != path.parent { try syncDirectory(path.parent) }
    }

    /// Syncs a file that another program has written.
    package static func sync(_ path: FilePath) throws(FileError) {
        let fd = open(path.string, O_RDONLY | O_CLOEXEC)
        guard fd >= 0 else { throw FileError("open", path, .last) }
        defer { close(fd) }
        if fsync(fd) != 0 { throw FileError("fsync", path, .last) }
    }

    /// Replaces bytes inside an existing file, and syncs it.
    package static func overwrite(_ path: FilePath, at offset: Int, with bytes: [UInt8]) throws(FileError) {
        let fd = open(path.string, O_WRONLY | O_CLOEXEC)
        guard fd >= 0 else { throw FileError("open", path, .last) }
        defer { close(fd) }
        guard pwrite(fd, bytes, bytes.count, off_t(offset)) == bytes.count, fsync(fd) == 0 else {
            throw FileError("write", path, .last)
        }
    }

    /// Syncs the entries of a directory to disk.
    package static func syncDirectory(_ path: FilePath) throws(FileError) {
        let fd = open(path.string, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard fd >= 0 else { throw FileError("open directory", path, .last) }
        defer { close(fd) }
        // EINVAL is ignored, because some file systems do not support syncing a directory.
        if fsync(fd) != 0, errno != EINVAL { throw FileError("fsync directory", path, .last) }
    }

    /// Writes all bytes to the descriptor. `path` is used only in the error.
    package static func append(_ bytes: ArraySlice<UInt8>, to fd: Int32, _ path: FilePath) throws(FileError) {
        var rest = bytes
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(fd, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            if count < 0 { throw FileError("write", path, .last) }
            rest = rest.dropFirst(count)
        }
    }
}
