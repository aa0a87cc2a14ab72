// Reports the logical failover slots that a promotion would lose.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension Assessment {
    var failoverSlotWarnings: [String] {
        func capabilities(of name: MemberName) -> HandoverCapabilities? {
            facts.responses[name]?.whyResponse.map(HandoverCapabilities.init)
        }
        guard let leader = facts.cluster.leaderName.flatMap(capabilities) else { return [] }
        var warnings: [String] = []
        for member in facts.cluster.members where member.isEligibleForPromotion {
            for case .failoverSlots(let slots) in leader.losses(handingOverTo: capabilities(of: member.name) ?? leader)
            {
                warnings += slots.sorted().map { slot in
                    """
                    Failover slot "\(slot)" is not synchronized on \(member.name), and is lost if that member is \
                    promoted. Check that the slot's consumer is running.
                    """
                }
            }
        }
        return warnings
    }
}
