// Reports the logical failover slots that a promotion would lose.

import PatroniClusterModel
import PatroniSupport

extension Assessment {
    package var failoverSlotWarnings: [String] {
        func slots(on name: MemberName) -> Set<String>? {
            facts.responses[name]?.whyResponse.map { HandoverCapabilities(why: $0).failoverSlots }
        }
        guard let required = facts.cluster.leaderName.flatMap(slots) else { return [] }
        return facts.cluster.members.filter(\.isEligibleForPromotion).flatMap { member in
            required.subtracting(slots(on: member.name) ?? required).sorted().map { slot in
                """
                Failover slot "\(slot)" is not synchronized on \(member.name), and is lost if that member is promoted. \
                Check that the slot's consumer is running.
                """
            }
        }
    }
}
