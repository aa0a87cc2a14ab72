// The heartbeats of sealed failover. The leader sends them to the standbys, which in return promise not to take over
// for a limited time.

import PatroniSupport

/// The timing of the heartbeats that prevent split-brain in a sealed failover, which does not wait for the leader lock
/// to expire. A standby that receives a heartbeat promises not to take over for a limited time. The leader suspends its
/// PostgreSQL when too few of these promises remain valid (docs/safety.md).
package enum Heartbeat {
    package static let period: Duration = .milliseconds(500)
    /// The minimum time, from the arrival of a heartbeat, for which a standby promises not to take over. A
    /// ``TakeoverList`` can require a longer time.
    package static let noTakeoverPromiseDuration: Duration = .seconds(2)
    /// The leader suspends writes this long before its standbys' promises not to take over expire, to allow for clock
    /// drift and signal delivery.
    package static let suspensionMargin: Duration = .milliseconds(300)
    /// With asynchronous replication, the fencer terminates a primary this long before its standbys' promises not to
    /// take over expire, unless the agent has already suspended the primary.
    package static let fencingMargin: Duration = .milliseconds(100)
}

/// A member's response to a heartbeat.
package enum HeartbeatResponse: Sendable, Hashable {
    case promisedNoTakeover(Duration)
    /// The member has stopped receiving WAL from this leader for a sealed failover, and waits for a newer version of
    /// the takeover list.
    case sealed
    /// The member has seen a different leader.
    case refusedBecauseOfOtherLeader
    /// The heartbeat was not processed, for example because access was denied. This does not indicate that there is
    /// another leader.
    case failed(String)
}

/// The sealed failover status in a member key. Its presence shows that the member supports sealed failover.
package struct SealedFailoverStatus: Sendable, Hashable, Codable {
    /// The leader, if this member can reach neither its agent nor its PostgreSQL.
    package var unreachableLeader: MemberName?
    /// The version of the takeover list on which this member has sealed (stopped receiving WAL from the leader). The
    /// member's LSN does not change after that.
    package var sealedTakeoverListVersion: KeyVersion?
    /// The members that do not accept the leader's heartbeats. Only the leader publishes this.
    package var unresponsiveMembers: [MemberName]?

    private enum CodingKeys: String, CodingKey {
        case unreachableLeader = "missed", sealedTakeoverListVersion = "sealed", unresponsiveMembers = "unanswered"
    }

    package init(unreachableLeader: MemberName? = nil, sealedTakeoverListVersion: KeyVersion? = nil) {
        self.unreachableLeader = unreachableLeader
        self.sealedTakeoverListVersion = sealedTakeoverListVersion
    }

    var json: JSONObject {
        var out = JSONObject()
        out["misses"] = unreachableLeader.map { .string($0.text) }
        out["sealed"] = sealedTakeoverListVersion.map { .string($0.text) }
        out["unanswered"] = unresponsiveMembers.map { .array($0.map { .string($0.text) }) }
        return out
    }

    init(_ object: JSONObject) {
        unreachableLeader = object["misses"]?.string.map { MemberName($0) }
        sealedTakeoverListVersion = object["sealed"]?.string.map { KeyVersion($0) }
        unresponsiveMembers = object["unanswered"]?.array?.compactMap { $0.string.map { MemberName($0) } }
    }
}

extension Member {
    /// Whether the member has sealed (stopped receiving WAL from the leader) on this version of the takeover list, and
    /// has published its LSN. If the LSN is missing, the member's PostgreSQL is unresponsive and might have more WAL
    /// than the local server.
    package func hasSealed(on version: KeyVersion?) -> Bool {
        version != nil && sealedFailoverStatus?.sealedTakeoverListVersion == version && position != nil
    }
}

extension Cluster {
    /// Returns `/sync` reduced to `me`, which is taking over, and the standbys that have sealed (stopped receiving WAL
    /// from the old leader). The other standbys are removed, because they might still receive WAL that no other member
    /// has, on a timeline with the same ID as the new timeline.
    package func syncStateReducedToSealedStandbys(and me: MemberName) -> SyncState {
        var sealed = sync
        sealed.standbys.removeAll { name in
            !name.matches(me) && !members.contains { $0.name.matches(name) && $0.hasSealed(on: sync.version) }
        }
        return sealed
    }
}
