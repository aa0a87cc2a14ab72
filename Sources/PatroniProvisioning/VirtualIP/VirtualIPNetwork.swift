// Checks that a virtual IP fits this node's network, and chooses its interface.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// A snapshot of this node's interfaces and addresses.
struct VirtualIPNetwork: Sendable {
    var interfaces = EthernetInterface.all
    var addresses = InterfaceAddress.all
    var interfacesWithoutCarrier = EthernetInterface.namesWithoutCarrier

    func assignment(of address: IPAddress) -> InterfaceAddress? { addresses.first { $0.address == address } }

    /// Returns the interface called `name`, or otherwise the Ethernet interface whose subnet contains the address.
    func interface(for virtualIP: IPNetwork, named name: String?) throws(NodeError) -> EthernetInterface {
        let address = virtualIP.address
        func unusable(_ reason: String) -> NodeError { NodeError("cannot use virtual IP \(address): \(reason)") }
        if let name {
            guard let named = interfaces.first(where: { $0.name == name }) else {
                throw unusable("this node has no Ethernet interface \"\(name)\"")
            }
            return named
        }
        let own = addresses.filter { own in
            own.address != address && interfaces.contains { $0.name == own.interface }
        }
        guard let local = own.filter({ $0.subnet.contains(address) }).max(by: { $0.prefixLength < $1.prefixLength }),
            let interface = interfaces.first(where: { $0.name == local.interface })
        else {
            let similar = own.filter { $0.address.isIPv6 == address.isIPv6 }.map { "\($0.address)/\($0.prefixLength)" }
            let list = similar.isEmpty ? "none" : similar.joined(separator: ", ")
            throw unusable("the address is not in the subnet of an Ethernet interface (local addresses: \(list))")
        }
        guard [local.prefixLength, address.bitCount].contains(virtualIP.prefixLength) else {
            throw unusable(
                "the prefix length on \"\(local.interface)\" is \(local.prefixLength), not \(virtualIP.prefixLength)")
        }
        if Self.isReserved(address, prefixLength: local.prefixLength) {
            throw unusable("it is the network address or the broadcast address of its subnet")
        }
        return interface
    }

    private static func isReserved(_ address: IPAddress, prefixLength: Int) -> Bool {
        let bits: [Bool] = (0..<address.bitCount).map { address.bytes[$0 / 8] << ($0 % 8) >= 0x80 }
        let hostBits = bits.dropFirst(prefixLength)
        return hostBits.count > 1 && (!hostBits.contains(true) || !address.isIPv6 && !hostBits.contains(false))
    }

    /// Throws unless this node could hold the addresses. Nothing is changed.
    func requireUsable(_ settings: VirtualIPSettings) throws(NodeError) {
        try SetupPreflight.requireBinaries(["ip"], from: .iproute)
        for virtualIP in settings.addresses {
            if let own = assignment(of: virtualIP.address) {
                throw NodeError(
                    "cannot use virtual IP \(own.address): it is already assigned to \"\(own.interface)\" on this node")
            }
            _ = try interface(for: virtualIP, named: settings.interface)
        }
    }

    /// Throws unless the addresses are usable and no other host responds to a probe for them.
    func requireUnused(_ settings: VirtualIPSettings, time: any TimeSource) async throws(NodeError) {
        try requireUsable(settings)
        var sockets: [NeighborSocket] = []
        for virtualIP in settings.addresses {
            sockets.append(
                try NeighborSocket(virtualIP.address, on: interface(for: virtualIP, named: settings.interface)))
        }
        for _ in 0..<3 {
            for socket in sockets { try socket.probe() }
            await time.sleep(until: time.now + .milliseconds(350))
            for socket in sockets {
                guard let mac = socket.receiveOtherUser()?.macAddress else { continue }
                throw NodeError(
                    """
                    cannot use virtual IP \(socket.address): it is in use by another host (MAC address \(mac))
                    HINT: Choose an unused address outside the range of your DHCP server.
                    """)
            }
        }
    }
}
