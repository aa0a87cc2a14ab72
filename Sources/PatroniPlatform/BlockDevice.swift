// Reads the I/O statistics of a block device.

import Glibc
import SystemPackage

package enum BlockDevice {
    /// Returns the sectors that the device of `path` has written since the boot. The result is nil if the file system has no
    /// block device, as with NFS. This call blocks.
    package static func writtenSectors(holding path: FilePath) -> UInt64? {
        var info = stat()
        guard stat(path.string, &info) == 0 else { return nil }
        // See makedev(3).
        let (major, minor) = (info.st_dev >> 8 & 0xfff, info.st_dev & 0xff | info.st_dev >> 12 & 0xffff_ff00)
        let fields = try? FileReading.text(FilePath("/sys/dev/block/\(major):\(minor)/stat")).split(separator: " ")
        return fields?.dropFirst(6).first.flatMap { UInt64($0) }
    }
}
