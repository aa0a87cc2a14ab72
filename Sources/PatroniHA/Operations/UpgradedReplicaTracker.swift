// Determines whether the upgraded cluster has an up-to-date replica, so that copies of the old cluster can be deleted.

import PatroniClusterModel

/// Finds the replicas that have caught up after a major upgrade. A replica has caught up once it has replayed an LSN
/// that the leader published earlier. The leader's current LSN is not used, because members publish their LSNs at
/// different times and a replica under load might never match it.
package struct UpgradedReplicaTracker: Sendable {
    private var catchUpTarget: (cluster: SystemIdentifier?, position: LSN)?

    package init() {}

    /// The replicas that stream the new cluster and have caught up.
    package mutating func caughtUpReplicas(in cluster: Cluster) -> [Member] {
        // Require the leader's timeline to be newer than the pre-upgrade timeline. This rejects a stale member key from
        // before the upgrade.
        guard let plan = cluster.upgrade, plan.isCommitted, let leader = cluster.leaderMember,
            leader.isRunning,
            leader.role == .primary, let timeline = leader.timeline, plan.oldTimeline.map({ timeline > $0 }) ?? true,
            let position = leader.position
        else { return [] }
        let desired = catchUpTarget.flatMap { $0.cluster == plan.newSystemIdentifier ? $0.position : nil } ?? position
        catchUpTarget = (plan.newSystemIdentifier, desired)
        return cluster.members.filter { member in
            member.name != leader.name && member.isRunning && member.replicationState == "streaming"
                && member.timeline == timeline && (member.replayedPosition ?? .zero) >= desired
        }
    }
}
