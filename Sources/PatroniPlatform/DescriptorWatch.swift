// Monitors file descriptors for readability on a single thread.

import CPlatform
import Glibc
import Synchronization

/// Monitors the few descriptors that are idle for long periods, such as those for signals and process exits.
final class DescriptorWatch: Sendable {
    static let shared = DescriptorWatch()

    private struct Entry {
        /// The descriptor, which is retained so that it stays open while it is monitored.
        var descriptor: Descriptor
        var ready: @Sendable () -> Void
    }

    private let watch: Int32
    private let state = Mutex((last: UInt64(0), entries: [UInt64: Entry]()))

    private init() {
        watch = cplatform_watch_create()
        let code = watch < 0 ? errno : OwnThread.start(name: "events", stackBytes: 256 * 1024) { [self] in run() }
        // Without this thread, signals and the exit of PostgreSQL would go undetected.
        precondition(code == 0, "cannot watch descriptors: \(Errno(code).description)")
    }

    /// Calls `ready` once when the descriptor becomes readable. It runs on the monitor thread and must not block.
    /// Returns an ID for ``cancel(_:)``.
    @discardableResult
    func once(_ descriptor: Descriptor, _ ready: @escaping @Sendable () -> Void) -> UInt64 {
        state.withLock { state in
            state.last += 1
            state.entries[state.last] = Entry(descriptor: descriptor, ready: ready)
            _ = cplatform_watch_add(watch, descriptor.fd, state.last)
            return state.last
        }
    }

    func forget(_ number: UInt64) { _ = take(number) }

    private func take(_ number: UInt64) -> Entry? {
        state.withLock { state -> Entry? in
            guard let entry = state.entries.removeValue(forKey: number) else { return nil }
            cplatform_watch_remove(watch, entry.descriptor.fd)
            return entry
        }
    }

    private func run() {
        while true { take(cplatform_watch_next(watch))?.ready() }
    }
}
