// The detection of a CPU quota with both versions of cgroups.

import SystemPackage
import TestSupport
import Testing

@testable import PatroniPlatform

@Suite struct CPUQuotaTests {
    @Test(arguments: [
        ("0::/", "cpu.max", "50000 100000", true), ("0::/a.service", "a.service/cpu.max", "50000 100000", true),
        ("0::/a.service", "a.service/cpu.max", "max 100000", false),
        ("3:cpu,cpuacct:/docker/1\n0::/", "cpu/cpu.cfs_quota_us", "50000", true),
        ("3:cpu:/a", "cpu/a/cpu.cfs_quota_us", "-1", false), ("3:cpuset:/a", "cpu/a/cpu.cfs_quota_us", "50000", false),
    ])
    func `only a limit of the process's own group counts`(groups: String, file: String, value: String, exists: Bool)
        throws
    {
        let directory = try TemporaryDirectory()
        let path = FilePath(directory.path).appending(file)
        try FileTree.create(path.removingLastComponent(), mode: 0o700)
        try AtomicFile.write(path, value + "\n")
        #expect(CPUQuota.exists(forGroups: groups, in: FilePath(directory.path)) == exists)
    }
}
