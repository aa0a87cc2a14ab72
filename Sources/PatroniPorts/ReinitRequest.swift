// An operator's request to reinitialize this member, and the description of a clone.

import PatroniClusterModel

package enum CloneMethod: Sendable, Hashable {
    /// A backup of the data that now leads, or otherwise the configured replica creation methods.
    case automatic
    /// A base backup, regardless of the configured methods (HA-159).
    case baseBackup
    /// A backup from the repository, even if it was taken from an earlier primary.
    case repository
}

package struct ReinitRequest: Sendable, Hashable {
    /// Whether a running job is cancelled.
    package var isForced: Bool
    /// The source of ``CloneMethod/baseBackup`` is always the leader.
    package var method: CloneMethod

    package init(isForced: Bool, method: CloneMethod = .automatic) { (self.isForced, self.method) = (isForced, method) }
}

/// How a replica of another member is created.
package struct ClonePlan: Sendable, Hashable {
    /// If nil, only replica creation methods that need no source are used.
    package let source: Member?
    package let method: CloneMethod
    /// The member whose data the replica has to equal.
    package let leader: Member?
    /// The first timeline after the latest restore. A backup of an earlier timeline counts as replaced data.
    package let restoredTimeline: Timeline?

    package init(from source: Member?, using method: CloneMethod = .automatic, in cluster: Cluster? = nil) {
        (self.source, self.method) = (source, method)
        (leader, restoredTimeline) = (cluster?.leaderMember, cluster?.currentRestore?.switches.last?.timeline)
    }
}
