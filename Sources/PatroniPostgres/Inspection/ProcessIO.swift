// The I/O counters of a process, which show a server's activity while it accepts no connections.

import PatroniPlatform
import SystemPackage

struct ProcessIO: Sendable, Hashable {
    /// The bytes that the process has read with system calls, whether or not they came from a disk.
    let bytesRead: UInt64

    /// Returns nil if the process has exited, or if the kernel has no I/O accounting. This call blocks.
    init?(of pid: Int32) {
        let lines = ((try? FileReading.text(FilePath("/proc/\(pid)/io"))) ?? "").split(separator: "\n")
        guard let read = lines.first(where: { $0.hasPrefix("rchar: ") }).flatMap({ UInt64($0.dropFirst(7)) }) else {
            return nil
        }
        bytesRead = read
    }
}
