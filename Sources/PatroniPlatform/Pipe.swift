// A close-on-exec pipe, so that subprocesses do not inherit it by accident.

import CPlatform
import Glibc
import Synchronization

/// A Unix pipe. Closing one of its ends more than once is safe.
package struct Pipe: Sendable {
    package final class End: Sendable {
        private let value: Mutex<Int32>
        init(_ descriptor: Int32) { value = Mutex(descriptor) }
        deinit { close() }

        package var descriptor: Int32 { value.withLock { $0 } }

        package func close() {
            value.withLock { value in
                if value >= 0 { Glibc.close(value) }
                value = -1
            }
        }
    }

    package let readEnd: End
    package let writeEnd: End

    /// Returns nil and sets errno if no file descriptors are available.
    package init?() {
        var ends: [Int32] = [-1, -1]
        guard cplatform_pipe(&ends) == 0 else { return nil }
        (readEnd, writeEnd) = (End(ends[0]), End(ends[1]))
    }
}
