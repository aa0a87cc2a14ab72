// Assigns one virtual IP to this node, announces it, and removes it.

import Logging
import PatroniPlatform
import PatroniPostgres
import PatroniSupport

/// One virtual IP. The address always has a finite lifetime, so the kernel removes it if the service has failed.
///
/// The address is assigned with a host prefix, and an IPv6 address is also marked as deprecated. The kernel therefore
/// adds no subnet route for it, and does not choose it as the source of outgoing connections.
struct ManagedAddress {
    /// The interval of announcements and probes. After a role change, the interval starts shorter and then doubles.
    static let announcementInterval = Duration.seconds(2)
    /// The kernel keeps the address this much longer than its deadline, so that the service can reset the connections.
    private static let resetMargin = Duration.milliseconds(500)

    let virtualIP: IPNetwork
    private let interfaceName: String?
    private let host: Host
    private let log: Logger

    /// Whether this service has assigned the address. An address that another program has assigned is never changed.
    private(set) var isOwned: Bool
    private var kernelExpiry: Moment?
    private var socket: NeighborSocket?
    private var announcements: (since: Moment, next: Moment, interval: Duration)?
    private var lastConflict: (macAddress: String, at: Moment)?
    /// When another host last announced the address.
    private(set) var lastForeignAnnouncement: Moment?
    /// The address stays assigned without a carrier, so that it works again as soon as the link does.
    private(set) var linkError: String?
    private var setupError: String?
    private var updateError: String?
    private var announcementError: String?

    init(_ virtualIP: IPNetwork, interface: String?, isOwned: Bool, host: Host, log: Logger) {
        (self.virtualIP, interfaceName, self.isOwned, self.host, self.log) = (virtualIP, interface, isOwned, host, log)
    }

    private var address: IPAddress { virtualIP.address }
    private var now: Moment { host.time.now }

    var error: String? { linkError ?? setupError ?? updateError ?? (announcements == nil ? nil : announcementError) }
    var nextAnnouncement: Moment? { announcements?.next }
    /// The MAC address of another host that has responded to one of the latest probes.
    var conflictingHost: String? {
        lastConflict.flatMap { now - $0.at < Self.announcementInterval * 3 ? $0.macAddress : nil }
    }

    func whenPacketArrives(_ ready: @escaping @Sendable () -> Void) { socket?.whenReadable(ready) }

    /// Adapts to changes that other programs have made, such as a re-created interface or a flushed address.
    mutating func refresh(_ network: VirtualIPNetwork) {
        let assignment = network.assignment(of: address)
        if assignment?.prefixLength != address.bitCount { (isOwned, kernelExpiry, announcements) = (false, nil, nil) }
        do throws(NodeError) {
            if let assignment, !isOwned {
                throw NodeError(
                    "cannot use virtual IP \(address): another program has assigned it to \"\(assignment.interface)\"")
            }
            let interface = try network.interface(for: virtualIP, named: interfaceName)
            if socket?.interface != interface { socket = try NeighborSocket(address, on: interface) }
            setupError = nil
        } catch {
            if setupError != "\(error)" { log.error("\(error)") }
            setupError = "\(error)"
            if !isOwned { socket = nil }
        }
        let offline = socket.map(\.interface.name).flatMap { network.interfacesWithoutCarrier.contains($0) ? $0 : nil }
        let problem = offline.map { "interface \"\($0)\" for virtual IP \(address) is down or has no carrier" }
        if let problem, linkError == nil { log.error("\(problem)") }
        linkError = problem
    }

    /// Takes ownership of the address if `tenure` requires it. The caller records the ownership before it calls
    /// ``apply(_:)``, so that a service that crashes in between still removes the address later.
    mutating func acquireIfRequired(by tenure: VirtualIPTenure) {
        if case .hold = tenure, setupError == nil { isOwned = true }
    }

    mutating func apply(_ tenure: VirtualIPTenure) async {
        let received = socket?.receiveOtherUser()
        let otherUser = received?.macAddress
        if received?.hasAnnounced == true { lastForeignAnnouncement = now }
        guard isOwned else { return updateError = nil }
        do throws(NodeError) {
            switch tenure {
            case .none(let reason): try await remove(because: reason)
            case .handOver(let expiry):
                (announcements, lastConflict) = (nil, nil)
                if let otherUser {
                    try await remove(because: "another host (MAC address \(otherUser)) has announced it")
                } else if linkError != nil {
                    try await remove(because: "the next primary's announcement cannot arrive without a carrier")
                } else {
                    try await assign(until: expiry)
                }
            case .hold(let expiry):
                if let otherUser { recordConflict(with: otherUser) }
                // Send a due announcement even if the lifetime of an assigned address could not be extended.
                defer { if kernelExpiry != nil { announceIfDue() } }
                try await assign(until: expiry)
            }
            updateError = nil
        } catch {
            if updateError != "\(error)" { log.error("\(error)") }
            updateError = "\(error)"
        }
    }

    /// Makes the address expire no later than `expiry`, as far as whole seconds allow.
    mutating func shortenLifetime(to expiry: Moment) async {
        if let kernelExpiry, expiry < kernelExpiry { try? await assign(until: expiry) }
    }

    /// Removes an address from this node if it has a host prefix and a finite lifetime, as a virtual IP has.
    static func remove(_ address: IPAddress, using tools: ToolRunner) async throws(NodeError) {
        let prefix = "\(address)/\(address.bitCount)"
        for own in InterfaceAddress.all where own.address == address && own.prefixLength == address.bitCount {
            try await tools.run(
                ["ip", "address", "flush", "dev", own.interface, "to", prefix, "dynamic"], within: .seconds(5))
        }
    }

    private mutating func remove(because reason: String) async throws(NodeError) {
        (announcements, lastConflict) = (nil, nil)
        await resetConnections()
        try await Self.remove(address, using: host.tools)
        (isOwned, kernelExpiry) = (false, nil)
        log.info("removed virtual IP \(address): \(reason)")
    }

    /// Without the address, the kernel cannot send a reset, and a client that is waiting for a result would hang.
    private func resetConnections() async {
        let filter = ["state", "established", "src", address.isIPv6 ? "[\(address)]" : "\(address)"]
        _ = try? await host.tools.run(["ss", "--kill", "-tn"] + filter, within: .seconds(1))
        // A kernel without CONFIG_INET_DIAG_DESTROY closes the connections only when PostgreSQL is killed or exits.
        let rest = try? await host.tools.run(["ss", "-Htn"] + filter, within: .seconds(1))
        if rest?.isEmpty != true { await host.time.sleep(until: now + .milliseconds(250)) }
    }

    /// Assigns the address, or adjusts its lifetime if that is too long or has fallen below two thirds of the limit.
    private mutating func assign(until expiry: Moment?) async throws(NodeError) {
        guard let interface = socket?.interface.name else { return }
        let lifetime = min(expiry.map { $0 - now } ?? .seconds(3600), VirtualIPGuard.maximumAddressLifetime)
        if let kernelExpiry, (lifetime * 2 / 3...lifetime + .seconds(1) + Self.resetMargin).contains(kernelExpiry - now)
        {
            return
        }
        let margin = lifetime < VirtualIPGuard.maximumAddressLifetime ? Self.resetMargin : .zero
        let seconds = max(1, (lifetime + margin + .milliseconds(999)).wholeSeconds)
        let options =
            address.isIPv6 ? ["preferred_lft", "0", "nodad", "noprefixroute"] : ["preferred_lft", "\(seconds)"]
        let command = ["ip", "address", "replace", "\(address)/\(address.bitCount)", "dev", interface]
        let start = now
        try await host.tools.run(command + ["valid_lft", "\(seconds)"] + options, within: .seconds(5))
        if kernelExpiry == nil { log.info("assigned virtual IP \(address) to \"\(interface)\"") }
        kernelExpiry = start + .seconds(seconds)
    }

    private mutating func announceIfDue() {
        let schedule = announcements ?? (now, now, .milliseconds(50))
        guard now >= schedule.next else { return }
        announcements = (schedule.since, now + schedule.interval, min(schedule.interval * 2, Self.announcementInterval))
        do throws(NodeError) {
            try socket?.announce()
            if isHandOverComplete { try socket?.probe() }
            announcementError = nil
        } catch {
            if announcementError != "\(error)" { log.error("\(error)") }
            announcementError = "\(error)"
        }
    }

    /// Whether the previous holder has had enough time to remove the address.
    private var isHandOverComplete: Bool { announcements.map { now - $0.since > .seconds(1) } ?? false }

    private mutating func recordConflict(with macAddress: String) {
        guard isHandOverComplete else { return }
        if conflictingHost == nil {
            log.error("address conflict: another host (MAC address \(macAddress)) also uses virtual IP \(address)")
        }
        lastConflict = (macAddress, now)
    }
}
