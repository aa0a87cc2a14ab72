// Reports the agent's state to the service manager with the sd_notify(3) protocol, one datagram per message.

import Glibc
import Synchronization

/// Sends notifications to systemd, or to another service manager that sets `NOTIFY_SOCKET` (CFG-515).
package final class SystemdNotifier: Sendable {
    private let socketPathBytes: [UInt8]
    /// The timeout of the systemd watchdog, or nil if that watchdog is disabled. systemd kills this process if it
    /// receives no keepalive for this long.
    package let watchdogTimeout: Duration?
    /// The messages that are queued because the service manager was not reading.
    private let unsentMessages = Mutex<[String]>([])

    /// Returns nil if `NOTIFY_SOCKET` is not set to a socket address.
    package convenience init?(environment: [String: String] = EnvironmentVariables.current) {
        guard let socket = environment["NOTIFY_SOCKET"], socket.hasPrefix("/") || socket.hasPrefix("@") else {
            return nil
        }
        // Ignore the systemd watchdog if `WATCHDOG_PID` names another process.
        let isOurs = environment["WATCHDOG_PID"].map { $0 == String(SystemInfo.processID) } ?? true
        let limit = environment["WATCHDOG_USEC"].flatMap { Int64($0) }.flatMap { $0 > 0 && isOurs ? $0 : nil }
        self.init(socket: socket, watchdogTimeout: limit.map { .microseconds($0) })
    }

    /// Creates a client for the socket. A name that begins with `@` is in the abstract namespace.
    package init?(socket: String, watchdogTimeout: Duration? = nil) {
        var bytes = Array(socket.utf8)
        guard bytes.count < MemoryLayout.size(ofValue: sockaddr_un().sun_path) else { return nil }
        if bytes.first == UInt8(ascii: "@") { bytes[0] = 0 }
        socketPathBytes = bytes
        self.watchdogTimeout = watchdogTimeout
    }

    /// Sends a message without blocking. If the socket is full, the message is queued and sent in order on a later
    /// call.
    package func notify(_ message: String) {
        unsentMessages.withLock { queue in
            queue.append(message)
            while let next = queue.first {
                if send(next) == EAGAIN { break }
                queue.removeFirst()
            }
            // The queue is bounded in case the service manager never reads.
            if queue.count > 16 { queue.removeFirst() }
        }
    }

    /// The current time on the service manager's clock, for `MONOTONIC_USEC`.
    package static var monotonicMicroseconds: Int64 {
        var now = timespec()
        clock_gettime(CLOCK_MONOTONIC, &now)
        return Int64(now.tv_sec) * 1_000_000 + Int64(now.tv_nsec) / 1000
    }

    private func send(_ message: String) -> Int32 {
        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return errno }
        defer { close(descriptor) }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: socketPathBytes) }
        // The length must be exact, because an abstract name can contain NUL bytes and has no terminator.
        let size = MemoryLayout<sa_family_t>.size + socketPathBytes.count + (socketPathBytes.first == 0 ? 0 : 1)
        let bytes = Array(message.utf8)
        let sent = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { generic in
                sendto(
                    descriptor, bytes, bytes.count, Int32(MSG_DONTWAIT) | Int32(MSG_NOSIGNAL), generic,
                    socklen_t(size))
            }
        }
        return sent < 0 ? errno : 0
    }
}
