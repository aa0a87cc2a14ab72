// The state on which a leader race was decided, for comparison with the DCS just before the promotion.

import PatroniClusterModel

/// The winner of a race might have been frozen since it read the DCS, and other members might have been the leader in
/// the meantime.
///
/// A basis applies to one race and the promotion that directly follows. The race is over when the winner runs as a
/// primary or standby leader, as the cluster requires. A later promotion uses the state at that time, and any LSN
/// reported in between is the leader's own.
package struct LeaderRaceSnapshot: Sendable, Hashable {
    /// The values in the DCS that only a leader changes.
    private struct LeaderProgress: Sendable, Hashable {
        var timeline: Timeline?
        var position: LSN?
    }

    /// The values at the time of the race. They are cleared once it is certain that no other member has been the leader
    /// since.
    private var leaderProgress: LeaderProgress?
    /// The contents of `/sync` at the time of the race, or nil after this member has written the key.
    package private(set) var sync: SyncState?
    /// The value written to `/sync` together with the leader lock in a takeover.
    package private(set) var takeoverSync: SyncState?
    /// Whether a later DCS read has shown that this member holds the lock.
    private var isConfirmed = false

    /// Creates the basis from the cluster state on which the race is decided.
    package init(_ cluster: Cluster?) {
        leaderProgress = LeaderProgress(timeline: cluster?.timeline, position: cluster?.status.position)
        sync = cluster?.sync
    }

    /// Whether the DCS must be checked for an intervening leader.
    package var needsVerification: Bool { leaderProgress != nil }

    /// Describes what another leader has changed since the race, or returns nil if there cannot have been one.
    package func change(in cluster: Cluster) -> String? {
        func text(_ value: (some CustomStringConvertible)?) -> String { value.map { "\($0)" } ?? "unknown" }
        guard let leaderProgress else { return nil }
        if cluster.timeline != leaderProgress.timeline {
            return "the timeline was \(text(leaderProgress.timeline)) and is \(text(cluster.timeline))"
        }
        if cluster.status.position != leaderProgress.position {
            return "the position was \(text(leaderProgress.position)) and is \(text(cluster.status.position))"
        }
        return nil
    }

    /// Records that no other member has been the leader since the race. None can be while this member holds the lock.
    package mutating func recordNoInterveningLeader() { leaderProgress = nil }

    /// Records a takeover that replaced `old`, the `/sync` on which it was decided. A new leader writes `/sync` first,
    /// so the unchanged version proves that there was no intervening leader.
    package mutating func recordTakeover(_ state: SyncState, from old: SyncState) {
        (takeoverSync, leaderProgress, sync) = (state, nil, old)
    }

    /// Records that this member has written `/sync`.
    package mutating func recordOwnSyncWrite() { sync = nil }

    /// Records a later DCS read.
    package mutating func observe(_ cluster: Cluster, me: MemberName) {
        if cluster.leader?.name == me { isConfirmed = true }
    }

    /// Whether the race can end. It cannot end in the HA cycle that won it, because that cycle's view predates the win
    /// and the cluster might now require a different role of its leader.
    package var canEnd: Bool { isConfirmed }
}
