// Host names to addresses, without blocking a thread that others need.

import Glibc
import PatroniSupport

/// Asks the system's resolver.
package enum HostResolver {
    /// The addresses of a name, or the address itself when it is one already. Empty when there is none or the resolver
    /// did not answer by the deadline.
    package static func addresses(
        of host: String, by deadline: Moment, time: any TimeSource = SystemTime()
    ) async -> [String] {
        let answer = PendingAnswer<[String]>()
        // A name server that hangs takes no place of a call that reads files.
        BlockingThreads.shared.run { answer.give(addresses(of: host)) }
        return await answer.value(by: deadline, time: time) ?? []
    }

    /// The same in the resolver's order, however long it takes. Blocking.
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
