// A file that reserves space on the WAL volume, so that PostgreSQL can recover after the volume has filled up.

import Glibc
import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// ``maintain()`` and ``isReleaseDue`` block.
package struct WALReserve: Sendable {
    private let walDirectory: FilePath
    private let size: Int64

    package init(_ settings: PostgresSettings) {
        (walDirectory, size) = (ServerFiles(settings).walDirectory, settings.walReserveSize)
    }

    var path: FilePath { walDirectory.appending(AgentFile.walReserve.name) }

    private var currentSize: Int64 {
        var info = stat()
        return lstat(path.string, &info) == 0 ? Int64(info.st_size) : 0
    }

    /// Creates or resizes the file. It grows only while the volume has ample space.
    func maintain() throws(FileError) {
        let current = currentSize
        if current > size { try FileTree.remove(path) }
        guard size > 0, current != size, try FileSystemSpace.at(walDirectory).availableBytes >= 4 * size else { return }
        let file = open(
            path.string, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, GroupAccess.fileMode(in: walDirectory))
        if file < 0 { throw FileError("create", path, .last) }
        defer { close(file) }
        errno = posix_fallocate(file, 0, Int(size))
        if errno != 0 { throw FileError("allocate space for", path, .last) }
    }

    /// Whether the volume is full, and the first half of the space has not been released yet.
    package var isReleaseDue: Bool { size > 0 && currentSize > size / 2 && FullVolume.isFull(walDirectory) }

    /// The other half is left for the operator, because the cause would otherwise use up all of it.
    func releaseHalfIfVolumeIsFull(log: Logger, by deadline: Moment) async {
        guard size > 0,
            await offPool(by: deadline, { isReleaseDue && truncate(path.string, Int(size / 2)) == 0 }) == true
        else { return }
        log.warning("released half of the space in \"\(path)\", because the volume is full")
    }
}
