// A command's view of a cluster, or of several groups of a Citus cluster.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// Identifies the cluster, or the Citus group, whose keys a DCS client reads and writes.
struct ScopeAndGroup: Hashable {
    var scope: String
    var group: Int?
}

/// A snapshot of a cluster, with its name and settings.
struct ClusterView: Sendable {
    enum GroupSelection: Sendable {
        /// A cluster without Citus groups.
        case notCitus
        /// One group of a Citus cluster.
        case group(Int)
        /// The coordinator's group together with all worker groups (CTL-015).
        case allGroups(workers: [Int: Cluster])

        /// The group number, if the view covers a single group.
        var group: Int? { if case .group(let number) = self { number } else { nil } }
    }

    var scope: String
    var cluster: Cluster
    var groupSelection = GroupSelection.notCitus

    var settings: ClusterSettings { cluster.settings }
    var leaderName: MemberName? { cluster.leaderName }

    var isCitus: Bool { if case .notCitus = groupSelection { false } else { true } }

    /// All groups in the view, ordered by number with the coordinator first.
    var groups: [(number: Int, cluster: Cluster)] {
        switch groupSelection {
        case .notCitus: [(CitusGroup.coordinator, cluster)]
        case .group(let number): [(number, cluster)]
        case .allGroups(let workers):
            [(CitusGroup.coordinator, cluster)] + workers.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        }
    }

    /// The members with the role, from all groups. A replica is any member without the leader lock (CTL-018, CTL-126).
    func members(_ role: MemberRoleFilter) -> [Member] {
        groups.flatMap { _, cluster in
            cluster.members.filter { member in
                let isLeader = member.name == cluster.leaderName
                return switch role {
                case .any: true
                case .replica, .standby: !isLeader
                case .leader: isLeader
                case .primary: isLeader && member.role != .standbyLeader
                case .standbyLeader: isLeader && member.role != .primary
                }
            }
        }
    }

    /// All members with a REST API, the leader first.
    var membersWithAPILeaderFirst: [Member] {
        let leader = cluster.leaderMember.flatMap { $0.apiURL == nil ? nil : $0 }
        return (leader.map { [$0] } ?? []) + cluster.members.filter { $0.apiURL != nil && $0.name != leader?.name }
    }
}

extension Cluster {
    var settings: ClusterSettings { ClusterSettings(dynamic: configuration?.values ?? JSONObject()) }
}
