// The heartbeats of sealed failover. The leader sends them to the standbys, which in return promise not to take over
// for a limited time.

import PatroniSupport

/// The timing of the heartbeats that prevent split-brain in a sealed failover. A sealed failover does not wait for the
/// leader lock to expire. Instead, each heartbeat makes a standby promise not to take over for a limited time. If too
/// few of these promises are still valid, the leader suspends its PostgreSQL (docs/split-brain.md).
package enum Heartbeat {
    package static let period: Duration = .milliseconds(500)
    /// The default of `sealed_failover_silence`. It outlasts the pause of a typical live migration.
    package static let defaultSilence: Duration = .seconds(5)
    /// After receiving a heartbeat, a standby does not take over for at least this long. A ``TakeoverList`` can require
    /// a longer time.
    package static let noTakeoverPromiseDuration: Duration = .seconds(2)
    /// The leader suspends writes this long before a standby is allowed to take over. The margin covers clock drift and
    /// signal delivery.
    package static let suspensionMargin: Duration = .milliseconds(300)
    /// With asynchronous replication, the fencer terminates the primary this long before a standby is allowed to take
    /// over. The fencer does not act if the agent has already suspended the primary.
    package static let fencingMargin: Duration = .milliseconds(100)
}

/// The content of a heartbeat.
package struct HeartbeatMessage: Sendable, Hashable {
    package var leader: MemberName
    /// The version of the takeover list on which the recipient is allowed to seal. Nil allows no sealed failover.
    package var takeoverListVersion: KeyVersion?
    /// The end of the leader's WAL.
    package var lsn: LSN?
    /// How much longer the leader relies on the recipient's earlier promises, which a restarted agent has forgotten.
    package var remainingPromise: Duration

    package init(
        leader: MemberName, takeoverListVersion: KeyVersion? = nil, lsn: LSN? = nil, remainingPromise: Duration = .zero
    ) {
        (self.leader, self.takeoverListVersion) = (leader, takeoverListVersion)
        (self.lsn, self.remainingPromise) = (lsn, remainingPromise)
    }
}

/// A member's response to a heartbeat.
package enum HeartbeatResponse: Sendable, Hashable {
    case promisedNoTakeover(Duration)
    /// The member has stopped receiving WAL from this leader in preparation for a sealed failover. It is waiting for a
    /// newer version of the takeover list.
    case sealed
    /// The member rejects the heartbeat, because it has seen a different leader.
    case refusedBecauseOfOtherLeader
    /// The heartbeat was not processed, for example because access was denied. This does not indicate that there is
    /// another leader.
    case failed(String)
}

/// The sealed failover status in a member key. Its presence shows that the member supports sealed failover.
package struct SealedFailoverStatus: Sendable, Hashable, Codable {
    /// The name of the leader, if this member can reach neither the leader's agent nor the leader's PostgreSQL.
    /// Otherwise nil.
    package var unreachableLeader: MemberName?
    /// The takeover list version that was current when this member sealed (stopped receiving WAL from the leader). Nil
    /// if the member has not sealed. The LSN of a sealed member no longer changes.
    package var sealedTakeoverListVersion: KeyVersion?
    /// The members that do not accept the leader's heartbeats. Only the leader publishes this.
    package var unresponsiveMembers: [MemberName]?
    /// Whether the member lacks its required watchdog. It is published only while the leader is unreachable.
    package var hasWatchdogFailed: Bool?
    /// Whether the member was not streaming at the leader's last heartbeat. It is published only while the leader is unreachable.
    package var wasDisconnected: Bool?

    private enum CodingKeys: String, CodingKey {
        case unreachableLeader = "missed", sealedTakeoverListVersion = "sealed", unresponsiveMembers = "unanswered"
        case hasWatchdogFailed, wasDisconnected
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
        out["watchdog_failed"] = hasWatchdogFailed.map(JSON.bool)
        out["disconnected"] = wasDisconnected.map(JSON.bool)
        return out
    }

    init(_ object: JSONObject) {
        unreachableLeader = object["misses"]?.string.map { MemberName($0) }
        sealedTakeoverListVersion = object["sealed"]?.string.map { KeyVersion($0) }
        hasWatchdogFailed = object["watchdog_failed"]?.bool
        wasDisconnected = object["disconnected"]?.bool
        unresponsiveMembers = object["unanswered"]?.array?.compactMap { $0.string.map { MemberName($0) } }
    }
}

extension Member {
    /// Whether the member has sealed (stopped receiving WAL from the leader) for this takeover list version and has
    /// published its LSN. A member without an LSN does not count, because its unresponsive PostgreSQL might have more
    /// WAL than the local server.
    package func hasSealed(on version: KeyVersion?) -> Bool {
        version != nil && sealedFailoverStatus?.sealedTakeoverListVersion == version && position != nil
    }
}

extension Cluster {
    /// Returns the `/sync` state for a takeover by `me`. Besides `me`, it keeps only standbys that have sealed (stopped
    /// receiving WAL from the old leader). An unsealed standby might still receive WAL that no other member has. That
    /// WAL could be on a different timeline with the same ID as the new timeline.
    package func syncStateReducedToSealedStandbys(and me: MemberName) -> SyncState {
        var sealed = sync
        sealed.standbys.removeAll { name in
            !name.matches(me) && !members.contains { $0.name.matches(name) && $0.hasSealed(on: sync.version) }
        }
        return sealed
    }
}
