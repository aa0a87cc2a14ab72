// Chooses the address at which other nodes reach this one.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

struct LocalAddresses: Sendable {
    /// The host's addresses, excluding loopback, link-local and virtual IP addresses.
    var all: [(interface: String, address: String)]
    /// The interface of the default route.
    var defaultRouteInterface: String?

    /// The addresses in the syntax of the SQL type `inet`, which has no zone.
    var literals: [String] { all.map { String($0.address.prefix { $0 != "%" }) } }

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
        let configuration = try? VirtualIPConfiguration(path: NodeLayout().configurationDirectory)
        let virtualIPs = configuration?.settings.addresses.map(\.address) ?? []
        return InterfaceAddress.all.filter { !virtualIPs.contains($0.address) }
            .map { (interface: $0.interface, address: "\($0.address)") }
            .filter { $0.address != "::1" && !["127.", "169.254.", "fe80:"].contains(where: $0.address.hasPrefix) }
    }
}
