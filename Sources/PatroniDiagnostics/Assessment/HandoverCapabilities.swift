// What clients would lose if the leader handed over to a candidate that is otherwise eligible.

import PatroniSupport

/// The services that a member provides, or would provide as the leader, according to its response to `GET /why`.
package struct HandoverCapabilities: Sendable, Hashable {
    /// The logical failover slots that are usable if the member is or becomes the primary.
    package let failoverSlots: Set<String>
    private let virtualIP: VirtualIPReport?

    /// `why` is nil if the member does not respond or runs Patroni.
    package init(why: JSON?) {
        failoverSlots = Set(why?["failover_slots"]?.array?.compactMap(\.string) ?? [])
        virtualIP = VirtualIPReport(why?["virtual_ip"])
    }

    /// Whether a handover from this leader can lose anything.
    package var isEmpty: Bool { failoverSlots.isEmpty && virtualIP == nil }

    package func missingFailoverSlots(of leader: Self) -> Set<String> {
        leader.failoverSlots.subtracting(failoverSlots)
    }

    package func canServeVirtualIP(of leader: Self) -> Bool {
        guard let addresses = leader.virtualIP?.configured else { return true }
        return virtualIP?.canHold(addresses) == true
    }
}
