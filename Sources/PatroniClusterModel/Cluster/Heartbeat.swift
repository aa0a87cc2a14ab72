// The leader sends heartbeats to the standbys, which in return promise not to seal against it for a limited time.

import PatroniSupport

/// A failover that does not wait for the lease needs another protection against split-brain. A standby that receives a
/// heartbeat promises not to seal against the leader for a limited time, and the leader suspends its PostgreSQL when
/// too few promises remain (docs/safety.md).
package enum Heartbeat {
    package static let period: Duration = .milliseconds(500)
    /// The minimum duration of a promise, measured from the heartbeat's arrival. A ``TakeoverList`` can require more.
    package static let promiseDuration: Duration = .seconds(2)
    /// Writes are suspended this long before the promises expire, to allow for clock drift and signal delivery.
    package static let suspensionMargin: Duration = .milliseconds(300)
    /// With asynchronous replication, the fencer terminates a primary this long before the promises expire, unless its
    /// agent has suspended it.
    package static let fencingMargin: Duration = .milliseconds(100)
}

/// A member's response to a heartbeat.
package enum HeartbeatResponse: Sendable, Hashable {
    case promised(Duration)
    /// The member has sealed against this leader, and waits for a newer list.
    case sealed
    /// The member has seen a different leader.
    case refused
    /// The request was not processed, for example because access was denied. This is no evidence of another leader.
    case failed(String)
}

/// The sealing status in a member key. Its presence shows that the member supports sealed failover.
package struct SealingStatus: Sendable, Hashable, Codable {
    /// The leader, if this member can reach neither its agent nor its PostgreSQL.
    package var unreachableLeader: MemberName?
    /// The stamp of the list on which this member has sealed. Its LSN does not change after that.
    package var sealedVersion: KeyVersion?
    /// The members that do not accept the leader's heartbeats. Only the leader publishes this.
    package var unresponsiveMembers: [MemberName]?

    private enum CodingKeys: String, CodingKey { case unreachableLeader = "missed", sealedVersion = "sealed", unresponsiveMembers = "unanswered" }

    package init(unreachableLeader: MemberName? = nil, sealedVersion: KeyVersion? = nil) {
        self.unreachableLeader = unreachableLeader
        self.sealedVersion = sealedVersion
    }

    var json: JSONObject {
        var out = JSONObject()
        out["misses"] = unreachableLeader.map { .string($0.text) }
        out["sealed"] = sealedVersion.map { .string($0.text) }
        out["unanswered"] = unresponsiveMembers.map { .array($0.map { .string($0.text) }) }
        return out
    }

    init(_ object: JSONObject) {
        unreachableLeader = object["misses"]?.string.map { MemberName($0) }
        sealedVersion = object["sealed"]?.string.map { KeyVersion($0) }
        unresponsiveMembers = object["unanswered"]?.array?.compactMap { $0.string.map { MemberName($0) } }
    }
}

extension Member {
    /// Whether the member has sealed on `version` and published its LSN. Without an LSN, its PostgreSQL is unresponsive
    /// and might have more WAL than this member.
    package func hasSealed(on version: KeyVersion?) -> Bool {
        version != nil && sealing?.sealedVersion == version && position != nil
    }
}

extension Cluster {
    /// Returns `/sync` reduced to `me`, which is taking over, and the standbys that have sealed on it. An unsealed
    /// standby might still receive WAL that no other member has, on a timeline with the same ID as the new one.
    package func sealedSyncState(including me: MemberName) -> SyncState {
        var sealed = sync
        sealed.standbys.removeAll { name in
            !name.matches(me) && !members.contains { $0.name.matches(name) && $0.hasSealed(on: sync.version) }
        }
        return sealed
    }
}
