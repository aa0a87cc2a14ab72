// Detects that the DCS was restored from a backup or re-created, and has lost changes that members have already seen.

import PatroniClusterModel
import PatroniSupport

/// The cluster state that this member had seen before the DCS was rolled back to an older state. The rules use it until
/// a leader has rewritten the DCS keys.
package struct DCSRollback: Sendable, Hashable, Codable {
    package var systemIdentifier: SystemIdentifier?
    package var syncBeforeRollback: SyncState
    /// The timeline that the `history` key recorded before the rollback.
    package var historyTimelineBeforeRollback: Timeline?
    /// The newest timeline that the DCS had recorded, or reserved for a promotion, before the rollback.
    package var newestTimelineBeforeRollback: Timeline?
    package var leaderBeforeRollback: MemberName?
    /// The time until which the former leader can accept writes, although the DCS does not show its lock.
    package var formerLeaderLeaseEnd: Moment?
    /// The holder of the leader lock in the restored DCS.
    package var leaderInRestoredDCS: MemberName?
    package var syncVersionInRestoredDCS: KeyVersion?
    /// If this member was the leader, the time until which it can take the lock back.
    package var lockReclaimDeadline: Moment?

    private enum CodingKeys: String, CodingKey {
        case systemIdentifier, syncBeforeRollback = "formerSync", historyTimelineBeforeRollback = "formerTimeline",
            newestTimelineBeforeRollback = "newestTimeline", leaderBeforeRollback = "formerLeader",
            formerLeaderLeaseEnd = "formerLeaseEnd", leaderInRestoredDCS = "staleLeader"
        case syncVersionInRestoredDCS = "staleSyncVersion", lockReclaimDeadline = "reclaimDeadline"
    }

    package init(syncBeforeRollback: SyncState) { self.syncBeforeRollback = syncBeforeRollback }

    /// Whether this member, as the leader from before the restore, can take the leader lock back from `holder`. It
    /// cannot take a lock that another member acquired after the restore.
    package func allowsReclaimingLock(from holder: MemberName?, at now: Moment) -> Bool {
        lockReclaimDeadline.map { now < $0 } == true && (holder == nil || holder == leaderInRestoredDCS)
    }
}

/// Detects a rollback of the DCS. Key versions and timeline IDs normally only increase, so the detector compares each
/// DCS read with the highest values seen so far.
package struct DCSRollbackDetector: Sendable, Hashable {
    package private(set) var rollback: DCSRollback?
    private var lastSeenSync = SyncState.none
    private var successorsKeyVersion: KeyVersion?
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
    package func hasSeenChangesMissing(from view: Cluster) -> Bool {
        // A leader deletes `successors` when etcd is full, so only an older version of that key indicates a rollback,
        // and a missing key does not.
        let successors = view.successors.version ?? successorsKeyVersion
        let configuration = view.configuration?.version
        return view.sync.version.precedes(lastSeenSync.version) || successors.precedes(successorsKeyVersion)
            || configuration.precedes(configurationVersion) || view.newestTimeline < newestTimeline ?? Timeline(1)
            || systemIdentifier != nil && view.initialize == .absent
    }

    /// Records that the DCS was rolled back to `view`.
    ///
    /// If this member is the leader, `reclaimDeadline` is the time until which it can accept writes.
    package mutating func recordRollback(to view: Cluster, at now: Moment, ttl: Duration, reclaimDeadline: Moment?) {
        // After a second restore, the stale `/sync` from the first restore must not replace the last valid one.
        let isSyncStale = rollback.map { $0.syncVersionInRestoredDCS == lastSeenSync.version } ?? false
        var new = DCSRollback(
            syncBeforeRollback: isSyncStale ? rollback?.syncBeforeRollback ?? lastSeenSync : lastSeenSync)
        new.systemIdentifier = rollback?.systemIdentifier ?? systemIdentifier
        new.historyTimelineBeforeRollback = [recordedTimeline, rollback?.historyTimelineBeforeRollback].compactMap(
            \.self
        ).max()
        new.newestTimelineBeforeRollback = [newestTimeline, rollback?.newestTimelineBeforeRollback].compactMap(\.self)
            .max()
        new.leaderBeforeRollback = rollback?.leaderBeforeRollback ?? leader
        if new.leaderBeforeRollback != nil, view.leaderName != new.leaderBeforeRollback {
            new.formerLeaderLeaseEnd = now + ttl
        }
        (new.leaderInRestoredDCS, new.syncVersionInRestoredDCS) = (view.leaderName, view.sync.version)
        // Do not reclaim the leader lock if the DCS has a newer timeline, because another member was then promoted
        // after this member.
        if view.newestTimeline <= newestTimeline ?? Timeline(1) { new.lockReclaimDeadline = reclaimDeadline }
        self = DCSRollbackDetector()
        rollback = new
    }

    package mutating func observe(_ view: Cluster, me: MemberName, at now: Moment, ttl: Duration) {
        recordWrite(view.sync)
        recordWrite(view.successors)
        recordClaimedTimeline(view.newestTimeline)
        recordedTimeline = view.timeline
        configurationVersion = view.configuration?.version
        systemIdentifier = view.initialize.systemIdentifier
        // Discard the rollback if the system identifier has changed. A new cluster with the same name, for example
        // after `patronictl remove`, is unrelated to the former cluster.
        if let systemIdentifier, systemIdentifier != rollback?.systemIdentifier ?? systemIdentifier { rollback = nil }
        if view.leaderName != leader || leaderSince == nil { (leader, leaderSince) = (view.leaderName, now) }
        guard let rollback, let leader, leader != me, !rollback.allowsReclaimingLock(from: leader, at: now) else {
            return
        }
        let isRewritten =
            view.sync.version != rollback.syncVersionInRestoredDCS && view.sync.leader?.matches(leader) == true
        let isAsBefore =
            leader == rollback.leaderBeforeRollback && view.sync.unversioned == rollback.syncBeforeRollback.unversioned
            && view.newestTimeline >= rollback.newestTimelineBeforeRollback ?? Timeline(1)
        // A leader lock that is still held after twice the `ttl` is being renewed by a running leader, because a
        // restored lock would have expired within one `ttl`.
        let isRenewed = leaderSince.map { now - $0 > ttl * 2 } ?? false
        if isRewritten || isAsBefore || isRenewed { self.rollback = nil }
    }

    /// Records the `/sync` state unless a newer version is already known. The response to a DCS read that was sent
    /// before a write can arrive after that write.
    package mutating func recordWrite(_ state: SyncState) {
        if !state.version.precedes(lastSeenSync.version) { lastSeenSync = state }
    }

    package mutating func recordSyncVersion(_ version: KeyVersion?) {
        if lastSeenSync.version.precedes(version) { lastSeenSync.version = version }
    }

    package mutating func recordWrite(_ successors: TakeoverList) {
        if successorsKeyVersion.precedes(successors.version) { successorsKeyVersion = successors.version }
    }

    package mutating func recordClaimedTimeline(_ timeline: Timeline) {
        newestTimeline = max(newestTimeline ?? timeline, timeline)
    }

    /// Records that this member is the leader and has rewritten its keys.
    package mutating func recordKeysRewritten() { rollback = nil }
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
    package var newestTimeline: Timeline { Swift.max(timeline ?? Timeline(1), newestReservedTimeline ?? Timeline(1)) }
}
