// Reads the I/O statistics of a block device.

import Glibc
import SystemPackage

package enum BlockDevice {
    /// The work that a device has completed since the boot.
    package struct Counters: Sendable {
        package var reads: UInt64
        package var writtenSectors: UInt64

        package init(reads: UInt64, writtenSectors: UInt64) {
            (self.reads, self.writtenSectors) = (reads, writtenSectors)
        }
    }

    /// Returns nil if the file system of `path` has no block device, as with NFS. This call blocks.
    package static func counters(holding path: FilePath) -> Counters? {
        var info = stat()
        guard stat(path.string, &info) == 0 else { return nil }
        // See makedev(3).
        let (major, minor) = (info.st_dev >> 8 & 0xfff, info.st_dev & 0xff | info.st_dev >> 12 & 0xffff_ff00)
        let fields = try? FileReading.text(FilePath("/sys/dev/block/\(major):\(minor)/stat")).split(separator: " ")
        guard let values = fields?.compactMap({ UInt64($0) }), values.count > 6 else { return nil }
        return Counters(reads: values[0], writtenSectors: values[6])
    }
}
