// Resolves host names without blocking the cooperative pool.

import Glibc
import PatroniSupport

/// A wrapper for the system resolver.
package enum HostResolver {
    /// Returns the IP addresses of a host name or address literal. The result is empty if resolution fails or the
    /// deadline passes.
    package static func addresses(
        of host: String, by deadline: Moment, time: any TimeSource = SystemClock()
    ) async -> [String] {
        let pending = PendingValue<[String]>()
        // Bypass `offPool`, which limits the number of concurrent calls. Otherwise lookups that hang on an unresponsive
        // name server could block file operations.
        BlockingThreadPool.shared.run { pending.resolve(addresses(of: host)) }
        return await pending.value(by: deadline, time: time) ?? []
    }

    /// Returns the addresses in the resolver's order. This call blocks without a timeout.
    package static func addresses(of host: String) -> [String] {
        var hints = addrinfo()
        hints.ai_family = AF_UNSPEC
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, &hints, &list) == 0 else { return [] }
        defer { freeaddrinfo(list) }
        var found: [String] = []
        var next = list
        while let entry = next?.pointee {
            next = entry.ai_next
            var name = [CChar](repeating: 0, count: 64)
            let size = socklen_t(name.count)
            guard getnameinfo(entry.ai_addr, entry.ai_addrlen, &name, size, nil, 0, NI_NUMERICHOST) == 0 else {
                continue
            }
            let text = String(cString: name)
            if !found.contains(text) { found.append(text) }
        }
        return found
    }
}
