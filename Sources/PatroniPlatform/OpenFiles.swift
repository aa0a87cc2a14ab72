// The limit on open file descriptors for this process.

import Glibc

package enum OpenFiles {
    /// The soft limit on open files that the process requests, because the default soft limit is far below the hard
    /// limit. A much higher value has no benefit, and would slow down a child process that closes all inherited
    /// descriptors.
    private static let desiredLimit: rlim_t = 32_768

    /// The effective limit. The first access raises the soft limit as far as is allowed and useful.
    package static let limit: Int = {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else { return 1024 }
        let granted = limit.rlim_cur
        limit.rlim_cur = max(granted, min(limit.rlim_max, desiredLimit))
        let isRaised = setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0
        return Int(clamping: isRaised ? limit.rlim_cur : granted)
    }()
}
