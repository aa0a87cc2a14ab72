// Tells when descriptors can be read: one thread waits for all of them.

import CPlatform
import Glibc
import Synchronization

/// For the few descriptors that are quiet for days: signals, the end of processes.
final class DescriptorWatch: Sendable {
    static let shared = DescriptorWatch()

    private struct Entry {
        /// Stays open as long as it is watched.
        var descriptor: Descriptor
        var ready: @Sendable () -> Void
    }

    private let watch: Int32
    private let state = Mutex((last: UInt64(0), entries: [UInt64: Entry]()))

    private init() {
        watch = cplatform_watch_create()
        let code = watch < 0 ? errno : OwnThread.start(name: "events", stackBytes: 256 * 1024) { [self] in run() }
        // Without this thread the end of PostgreSQL and every signal would go unnoticed.
        precondition(code == 0, "cannot watch descriptors: \(Errno(code).description)")
    }

    /// Calls `ready` once, on the watching thread, which it must not hold up. The number is for ``forget(_:)``.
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
