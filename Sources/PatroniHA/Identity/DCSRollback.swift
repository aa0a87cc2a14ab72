// Detects that the DCS was restored from a backup or re-created, and has lost changes that members have already seen.

import PatroniClusterModel
import PatroniSupport

/// The cluster state that this member had seen before the DCS was rolled back to an older state. The rules use it until
/// a leader has rewritten the DCS keys.
package struct DCSRollback: Sendable, Hashable, Codable {
    package var systemIdentifier: SystemIdentifier?
    package var formerSync: SyncState
    /// The timeline that the `history` key recorded before the rollback.
    package var formerTimeline: Timeline?
    /// The newest timeline that the DCS had recorded, or reserved for a promotion, before the rollback.
    package var newestTimeline: Timeline?
    package var formerLeader: MemberName?
    /// The time until which the former leader can accept writes, although the DCS does not show its lock.
    package var formerLeaseEnd: Moment?
    /// The holder of the leader lock in the restored DCS.
    package var staleLeader: MemberName?
    package var staleSyncVersion: KeyVersion?
    /// If this member was the leader, the time until which it can take the lock back.
    package var reclaimDeadline: Moment?

    private enum CodingKeys: String, CodingKey {
        case systemIdentifier, formerSync, formerTimeline, newestTimeline, formerLeader, formerLeaseEnd, staleLeader
        case staleSyncVersion, reclaimDeadline
    }

    package init(formerSync: SyncState) { self.formerSync = formerSync }

    /// Whether this member, as the leader from before the restore, can take the leader lock back from `holder`. It
    /// cannot take a lock that another member acquired after the restore.
    package func allowsReclaim(from holder: MemberName?, at now: Moment) -> Bool {
        reclaimDeadline.map { now < $0 } == true && (holder == nil || holder == staleLeader)
    }
}

/// Detects a rollback of the DCS. Key versions and timeline IDs normally only increase, so the detector compares each
/// DCS read with the highest values seen so far.
package struct RollbackDetector: Sendable, Hashable {
    package private(set) var rollback: DCSRollback?
    private var sync = SyncState.none
    private var successorsVersion: KeyVersion?
    /// The last seen version of the `config` key. This key is tracked because only a leader re-creates it when it is
    /// missing, whereas any member can re-create `initialize`.
    private var configurationVersion: KeyVersion?
    private var recordedTimeline: Timeline?
    private var newestTimeline: Timeline?
    private var systemIdentifier: SystemIdentifier?
    private var leader: MemberName?
    /// When `leader` acquired the leader lock, or when the DCS rollback happened if that is later.
    private var leaderSince: Moment?

    package init() {}

    /// Whether `view` lacks a change that this member has already read or written. This proves a rollback only if
    /// `view` comes from a quorum read of the DCS that started after this copy of the detector was made.
    package func isAhead(of view: Cluster) -> Bool {
        // A leader deletes `successors` when etcd is full, so only an older version of that key indicates a rollback,
        // and a missing key does not.
        let successors = view.successors.version ?? successorsVersion
        let configuration = view.configuration?.version
        return view.sync.version.precedes(sync.version) || successors.precedes(successorsVersion)
            || configuration.precedes(configurationVersion) || view.newestTimeline < newestTimeline ?? Timeline(1)
            || systemIdentifier != nil && view.initialize == .absent
    }

    /// Records that the DCS was rolled back to `view`.
    ///
    /// If this member is the leader, `reclaimDeadline` is the time until which it can accept writes.
    package mutating func recordRollback(to view: Cluster, at now: Moment, ttl: Duration, reclaimDeadline: Moment?) {
        // After a second restore, the stale `/sync` from the first restore must not replace the last valid one.
        let isSyncStale = rollback.map { $0.staleSyncVersion == sync.version } ?? false
        var new = DCSRollback(formerSync: isSyncStale ? rollback?.formerSync ?? sync : sync)
        new.systemIdentifier = rollback?.systemIdentifier ?? systemIdentifier
        new.formerTimeline = [recordedTimeline, rollback?.formerTimeline].compactMap(\.self).max()
        new.newestTimeline = [newestTimeline, rollback?.newestTimeline].compactMap(\.self).max()
        new.formerLeader = rollback?.formerLeader ?? leader
        if new.formerLeader != nil, view.leaderName != new.formerLeader { new.formerLeaseEnd = now + ttl }
        (new.staleLeader, new.staleSyncVersion) = (view.leaderName, view.sync.version)
        // Do not reclaim the leader lock if the DCS has a newer timeline, because another member was then promoted
        // after this member.
        if view.newestTimeline <= newestTimeline ?? Timeline(1) { new.reclaimDeadline = reclaimDeadline }
        self = RollbackDetector()
        rollback = new
    }

    package mutating func observe(_ view: Cluster, me: MemberName, at now: Moment, ttl: Duration) {
        recordWrite(view.sync)
        recordWrite(view.successors)
        recordClaimedTimeline(view.newestTimeline)
        recordedTimeline = view.timeline
        configurationVersion = view.configuration?.version
        systemIdentifier = view.initialize.identifier
        // Discard the rollback if the system identifier has changed. A new cluster with the same name, for example
        // after `patronictl remove`, is unrelated to the former cluster.
        if let systemIdentifier, systemIdentifier != rollback?.systemIdentifier ?? systemIdentifier { rollback = nil }
        if view.leaderName != leader || leaderSince == nil { (leader, leaderSince) = (view.leaderName, now) }
        guard let rollback, let leader, leader != me, !rollback.allowsReclaim(from: leader, at: now) else { return }
        let isRewritten = view.sync.version != rollback.staleSyncVersion && view.sync.leader?.matches(leader) == true
        let isAsBefore =
            leader == rollback.formerLeader && view.sync.unversioned == rollback.formerSync.unversioned
            && view.newestTimeline >= rollback.newestTimeline ?? Timeline(1)
        // A leader lock that is still held after twice the `ttl` is being renewed by a running leader, because a
        // restored lock would have expired within one `ttl`.
        let isRenewed = leaderSince.map { now - $0 > ttl * 2 } ?? false
        if isRewritten || isAsBefore || isRenewed { self.rollback = nil }
    }

    /// Records the `/sync` state unless a newer version is already known. The response to a DCS read that was sent
    /// before a write can arrive after that write.
    package mutating func recordWrite(_ state: SyncState) {
        if !state.version.precedes(sync.version) { sync = state }
    }

    package mutating func recordSyncVersion(_ version: KeyVersion?) {
        if sync.version.precedes(version) { sync.version = version }
    }

    package mutating func recordWrite(_ successors: TakeoverList) {
        if successorsVersion.precedes(successors.version) { successorsVersion = successors.version }
    }

    package mutating func recordClaimedTimeline(_ timeline: Timeline) {
        newestTimeline = max(newestTimeline ?? timeline, timeline)
    }

    /// Records that this member is the leader and has rewritten its keys.
    package mutating func recordRepair() { rollback = nil }
}

extension KeyVersion? {
    /// Whether this key version is absent or older than `later`, a version that the same key had before.
    package func precedes(_ later: KeyVersion?) -> Bool {
        guard let later = later?.number else { return false }
        return self == nil || self?.number ?? later < later
    }
}

extension Cluster {
    /// The newest timeline that the DCS has recorded or assigned to a promotion.
    package var newestTimeline: Timeline { Swift.max(timeline ?? Timeline(1), claimedTimeline ?? Timeline(1)) }
}
