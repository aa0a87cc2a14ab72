// Reports the logical failover slots that a promotion would lose.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

extension Assessment {
    var failoverSlotProblems: [ClusterProblem] {
        guard let leader = facts.cluster.leaderName.flatMap(diagnosis)?.capabilities else { return [] }
        var problems: [ClusterProblem] = []
        for member in facts.cluster.members where member.isEligibleForPromotion {
            let candidate = diagnosis(of: member.name)?.capabilities ?? leader
            for case .failoverSlots(let slots) in leader.losses(handingOverTo: candidate) {
                problems += slots.sorted().map { slot in
                    ClusterProblem(
                        .slotUnusable, about: slot,
                        message: """
                            Failover slot "\(slot)" is not synchronized on \(member.name), and is lost if that member is \
                            promoted.
                            """, advice: "Check that the slot's consumer is running.")
                }
            }
        }
        return problems
    }
}
