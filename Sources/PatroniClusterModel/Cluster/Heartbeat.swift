// Heartbeats: the leader shows the standbys that it lives, and they promise not to seal against it for a while.

import PatroniSupport

/// A failover that doesn't wait for the lease needs something else that keeps two primaries apart. A standby that hears the
/// leader promises not to seal against it for a while, and the leader's PostgreSQL stands still when too few promises are left
/// (docs/safety.md).
package enum Heartbeat {
    package static let period: Duration = .milliseconds(500)
    /// How long a promise lasts at least, counted from the heartbeat's arrival; a ``TakeoverList`` may ask for more.
    package static let promise: Duration = .seconds(2)
    /// Writes are held this long before the promises end: clocks differ, and signals take their time.
    package static let margin: Duration = .milliseconds(300)
    /// Where commits don't wait, the fencer ends a primary this long before the promises end if its agent has not held it.
    package static let fencingMargin: Duration = .milliseconds(100)
}

/// What a member answers to a heartbeat.
package enum HeartbeatAnswer: Sendable, Hashable {
    case promised(Duration)
    /// The member has sealed against this leader, and waits for a newer list.
    case sealed
    /// The member knows of another leader.
    case refused
    /// The request was not processed, for example because access was denied. This is no evidence of another leader.
    case failed(String)
}

/// What a member's own key says about sealing. A member with such a notice takes part in sealed failover.
package struct SealingNotice: Sendable, Hashable, Codable {
    /// The leader, when this member hears neither its agent nor its PostgreSQL any more.
    package var missed: MemberName?
    /// The stamp of the list on which this member has sealed. From then on its position doesn't change.
    package var sealed: KeyVersion?
    /// Published by the leader: the members that do not accept its heartbeats.
    package var unanswered: [MemberName]?

    private enum CodingKeys: String, CodingKey { case missed, sealed, unanswered }

    package init(missed: MemberName? = nil, sealed: KeyVersion? = nil) {
        self.missed = missed
        self.sealed = sealed
    }

    var json: JSONObject {
        var out = JSONObject()
        out["misses"] = missed.map { .string($0.text) }
        out["sealed"] = sealed.map { .string($0.text) }
        out["unanswered"] = unanswered.map { .array($0.map { .string($0.text) }) }
        return out
    }

    init(_ object: JSONObject) {
        missed = object["misses"]?.string.map { MemberName($0) }
        sealed = object["sealed"]?.string.map { KeyVersion($0) }
        unanswered = object["unanswered"]?.array?.compactMap { $0.string.map { MemberName($0) } }
    }
}

extension Member {
    /// A member without a known position doesn't count: its PostgreSQL doesn't answer, and may have more WAL than this one.
    package func hasSealed(on version: KeyVersion?) -> Bool {
        version != nil && sealing?.sealed == version && position != nil
    }
}

extension Cluster {
    /// `/sync` with only the standbys that have sealed on it, and `me`, which takes over. A standby that has not sealed may still
    /// receive WAL that no other member has, on a timeline with the same number as the new one.
    package func syncOfSealed(and me: MemberName) -> SyncState {
        var sealed = sync
        sealed.standbys.removeAll { name in
            !name.matches(me) && !members.contains { $0.name.matches(name) && $0.hasSealed(on: sync.version) }
        }
        return sealed
    }
}
