// Keeps the code that this process has used in memory.

import Glibc
import SystemPackage

/// Under memory pressure, the kernel evicts a program's code with the rest of the page cache, and the program then waits for
/// the overloaded disk. `mlock` cannot prevent that within a container's default limit of 8 MB. A private copy of a page is
/// anonymous memory, which is never evicted without swap, and needs no privilege.
package enum ResidentCode {
    private static let pageSize = sysconf(Int32(_SC_PAGESIZE))
    /// Bits of an entry in `/proc/PID/pagemap`, see proc(5).
    private static let presentFilePage: UInt64 = 1 << 63 | 1 << 61

    /// Replaces the loaded pages of the program and its libraries with private copies. This call blocks.
    package static func keepLoadedPages() throws(FileError) {
        let mappings = try FileReading.text("/proc/self/maps").split(separator: "\n").compactMap(readOnlyMapping)
        let (pagemap, memory) = (
            open("/proc/self/pagemap", O_RDONLY | O_CLOEXEC), open("/proc/self/mem", O_WRONLY | O_CLOEXEC)
        )
        defer { for file in [pagemap, memory] where file >= 0 { close(file) } }
        guard pagemap >= 0, memory >= 0 else { throw FileError("open", "/proc/self/mem", .last) }
        for pages in mappings {
            var entries = [UInt64](repeating: 0, count: pages.count)
            guard pread(pagemap, &entries, pages.count * 8, off_t(pages.lowerBound * 8)) >= 0 else {
                throw FileError("read", "/proc/self/pagemap", .last)
            }
            for (page, entry) in zip(pages, entries) where entry & presentFilePage == presentFilePage {
                // The kernel copies a read-only page before it writes to it through this file.
                let address = page * pageSize
                guard pwrite(memory, UnsafeRawPointer(bitPattern: address), 1, off_t(address)) == 1 else {
                    throw FileError("write", "/proc/self/mem", .last)
                }
            }
        }
    }

    /// Returns the page numbers if a line of `/proc/PID/maps` describes a private, read-only mapping of a file.
    private static func readOnlyMapping(_ line: Substring) -> Range<Int>? {
        let fields = line.split(separator: " ")
        guard fields.count > 5, ["r-xp", "r--p"].contains(fields[1]), fields[5].hasPrefix("/") else { return nil }
        let ends = fields[0].split(separator: "-").compactMap { Int($0, radix: 16) }
        return ends.count == 2 ? ends[0] / pageSize..<ends[1] / pageSize : nil
    }
}
