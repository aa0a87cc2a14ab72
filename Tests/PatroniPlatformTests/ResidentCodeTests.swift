// The code that a process has used stays in memory.

import Glibc
import SystemPackage
import Testing

@testable import PatroniPlatform

@Suite struct ResidentCodeTests {
    @Test func `loaded code becomes anonymous memory`() throws {
        try ResidentCode.keepLoadedPages()
        let address = Int(bitPattern: try #require(dlsym(nil, "pwrite")))
        let pagemap = open("/proc/self/pagemap", O_RDONLY)
        defer { close(pagemap) }
        try ResidentCode.keepLoadedPages()
        var entry: UInt64 = 0
        #expect(pread(pagemap, &entry, 8, off_t(address / sysconf(Int32(_SC_PAGESIZE)) * 8)) == 8)
        let (isPresent, isFilePage) = (entry >> 63 == 1, entry >> 61 & 1 == 1)
        #expect(isPresent && !isFilePage)
    }
}
