// A snapshot of the DCS at the time of a leader race. It is used to detect another leader just before the promotion.

import PatroniClusterModel

/// The DCS state on which a leader race was decided. It is compared with the DCS before the promotion, because the
/// winner might have been frozen since the race, and another member might have been the leader in the meantime.
///
/// A snapshot applies to one race and the promotion that directly follows. The race is over when the winner runs as a
/// primary or standby leader, as the cluster requires. A later promotion uses the DCS state at that later time, because
/// any LSN reported in between comes from this leader itself.
package struct LeaderRaceSnapshot: Sendable, Hashable {
    /// The values in the DCS that only a leader changes.
    private struct LeaderProgress: Sendable, Hashable {
        var timeline: Timeline?
        var position: LSN?
    }

    /// The last leader's timeline and LSN, as the DCS showed them during the leader race. The value becomes nil once an
    /// intervening leader is ruled out.
    private var leaderProgress: LeaderProgress?
    /// The contents of `/sync` at the time of the race, or nil after this member has written the key.
    package private(set) var syncAtRace: SyncState?
    /// The value that this member wrote to `/sync` when it took the leader lock in a sealed failover.
    package private(set) var syncWrittenInSealedFailover: SyncState?
    private let reservedTimeline: Timeline?
    /// Whether a later DCS read has shown that this member holds the lock.
    private var hasDCSConfirmedLock = false
    /// Whether this member has had the leader's role since the race, and so might have published its own LSN.
    private var hasActedAsLeader = false

    /// Creates the snapshot from the cluster state on which the leader race is decided.
    package init(_ cluster: Cluster?) {
        leaderProgress = LeaderProgress(timeline: cluster?.timeline, position: cluster?.status.leaderLSN)
        (syncAtRace, reservedTimeline) = (cluster?.sync, cluster?.newestReservedTimeline)
    }

    /// Whether the DCS must still be checked for another member that was the leader after the race.
    package var needsCheckForInterveningLeader: Bool { leaderProgress != nil }

    /// Describes what another leader has changed in the DCS since the race. Returns nil if no other member can have
    /// been the leader.
    package func evidenceOfInterveningLeader(in cluster: Cluster) -> String? {
        func text(_ value: (some CustomStringConvertible)?) -> String { value.map { "\($0)" } ?? "unknown" }
        guard let leaderProgress else { return nil }
        if cluster.timeline != leaderProgress.timeline {
            return "the timeline changed from \(text(leaderProgress.timeline)) to \(text(cluster.timeline))"
        }
        if cluster.status.leaderLSN != leaderProgress.position {
            return "the leader LSN changed from \(text(leaderProgress.position)) to \(text(cluster.status.leaderLSN))"
        }
        return nil
    }

    /// Like ``evidenceOfInterveningLeader(in:)``, for a winner that starts as the primary without a promotion. It has no
    /// conditional write of `/sync` that would detect another leader.
    package func evidenceAgainstContinuingTimeline(in cluster: Cluster) -> String? {
        guard needsCheckForInterveningLeader else { return nil }
        if let syncAtRace, syncAtRace.leader != cluster.sync.leader { return "the leader in /sync changed" }
        if cluster.newestReservedTimeline != reservedTimeline { return "a timeline ID was reserved" }
        var cluster = cluster
        if hasActedAsLeader { cluster.status.leaderLSN = leaderProgress?.position }
        return evidenceOfInterveningLeader(in: cluster)
    }

    mutating func recordLeaderRole() { hasActedAsLeader = true }

    /// Records that no other member has been the leader since the race. This stays true for as long as this member
    /// holds the leader lock.
    package mutating func recordNoInterveningLeader() { leaderProgress = nil }

    /// Records that this member replaced the `/sync` value `oldSync` in a sealed failover. Every new leader writes
    /// `/sync` first, so the successful conditional write proves that no other member was the leader in between.
    package mutating func recordSealedTakeover(newSync state: SyncState, oldSync old: SyncState) {
        (syncWrittenInSealedFailover, leaderProgress, syncAtRace) = (state, nil, old)
    }

    /// Records that this member has written `/sync`.
    package mutating func recordOwnSyncWrite() { syncAtRace = nil }

    /// Records a later DCS read.
    package mutating func observe(_ cluster: Cluster, me: MemberName) {
        if cluster.leader?.name == me { hasDCSConfirmedLock = true }
    }

    /// Whether the leader race can be treated as over. This requires a later DCS read that shows this member as the
    /// leader. The read from before the win is not enough, because the cluster might have become, or stopped being, a
    /// standby cluster since then.
    package var canRaceEnd: Bool { hasDCSConfirmedLock }
}
