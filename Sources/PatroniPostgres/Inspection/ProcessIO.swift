// The I/O counters of a process, which show a server's activity while it accepts no connections.

import PatroniPlatform
import SystemPackage

struct ProcessIO: Sendable, Hashable {
    /// The bytes that the process has passed to system calls, whether or not a disk was involved.
    let bytesRead: UInt64
    let bytesWritten: UInt64

    /// Returns nil if the process has exited, or if the kernel has no I/O accounting. This call blocks.
    init?(of pid: Int32) {
        let lines = ((try? FileReading.text(FilePath("/proc/\(pid)/io"))) ?? "").split(separator: "\n")
        func counter(_ label: String) -> UInt64? {
            lines.first { $0.hasPrefix(label) }.flatMap { UInt64($0.dropFirst(label.count)) }
        }
        guard let read = counter("rchar: "), let written = counter("wchar: ") else { return nil }
        (bytesRead, bytesWritten) = (read, written)
    }
}
