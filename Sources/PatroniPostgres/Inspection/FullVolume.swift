// Detects a data or WAL volume on which PostgreSQL cannot create files.

import Glibc
import SystemPackage

package enum FullVolume {
    /// The free space below which a volume counts as full: one WAL segment of the default size. PostgreSQL deletes a
    /// segment that it could not write completely, so a volume can have almost this much free space after a write has
    /// failed.
    static let minimumFreeSpace: UInt64 = 16 << 20

    /// Returns the path of the data directory or of `pg_wal`, whichever is on a full volume. Returns nil if both have
    /// free space. This call blocks.
    static func directoryOnFullVolume(among files: ServerFiles) -> FilePath? {
        [files.dataDirectory, files.walDirectory].first(where: isFull)
    }

    /// Returns whether an error message from PostgreSQL, one of its tools or the agent reports ENOSPC or EDQUOT.
    package static func isOutOfSpaceError(in message: String) -> Bool {
        message.contains("No space left on device") || message.contains("quota exceeded")
    }

    static func isFull(_ path: FilePath) -> Bool {
        var info = statvfs()
        // File systems without a fixed number of blocks or inodes report a total of zero.
        guard statvfs(path.string, &info) == 0, info.f_blocks > 0 else { return false }
        return UInt64(info.f_bavail) * UInt64(info.f_frsize) < minimumFreeSpace
            || info.f_files > 0 && info.f_favail == 0
    }
}
