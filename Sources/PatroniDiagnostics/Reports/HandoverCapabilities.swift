// What clients would lose if an otherwise eligible candidate were promoted.

import PatroniClusterModel
import PatroniSupport

package enum HandoverLoss: Sendable, Hashable {
    case failoverSlots(Set<String>)
    case permanentSlots(Set<String>)
    case virtualIP

    package func warning(for candidate: MemberName) -> Finding {
        switch self {
        case .failoverSlots(let slots):
            Finding(
                .notice,
                """
                "\(candidate)" does not report a usable copy of these failover slots, so its promotion would lose them: \
                \(slots.sorted().joinedAsList("and"))
                """,
                hint: "Start their consumers and wait until the slots are synchronized, or choose another candidate.")
        case .permanentSlots(let slots):
            Finding(
                .notice,
                """
                "\(candidate)" has no usable copy of these permanent logical slots, so its promotion would lose them: \
                \(slots.sorted().joinedAsList("and"))
                """,
                hint: "Start their consumers and wait until \"patronictl ready\" passes, or choose another candidate.")
        case .virtualIP:
            Finding(
                .notice,
                """
                "\(candidate)" does not report that it can serve the virtual IP, so clients could not connect to that \
                address after its promotion
                """, hint: "Run \"patronictl why\" to find the cause, or choose another candidate.")
        }
    }
}

/// The services that a member provides, or would provide as the leader, according to its response to `GET /why`.
package struct HandoverCapabilities: Sendable, Hashable {
    /// The logical failover slots that are usable if the member is or becomes the primary.
    private let failoverSlots: Set<String>
    /// Whether each permanent logical slot is usable. Patroni and earlier releases report none.
    private let permanentSlots: JSONObject
    private let virtualIP: VirtualIPReport?

    /// `why` is nil if the member does not respond.
    package init(why: JSON?) {
        failoverSlots = Set(why?["failover_slots"]?.array?.compactMap(\.string) ?? [])
        permanentSlots = why?["usable_slots"]?.object ?? [:]
        virtualIP = VirtualIPReport(why?["virtual_ip"])
    }

    /// Patroni reports nothing, but creates every permanent slot that is missing on the leader.
    package init(patroniLeaderOf cluster: Cluster) {
        let slots = cluster.configuration?.values["slots"]?.object?.keys ?? []
        self.init(why: ["usable_slots": .object(JSONObject(slots.map { ($0, true) }))])
    }

    /// Whether a handover could lose anything.
    package var hasServices: Bool { !failoverSlots.isEmpty || !permanentSlots.isEmpty || virtualIP != nil }

    package func losses(handingOverTo candidate: Self) -> [HandoverLoss] {
        let slots = failoverSlots.subtracting(candidate.failoverSlots)
        let keepsAddress = virtualIP.map { candidate.virtualIP?.canHold($0.configured) == true } ?? true
        let permanent = Set(
            permanentSlots.keys.filter { permanentSlots[$0] == true && candidate.permanentSlots[$0] == false })
        var losses: [HandoverLoss] = slots.isEmpty ? [] : [.failoverSlots(slots)]
        if !permanent.isEmpty { losses.append(.permanentSlots(permanent)) }
        return losses + (keepsAddress ? [] : [.virtualIP])
    }
}
