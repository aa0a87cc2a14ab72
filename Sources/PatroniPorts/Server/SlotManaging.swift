// The port through which the agent manages replication slots.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Maintains the replication slots of the local server.
package protocol SlotManaging: Sendable {
    /// Creates, advances and drops slots so that they match the cluster's members and permanent slots.
    func reconcileSlots(_ desired: SlotRequirements, by deadline: Moment) async
    /// Copies logical slots from the primary. The replica is stopped for the copy and then started again (HA-271).
    func copySlots(_ names: [String], from leader: Member, following upstream: Upstream) async throws(JobFailure)
}

/// The inputs that determine which slots a member should have.
package struct SlotRequirements: Sendable {
    package var cluster: Cluster
    package var me: MemberName
    package var tags: Tags
    package var settings: ClusterSettings
    package var isLeader: Bool
    /// Whether unused slots that hold back vacuum can be dropped. This requires that the cluster has a leader and, if
    /// this member is the leader, that its promotion is complete (HA-280).
    package var mayDropSlotsHoldingBackVacuum: Bool

    package init(
        cluster: Cluster, me: MemberName, tags: Tags, settings: ClusterSettings, isLeader: Bool,
        mayDropSlotsHoldingBackVacuum: Bool
    ) {
        self.cluster = cluster
        self.me = me
        self.tags = tags
        self.settings = settings
        self.isLeader = isLeader
        self.mayDropSlotsHoldingBackVacuum = mayDropSlotsHoldingBackVacuum
    }
}
