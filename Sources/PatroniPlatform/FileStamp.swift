// Detects changes to a file. Symbolic links are followed, because Kubernetes updates mounted secrets by replacing
// links.

import Glibc
import SystemPackage

/// File metadata that distinguishes versions of a file without reading it.
package struct FileStamp: Sendable, Hashable {
    private var device: UInt64
    private var inode: UInt64
    private var size: Int64
    private var modificationSeconds: Int
    private var modificationNanoseconds: Int

    /// Returns nil if the file does not exist. This call blocks.
    package init?(_ path: FilePath) {
        var info = stat()
        guard stat(path.string, &info) == 0 else { return nil }
        device = UInt64(info.st_dev)
        inode = UInt64(info.st_ino)
        size = Int64(info.st_size)
        modificationSeconds = info.st_mtim.tv_sec
        modificationNanoseconds = info.st_mtim.tv_nsec
    }

    /// Returns whether this file has a later modification time than `other`.
    package func isNewer(than other: FileStamp) -> Bool {
        (modificationSeconds, modificationNanoseconds) > (other.modificationSeconds, other.modificationNanoseconds)
    }

    /// Returns whether both paths are on the same file system, as hard links and renames require. Returns nil if either
    /// path is missing. This call blocks.
    package static func areOnSameFileSystem(_ one: FilePath, _ other: FilePath) -> Bool? {
        guard let one = FileStamp(one), let other = FileStamp(other) else { return nil }
        return one.device == other.device
    }

    /// Returns a stamp for each path, or nil for a missing file. This call blocks.
    package static func stamps(of paths: [FilePath]) -> [FileStamp?] { paths.map { FileStamp($0) } }
}
