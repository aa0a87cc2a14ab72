// Replication slots that are retained for a while after their members disappear. The leader publishes them as
// `retain_slots`.

import PatroniClusterModel
import PatroniSupport

/// The leader's record of when each member's replication slot was last in use. The slot of an absent member is kept for
/// a while, because the member might return and resume from the same position.
package struct RetainedSlots: Sendable, Hashable {
    private var lastUsed: [String: Moment] = [:]

    package init() {}

    /// Takes over the retained slots of the previous leader and restarts their timers, because a new leader cannot
    /// determine how long a member has been absent (DCS-206).
    package init(inherited names: [String], at now: Moment) {
        for name in names { lastUsed[name] = now }
    }

    /// Records which slots exist on the leader, and returns the slots to keep and those that have just expired
    /// (DCS-061).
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
