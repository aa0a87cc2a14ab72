// Tracks members that have disappeared from the DCS.

import PatroniClusterModel
import PatroniSupport

package struct MissedMembers: Sendable {
    /// When each absent member disappeared from the DCS.
    package private(set) var gone: [MemberName: WallTime] = [:]
    private var known: [MemberName: Member] = [:]

    package init() {}

    /// Records which members are present. A member that has been absent for an hour is forgotten, because it might have
    /// been removed on purpose.
    package mutating func look(at cluster: Cluster, _ now: WallTime) {
        for name in known.keys where gone[name] == nil && !cluster.hasMember(name) { gone[name] = now }
        gone = gone.filter { !cluster.hasMember($0.key) && now - $0.value < .seconds(3600) }
        known = known.filter { gone[$0.key] != nil }
        for member in cluster.members { known[member.name] = member }
    }

    /// All members to query. A member whose key has expired might still be running.
    package var everybody: [Member] { known.values.sorted { $0.name < $1.name } }
}
