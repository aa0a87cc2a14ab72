// Replication slots that are kept for a while after their members went away: `retain_slots` in the leader's report.

import PatroniClusterModel
import PatroniSupport

/// The leader's memory of slots that were in use. Their members may come back and want to go on where they were.
package struct RetainedSlots: Sendable, Hashable {
    private var lastUsed: [String: Moment] = [:]

    package init() {}

    /// A new leader starts all timers anew: it can't know how long a member has been away (DCS-206).
    package init(inherited names: [String], at now: Moment) {
        for name in names { lastUsed[name] = now }
    }

    /// Takes in which slots exist on the leader, and says which to keep and which have just been given up (DCS-061).
    package mutating func update(
        existing: some Sequence<String>, cluster: Cluster, me: MemberName, ttl: Duration, at now: Moment
    ) -> (kept: [String], expired: [String]) {
        for name in cluster.status.retainedSlots ?? [] where lastUsed[name] == nil { lastUsed[name] = now }
        var owners = Set(cluster.members.filter { !$0.tags.isArchiveOnly }.map(\.name.slotName))
        owners.insert(me.slotName)
        let permanent = Set(PermanentSlots.configured(cluster).keys)
        for name in existing where owners.contains(name) && !permanent.contains(name) { lastUsed[name] = now }
        let expired = lastUsed.filter { now - $0.value >= ttl }.keys.sorted()
        for name in expired { lastUsed[name] = nil }
        return (lastUsed.keys.sorted(), expired)
    }
}
