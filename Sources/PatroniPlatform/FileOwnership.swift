// File ownership, file modes and free disk space. All functions block and must run off the cooperative pool.

import Glibc
import PatroniSupport
import SystemPackage

/// The owner and mode of a file or directory. Symbolic links are followed.
package struct FileOwnership: Sendable, Hashable {
    package var userID: UInt32
    package var groupID: UInt32
    /// The permission bits, including setuid, setgid and sticky, such as `0o2770`.
    package var mode: UInt32

    /// Returns nil if the path does not exist.
    package static func of(_ path: FilePath) throws(FileError) -> FileOwnership? {
        guard let info = try FileReading.status(path, followsLinks: true) else { return nil }
        return FileOwnership(userID: info.st_uid, groupID: info.st_gid, mode: info.st_mode & 0o7777)
    }

    package static func setMode(_ mode: UInt32, of path: FilePath) throws(FileError) {
        if chmod(path.string, mode) != 0 { throw FileError("set permissions on", path, .last) }
    }

    /// Formats a mode in octal, such as `0750` or `2770`.
    package static func octalString(mode: UInt32) -> String { mode.zeroPadded(4, radix: 8) }
}

/// The capacity and free space of a file system.
package struct FileSystemSpace: Sendable, Hashable {
    package var totalBytes: UInt64
    /// The number of bytes available to an unprivileged user.
    package var availableBytes: UInt64
    package var isReadOnly: Bool
    package var usedBytes: UInt64 = 0

    package static func at(_ path: FilePath) throws(FileError) -> FileSystemSpace {
        var info = statvfs()
        guard statvfs(path.string, &info) == 0 else { throw FileError("get file system statistics for", path, .last) }
        let block = UInt64(info.f_frsize)
        return FileSystemSpace(
            totalBytes: UInt64(info.f_blocks) * block, availableBytes: UInt64(info.f_bavail) * block,
            isReadOnly: info.f_flag & UInt(ST_RDONLY) != 0,
            usedBytes: UInt64(info.f_blocks - min(info.f_bfree, info.f_blocks)) * block)
    }
}

extension SystemInfo {
    package static var userID: UInt32 { geteuid() }

    /// Returns whether this process can write to the path. Returns false if the path does not exist.
    package static func isWritable(_ path: FilePath) -> Bool { access(path.string, W_OK) == 0 }
}

extension FileSystemSpace {
    /// Whether not even one page of a table fits.
    package var isFull: Bool { availableBytes < 8192 }
    /// Whether a twentieth of the volume is free, within the limits of 128 MB and 10 GB.
    package var hasRoomToGrow: Bool { availableBytes >= min(max(totalBytes / 20, 128 << 20), 10 << 30) }
}
