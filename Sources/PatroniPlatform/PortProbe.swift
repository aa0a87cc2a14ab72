// Tests whether a local or remote TCP port accepts connections. The test blocks and must run off the cooperative pool.

import Glibc

package enum PortProbe {
    package enum Reachability: Sendable, Hashable {
        case accepted
        /// The connection was refused or timed out.
        case unreachable
        /// The host name could not be resolved. The value is the resolver's error message.
        case unknownHost(String)
    }

    /// Opens a TCP connection and closes it immediately. The host `*` stands for the wildcard addresses of this node.
    /// The timeout applies separately to each IP address of the host.
    package static func probe(_ host: String, _ port: Int, timeout: Duration) -> Reachability {
        var hints = addrinfo()
        hints.ai_family = AF_UNSPEC
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        if host == "*" { hints.ai_flags = AI_PASSIVE }
        var list: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host == "*" ? nil : host, String(port), &hints, &list)
        guard code == 0 else { return .unknownHost("[Errno \(code)] " + String(cString: gai_strerror(code))) }
        defer { freeaddrinfo(list) }
        var next = list
        while let entry = next?.pointee {
            if accepts(entry, timeout) { return .accepted }
            next = entry.ai_next
        }
        return .unreachable
    }

    private static func accepts(_ address: addrinfo, _ timeout: Duration) -> Bool {
        let type = address.ai_socktype | Int32(SOCK_NONBLOCK.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        let descriptor = socket(address.ai_family, type, 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        if connect(descriptor, address.ai_addr, address.ai_addrlen) == 0 { return true }
        guard errno == EINPROGRESS else { return false }
        var waiting = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
        let milliseconds = Int32(clamping: timeout.components.seconds * 1000)
        guard poll(&waiting, 1, milliseconds) == 1 else { return false }
        var problem: Int32 = 0
        var size = socklen_t(MemoryLayout<Int32>.size)
        return getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &problem, &size) == 0 && problem == 0
    }
}
