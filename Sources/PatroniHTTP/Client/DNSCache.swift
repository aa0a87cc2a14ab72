// Host name lookups for outgoing connections, and the last successful result of each.

import NIOCore
import NIOPosix
import PatroniPlatform
import Synchronization

/// Resolves host names and caches the results. Each host has at most one running lookup, on its own thread. SwiftNIO's
/// resolver is not used because it resolves names one at a time, so one slow lookup would delay all connections,
/// including those to the DCS.
package final class DNSCache: Sendable {
    /// A lookup that is running or has just finished.
    struct Lookup: Sendable {
        let startedAt: NIODeadline
        /// The addresses, which are empty if the name could not be resolved.
        let result: EventLoopFuture<[String]>
        /// The result of the last successful lookup, or empty if there is no recent one.
        let previousAddresses: [String]
    }

    private struct Entry {
        var addresses: [String] = []
        var expiry = NIODeadline.distantPast
        var runningLookup: Lookup?
    }

    /// Uses the system resolver.
    package static let shared = DNSCache { HostResolver.addresses(of: $0) }

    private static let cacheLifetime = TimeAmount.minutes(10)
    private let resolve: @Sendable (String) -> [String]
    private let entries = Mutex<[String: Entry]>([:])

    /// `resolve` is allowed to block.
    package init(resolve: @escaping @Sendable (String) -> [String]) { self.resolve = resolve }

    /// Starts a lookup, or joins the one that is running.
    func lookUp(_ host: String) -> Lookup {
        entries.withLock { entries in
            if let running = entries[host]?.runningLookup { return running }
            let now = NIODeadline.now()
            entries = entries.filter { $0.value.runningLookup != nil || $0.value.expiry > now }
            let promise = PatroniEventLoop.shared.next().makePromise(of: [String].self)
            let lookup = Lookup(
                startedAt: now, result: promise.futureResult, previousAddresses: entries[host]?.addresses ?? [])
            let code = DedicatedThread.start(name: "resolver") { promise.succeed(self.resolveAndStore(host)) }
            if code == 0 {
                entries[host, default: Entry()].runningLookup = lookup
            } else {
                promise.succeed(lookup.previousAddresses)
            }
            return lookup
        }
    }

    private func resolveAndStore(_ host: String) -> [String] {
        let addresses = resolve(host)
        entries.withLock { entries in
            entries[host]?.runningLookup = nil
            if !addresses.isEmpty { entries[host] = Entry(addresses: addresses, expiry: .now() + Self.cacheLifetime) }
        }
        return addresses
    }
}

extension DNSCache.Lookup {
    /// The result, or nil if the lookup is still running at `deadline`.
    func addresses(by deadline: NIODeadline) async throws -> [String]? {
        let promise = result.eventLoop.makePromise(of: [String]?.self)
        result.whenSuccess { promise.succeed($0) }
        let timer = result.eventLoop.scheduleTask(deadline: deadline) { promise.succeed(nil) }
        defer { timer.cancel() }
        return try await withTaskCancellationHandler {
            try await promise.futureResult.get()
        } onCancel: {
            promise.fail(CancellationError())
        }
    }
}
