// TCP ports for the servers that tests start.

import Glibc
import Synchronization

package enum TestPorts {
    /// The range is below the ephemeral ports, so no outgoing connection occupies the port of a stopped server. Each row
    /// of `scripts/side-by-side` has its own part, because a port appears free until its server has started.
    private static let range: Range<Int> = {
        guard let row = getenv("PATRONI_TEST_ROW").flatMap({ Int(String(cString: $0)) }) else { return 20_000..<32_000 }
        let first = 20_000 + (row % 8) * 1_500
        return first..<(first + 1_500)
    }()

    private static let offset = Mutex(Int(getpid()) * 20)

    /// Returns a port that is free on all local addresses.
    package static func next() -> Int {
        while true {
            let port = offset.withLock { offset in
                offset += 1
                return range.lowerBound + offset % range.count
            }
            if canBind(port) { return port }
        }
    }

    private static func canBind(_ port: Int) -> Bool {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(descriptor) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(port).bigEndian
        let size = socklen_t(MemoryLayout<sockaddr_in>.size)
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(descriptor, $0, size) }
        } == 0
    }
}
