// Removes, renames and flushes files and directories. Blocking: call it off the cooperative pool.

import Glibc

/// The operations, other than ``AtomicFile``, on files that must survive a power failure.
package enum DurableFile {
    /// Removes a file or link; a missing one is no error.
    package static func remove(_ path: String) throws(FileError) {
        if unlink(path) != 0, errno != ENOENT { throw FileError("remove", path, .last) }
    }

    /// Moves a file or directory; both names are durable afterwards.
    package static func move(_ path: String, to target: String) throws(FileError) {
        guard rename(path, target) == 0 else { throw FileError("rename", path, .last) }
        try syncDirectory(directory(of: target))
        if directory(of: target) != directory(of: path) { try syncDirectory(directory(of: path)) }
    }

    /// Flushes the names in a directory.
    package static func syncDirectory(_ path: String) throws(FileError) {
        let fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard fd >= 0 else { throw FileError("open directory", path, .last) }
        defer { close(fd) }
        // Some file systems can't flush a directory and say so with EINVAL; there is nothing else to do then.
        if fsync(fd) != 0, errno != EINVAL { throw FileError("flush directory", path, .last) }
    }

    package static func directory(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    package static func name(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[path.index(after: $0)...]) } ?? path
    }

    /// A path beside a directory: its own with `suffix`, also where it is written with a slash at the end.
    package static func sibling(of directory: String, suffix: String) -> String {
        var bare = Substring(directory)
        while bare.count > 1, bare.hasSuffix("/") { bare.removeLast() }
        return bare + suffix
    }

    /// Writes all of the bytes; `path` is for the error.
    package static func append(_ bytes: ArraySlice<UInt8>, to fd: Int32, _ path: String) throws(FileError) {
        var rest = bytes
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(fd, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            if count < 0 { throw FileError("write", path, .last) }
            rest = rest.dropFirst(count)
        }
    }
}
