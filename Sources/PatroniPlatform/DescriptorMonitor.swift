// Monitors file descriptors for readability on a single thread.

import CPlatform
import Glibc
import Synchronization

/// Runs a callback when a file descriptor becomes readable. It is used for the few, mostly idle descriptors that report
/// signals and process exits.
final class DescriptorMonitor: Sendable {
    static let shared = DescriptorMonitor()

    private struct Entry {
        /// The descriptor, which is retained so that it stays open while it is monitored.
        var descriptor: Descriptor
        var onReadable: @Sendable () -> Void
    }

    private let pollDescriptor: Int32
    private let state = Mutex((last: UInt64(0), entries: [UInt64: Entry]()))

    private init() {
        pollDescriptor = cplatform_watch_create()
        let code =
            pollDescriptor < 0
            ? errno : DedicatedThread.start(name: "events", stackBytes: 256 * 1024) { [self] in run() }
        // Crash if the monitor thread cannot start, because signals and the exit of PostgreSQL would go undetected
        // without it.
        precondition(code == 0, "could not start the file descriptor monitor thread: \(Errno(code).description)")
    }

    /// Calls `ready` once when the descriptor becomes readable. It runs on the monitor thread and must not block.
    /// Returns an ID for ``cancel(_:)``.
    @discardableResult
    func whenReadable(_ descriptor: Descriptor, _ ready: @escaping @Sendable () -> Void) -> UInt64 {
        state.withLock { state in
            state.last += 1
            state.entries[state.last] = Entry(descriptor: descriptor, onReadable: ready)
            _ = cplatform_watch_add(pollDescriptor, descriptor.fd, state.last)
            return state.last
        }
    }

    func cancel(_ number: UInt64) { _ = removeEntry(id: number) }

    private func removeEntry(id number: UInt64) -> Entry? {
        state.withLock { state -> Entry? in
            guard let entry = state.entries.removeValue(forKey: number) else { return nil }
            cplatform_watch_remove(pollDescriptor, entry.descriptor.fd)
            return entry
        }
    }

    private func run() {
        while true { removeEntry(id: cplatform_watch_next(pollDescriptor))?.onReadable() }
    }
}
