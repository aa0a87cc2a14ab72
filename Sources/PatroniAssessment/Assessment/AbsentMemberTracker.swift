// Tracks members that have disappeared from the DCS.

import PatroniClusterModel
import PatroniSupport

package struct AbsentMemberTracker: Sendable {
    /// When each absent member disappeared from the DCS.
    package private(set) var absentSince: [MemberName: WallTime] = [:]
    private var knownMembers: [MemberName: Member] = [:]

    package init() {}

    /// Records which members are present. A member that has been absent for an hour is forgotten, because it might have
    /// been removed on purpose.
    package mutating func update(with cluster: Cluster, at now: WallTime) {
        for name in knownMembers.keys where absentSince[name] == nil && !cluster.hasMember(name) {
            absentSince[name] = now
        }
        absentSince = absentSince.filter { !cluster.hasMember($0.key) && now - $0.value < .seconds(3600) }
        knownMembers = knownMembers.filter { absentSince[$0.key] != nil }
        for member in cluster.members { knownMembers[member.name] = member }
    }

    /// All members to query, including absent ones. A member whose DCS key has expired might still be running.
    package var allMembers: [Member] { knownMembers.values.sorted { $0.name < $1.name } }
}
