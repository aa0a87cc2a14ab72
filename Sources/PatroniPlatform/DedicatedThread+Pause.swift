// Sleeps on a dedicated thread, where there is no task to suspend.

import Glibc
import PatroniSupport

extension DedicatedThread {
    /// Blocks the calling thread. Call this only on a dedicated thread, never on the cooperative pool.
    package static func pause(_ duration: Duration) {
        usleep(UInt32(clamping: duration.inNanoseconds / 1000))
    }
}
