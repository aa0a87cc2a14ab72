// Owner and mode of files, and the space on their disks. Blocking: call it off the cooperative pool.

import Glibc
import PatroniSupport
import SystemPackage

/// Owner and mode of a file or directory, links followed.
package struct FileOwnership: Sendable, Hashable {
    package var user: UInt32
    package var group: UInt32
    /// Permission bits with set-uid, set-gid and sticky: `0o2770`.
    package var mode: UInt32

    /// Nil when nothing is there.
    package static func of(_ path: FilePath) throws(FileError) -> FileOwnership? {
        guard let info = try FileReading.status(path, followsLinks: true) else { return nil }
        return FileOwnership(user: info.st_uid, group: info.st_gid, mode: info.st_mode & 0o7777)
    }

    package static func setMode(_ mode: UInt32, of path: FilePath) throws(FileError) {
        if chmod(path.string, mode) != 0 { throw FileError("set the mode of", path, .last) }
    }

    /// As `chmod` takes it: `0750`, `2770`.
    package static func text(mode: UInt32) -> String { mode.padded(4, radix: 8) }
}

/// How full a file system is.
package struct FileSystemSpace: Sendable, Hashable {
    package var size: UInt64
    /// What a user without privileges may still write.
    package var available: UInt64
    package var isReadOnly: Bool

    package static func at(_ path: FilePath) throws(FileError) -> FileSystemSpace {
        var info = statvfs()
        guard statvfs(path.string, &info) == 0 else { throw FileError("look at the file system of", path, .last) }
        let block = UInt64(info.f_frsize)
        return FileSystemSpace(
            size: UInt64(info.f_blocks) * block, available: UInt64(info.f_bavail) * block,
            isReadOnly: info.f_flag & UInt(ST_RDONLY) != 0)
    }
}

extension Machine {
    package static var userID: UInt32 { geteuid() }

    /// May this process write to what is at the path? False when nothing is there.
    package static func mayWrite(_ path: FilePath) -> Bool { access(path.string, W_OK) == 0 }
}
