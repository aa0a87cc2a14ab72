// Decides how long the agent in a terminating pod keeps running, so that the remaining members can elect a leader.

import PatroniClusterModel
import PatroniSupport

/// Scaling down deletes several pods at once. If their agents stopped immediately, `/sync` could require the votes of
/// members that never return. While the agents wait, the leader replaces those members in `/sync`.
package struct PodDeparture: Sendable {
    private let me: Member
    private let cluster: Cluster
    private let settings: ClusterSettings
    /// The longest wait. It leaves half of the grace period for the shutdown of PostgreSQL.
    package let maximumDelay: Duration

    /// Returns nil unless the member's pod is terminating.
    package init?(of name: MemberName, in cluster: Cluster, settings: ClusterSettings) {
        guard let me = cluster.member(name), let grace = me.pod?.terminationGrace else { return nil }
        (self.me, self.cluster, self.settings) = (me, cluster, settings)
        maximumDelay = grace / 2
    }

    private var ordinal: Int { me.name.text.split(separator: "-").last.flatMap { Int($0) } ?? 0 }

    /// Whether the members that stay could not take over yet, although one of them is eligible.
    package var isMemberStillNeeded: Bool {
        if settings.isPaused { return false }
        // A pod with a lower ordinal is not a member yet, and might be the only one that the StatefulSet keeps.
        if cluster.members.lastToStop == me.name, ordinal > 0 { return me.isRunning }
        if cluster.leaderMember.map(cluster.members.isLeaving) == false { return false }
        if cluster.members.lastToStop == me.name, !cluster.isLeaderLockFree { return me.isRunning }
        let staying = cluster.members.filter { !cluster.members.isLeaving($0) }
        let candidates = staying.filter(\.isEligibleForPromotion)
        let isLeader = cluster.leaderName == me.name
        guard settings.isSynchronous, !cluster.sync.isEmpty else {
            // A new leader publishes its role and its timeline only after the promotion.
            return isLeader && !candidates.isEmpty
                && (me.role == .replica
                    || !candidates.contains { $0.replicationState != nil && $0.timeline == me.timeline })
        }
        guard isLeader || cluster.sync.contains(me.name), candidates.contains(where: \.tags.canBeSynchronous) else {
            return false
        }
        let voters = staying.filter { $0.isRunning && cluster.sync.hasStandby($0.name) }
        return !cluster.sync.isElectionPossible(withVoters: voters.count)
            || !voters.contains(where: \.isEligibleForPromotion)
    }
}
