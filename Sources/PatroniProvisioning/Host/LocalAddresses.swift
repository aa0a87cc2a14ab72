// Chooses the address at which other nodes reach this one.

import Glibc
import PatroniHTTP
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct LocalAddresses: Sendable {
    /// The host's addresses, excluding loopback and link-local addresses.
    var all: [(interface: String, address: String)]
    /// The interface of the default route.
    var defaultRouteInterface: String?

    static var current: LocalAddresses {
        let routes = (try? FileReading.text("/proc/net/route")) ?? ""
        let rows = routes.split(separator: "\n").map { $0.split(separator: "\t") }
        let outward = rows.first { $0.count > 1 && $0[1] == "00000000" }?.first
        return LocalAddresses(all: interfaces(), defaultRouteInterface: outward.map(String.init))
    }

    /// Chooses the node's IP address. `specified` is the value of `--address`. `seenByJoinService` is this node's
    /// source address as observed by the join service.
    func chooseAddress(specified: String?, seenByJoinService: String? = nil) throws(NodeError) -> String {
        let addresses = all.map(\.address)
        let available = addresses.isEmpty ? "none" : addresses.joined(separator: ", ")
        if let specified {
            guard let own = addresses.first(where: { IPAddress($0) == IPAddress(specified) }) else {
                throw NodeError(
                    """
                    invalid value "\(specified)" for --address: expected a non-loopback IP address of this node \
                    (available: \(available))
                    """)
            }
            return own
        }
        if let seenByJoinService {
            guard let own = addresses.first(where: { IPAddress($0) == IPAddress(seenByJoinService) }) else {
                throw NodeError(
                    """
                    could not determine the IP address of this node: its join request arrived from \
                    \(seenByJoinService), which is not one of its own addresses
                    HINT: Specify this node's IP address with --address (available: \(available)).
                    """)
            }
            return own
        }
        let ipv4 = all.filter { !$0.address.contains(":") }
        let preferred = ipv4.isEmpty ? all : ipv4
        let candidates = preferred.count > 1 ? preferred.filter { $0.interface == defaultRouteInterface } : preferred
        guard candidates.count == 1, let only = candidates.first else {
            throw NodeError(
                """
                could not determine the IP address of this node
                HINT: Use --address to specify the address that the other nodes connect to (available: \(available)).
                """)
        }
        return only.address
    }

    private static func interfaces() -> [(interface: String, address: String)] {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0 else { return [] }
        defer { freeifaddrs(list) }
        var found: [(interface: String, address: String)] = []
        var next = list
        while let entry = next?.pointee {
            next = entry.ifa_next
            guard let socket = entry.ifa_addr else { continue }
            var host = [CChar](repeating: 0, count: 64)
            let size = socklen_t(MemoryLayout<sockaddr_in6>.size)
            guard [AF_INET, AF_INET6].contains(Int32(socket.pointee.sa_family)),
                getnameinfo(socket, size, &host, 63, nil, 0, NI_NUMERICHOST) == 0
            else { continue }
            let address = String(decoding: host.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
            if address == "::1" || ["127.", "169.254.", "fe80:"].contains(where: address.hasPrefix) { continue }
            found.append((String(cString: entry.ifa_name), address))
        }
        return found
    }
}
