// Lists the addresses of this host's network interfaces.

import Glibc

/// An IP address that is assigned to a network interface.
package struct InterfaceAddress: Sendable, Hashable {
    package var interface: String
    package var address: IPAddress
    package var prefixLength: Int

    package init(interface: String, address: IPAddress, prefixLength: Int) {
        (self.interface, self.address, self.prefixLength) = (interface, address, prefixLength)
    }

    package var subnet: IPNetwork { IPNetwork(address, prefixLength: prefixLength) }

    package static var all: [InterfaceAddress] {
        interfaceEntries { name, entry in
            guard let address = ipBytes(entry.ifa_addr).flatMap(IPAddress.init(bytes:)),
                let mask = ipBytes(entry.ifa_netmask)
            else { return nil }
            // An IPv4 address can have a label, such as `eth0:1`.
            return InterfaceAddress(
                interface: String(name.prefix { $0 != ":" }), address: address,
                prefixLength: mask.reduce(0) { $0 + $1.nonzeroBitCount })
        }
    }

    private static func ipBytes(_ socket: UnsafeMutablePointer<sockaddr>?) -> [UInt8]? {
        guard let socket else { return nil }
        switch Int32(socket.pointee.sa_family) {
        case AF_INET: return Array(UnsafeRawBufferPointer(start: socket, count: 8)[4...])
        case AF_INET6: return Array(UnsafeRawBufferPointer(start: socket, count: 24)[8...])
        default: return nil
        }
    }
}

/// A network interface that has an Ethernet address. This includes bonds, bridges and VLANs.
package struct EthernetInterface: Sendable, Hashable {
    package var name: String
    package var index: Int32
    package var macAddress: [UInt8]

    package init(name: String, index: Int32, macAddress: [UInt8]) {
        (self.name, self.index, self.macAddress) = (name, index, macAddress)
    }

    /// The names of the interfaces that are down or have no carrier.
    package static var namesWithoutCarrier: Set<String> {
        Set(interfaceEntries { name, entry in entry.ifa_flags & UInt32(IFF_RUNNING) == 0 ? name : nil })
    }

    package static var all: [EthernetInterface] {
        interfaceEntries { name, entry in
            guard let socket = entry.ifa_addr, Int32(socket.pointee.sa_family) == AF_PACKET else { return nil }
            // The layout is that of `sockaddr_ll` in packet(7). Hardware type 1 is Ethernet.
            let link = UnsafeRawBufferPointer(start: socket, count: 18)
            guard link.loadUnaligned(fromByteOffset: 8, as: UInt16.self) == 1 else { return nil }
            return EthernetInterface(
                name: name, index: link.loadUnaligned(fromByteOffset: 4, as: Int32.self),
                macAddress: Array(link[12...]))
        }
    }
}

private func interfaceEntries<Value>(_ transform: (_ name: String, ifaddrs) -> Value?) -> [Value] {
    var list: UnsafeMutablePointer<ifaddrs>?
    guard getifaddrs(&list) == 0, let list else { return [] }
    defer { freeifaddrs(list) }
    return sequence(first: list.pointee) { $0.ifa_next?.pointee }.compactMap {
        transform(String(cString: $0.ifa_name), $0)
    }
}
