// Tells whether a file has changed since it was read. Links are followed, as Kubernetes changes mounted secrets by them.

import Glibc
import SystemPackage

/// What tells one version of a file from the next without reading it.
package struct FileStamp: Sendable, Hashable {
    private var device: UInt64
    private var number: UInt64
    private var size: Int64
    private var seconds: Int
    private var nanoseconds: Int

    /// Nil when nothing is there. Blocking.
    package init?(_ path: FilePath) {
        var info = stat()
        guard stat(path.string, &info) == 0 else { return nil }
        device = UInt64(info.st_dev)
        number = UInt64(info.st_ino)
        size = Int64(info.st_size)
        seconds = info.st_mtim.tv_sec
        nanoseconds = info.st_mtim.tv_nsec
    }

    /// Whether files can be linked and renamed from one folder to the other; nil when one is missing. Blocking.
    package static func areOnOneDisk(_ one: FilePath, _ other: FilePath) -> Bool? {
        guard let one = FileStamp(one), let other = FileStamp(other) else { return nil }
        return one.device == other.device
    }

    /// One for each file, nil for those that are missing. Blocking.
    package static func all(_ paths: [FilePath]) -> [FileStamp?] { paths.map { FileStamp($0) } }
}
