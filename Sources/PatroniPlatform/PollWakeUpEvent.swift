// Wakes a thread that is blocked in poll(2).

import CPlatform
import Glibc

/// An eventfd that any thread can make readable.
package final class PollWakeUpEvent: Sendable {
    package let descriptor: Int32

    package init?() {
        descriptor = cplatform_eventfd()
        if descriptor < 0 { return nil }
    }

    deinit { close(descriptor) }

    package func signal() {
        var one: UInt64 = 1
        _ = write(descriptor, &one, 8)
    }

    package func clear() {
        var count: UInt64 = 0
        _ = read(descriptor, &count, 8)
    }
}
