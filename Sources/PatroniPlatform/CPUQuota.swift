// Keeps the agent responsive while its subprocesses exhaust a shared CPU quota.

import CPlatform
import SystemPackage

/// Within a quota, each runnable thread gets the same share, which with hundreds of busy sessions is less than the agent needs to
/// renew the leader lock. A nice value only ranks the processes of that cgroup, so it takes no CPU time from PostgreSQL otherwise.
enum CPUQuota {
    private static let niceIncrement: Int32 = 10

    /// Lowers the priority of a subprocess and its future children if this process's cgroup has a quota.
    static func yieldToThisProcess(_ pid: Int32) {
        let groups = (try? FileReading.text("/proc/self/cgroup")) ?? ""
        if exists(forGroups: groups, in: "/sys/fs/cgroup") { cplatform_lower_priority(pid, niceIncrement) }
    }

    /// `groups` is the content of `/proc/PID/cgroup`.
    static func exists(forGroups groups: String, in root: FilePath) -> Bool {
        let files = groups.split(separator: "\n").flatMap { line -> [String] in
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { return [] }
            if fields[1].isEmpty { return ["\(fields[2])/cpu.max"] }
            // With cgroup v1, a container can have its own group at the mount point, and still see the host's path.
            return fields[1].split(separator: ",").contains("cpu")
                ? ["/cpu\(fields[2])/cpu.cfs_quota_us", "/cpu/cpu.cfs_quota_us"] : []
        }
        return files.contains { (try? FileReading.text(FilePath(root.string + $0)))?.first?.isNumber == true }
    }
}
