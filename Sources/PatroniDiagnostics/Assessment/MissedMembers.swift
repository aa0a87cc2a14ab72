// Members that the store has named and no longer names.

import PatroniClusterModel
import PatroniSupport

package struct MissedMembers: Sendable {
    /// Since when the store doesn't name them.
    package private(set) var gone: [MemberName: WallTime] = [:]
    private var known: [MemberName: Member] = [:]

    package init() {}

    /// A member that stays away for an hour may have been taken away on purpose.
    package mutating func look(at cluster: Cluster, _ now: WallTime) {
        for name in known.keys where gone[name] == nil && !cluster.hasMember(name) { gone[name] = now }
        gone = gone.filter { !cluster.hasMember($0.key) && now - $0.value < .seconds(3600) }
        known = known.filter { gone[$0.key] != nil }
        for member in cluster.members { known[member.name] = member }
    }

    /// All members to ask: one whose key has expired may still run.
    package var everybody: [Member] { known.values.sorted { $0.name < $1.name } }
}
