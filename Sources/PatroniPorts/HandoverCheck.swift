// The check of the candidates before every planned handover.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniHA
import PatroniPlatform
import PatroniSupport

/// The losses are warnings and not errors, because scripts expect Patroni's conditions for a switchover.
package struct HandoverCheck: Sendable {
    /// `GET /why` without the checks of PostgreSQL and the backups, which can take seconds. Earlier releases run them.
    package static let endpoint = "why?handover"

    /// The members that the leader could choose, with the losses of each.
    package private(set) var candidates: [(member: Member, losses: [HandoverLoss])] = []
    private var unresponsiveLeader: MemberName?

    /// `fetchWhy` returns a member's response from ``endpoint``, or nil if there is none.
    package init(
        _ request: FailoverRequest, in cluster: Cluster, _ settings: ClusterSettings,
        fetchWhy: @escaping @Sendable (Member) async -> JSON?
    ) async {
        guard let leader = cluster.leaderMember else { return }
        let current: HandoverCapabilities
        if leader.upgradeProtocolVersion == nil {
            current = HandoverCapabilities(patroniLeaderOf: cluster)
        } else if let why = await fetchWhy(leader) {
            current = HandoverCapabilities(why: why)
        } else {
            unresponsiveLeader = leader.name
            return
        }
        let eligibility = PromotionEligibility(cluster, settings)
        let members = cluster.members.filter {
            $0.name != leader.name && request.acceptsSite(of: $0)
                && eligibility.promotionObstacle(for: $0.name, tags: $0.tags, requestedCandidate: request.candidate)
                    == nil
        }
        let responses = await (current.hasServices ? members : []).queryAll {
            HandoverCapabilities(why: await fetchWhy($0))
        }
        candidates = members.map {
            ($0, current.losses(handingOverTo: responses[$0.name] ?? HandoverCapabilities(why: nil)))
        }
    }

    package var warnings: [Finding] {
        if let unresponsiveLeader {
            let message = "could not check failover slots and the virtual IP: \"\(unresponsiveLeader)\" did not respond"
            return [Finding(.notice, message)]
        }
        return candidates.flatMap { member, losses in losses.map { $0.warning(for: member.name) } }
    }
}
