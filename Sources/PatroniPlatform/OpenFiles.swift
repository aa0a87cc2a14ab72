// The limit on open file descriptors for this process.

import Glibc

package enum OpenFiles {
    /// The value to which the process raises its soft limit on open files. A much higher value has no benefit, and
    /// would slow down child processes that close every possible descriptor at startup.
    private static let desiredLimit: rlim_t = 32_768

    /// The maximum number of files that this process can open. The first access raises the soft limit to
    /// `desiredLimit`, or to the hard limit if that is lower.
    package static let limit: Int = {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return 1024 }
        let granted = limit.rlim_cur
        limit.rlim_cur = max(granted, min(limit.rlim_max, desiredLimit))
        let isRaised = setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0
        return Int(clamping: isRaised ? limit.rlim_cur : granted)
    }()
}
