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
    /// When the lease of the leader from before the rollback expires. That leader can accept writes until then,
    /// although the restored DCS does not show its lock.
    package var formerLeaderLeaseEnd: Moment?
    /// The holder of the leader lock in the restored DCS.
    package var leaderInRestoredDCS: MemberName?
    package var syncVersionInRestoredDCS: KeyVersion?
    /// The deadline for this member to take the leader lock back. It is set only if this member was the leader before
    /// the rollback.
    package var lockReclaimDeadline: Moment?

    private enum CodingKeys: String, CodingKey {
        case systemIdentifier, syncBeforeRollback = "formerSync", historyTimelineBeforeRollback = "formerTimeline",
            newestTimelineBeforeRollback = "newestTimeline", leaderBeforeRollback = "formerLeader",
            formerLeaderLeaseEnd = "formerLeaseEnd", leaderInRestoredDCS = "staleLeader"
        case syncVersionInRestoredDCS = "staleSyncVersion", lockReclaimDeadline = "reclaimDeadline"
    }

    package init(syncBeforeRollback: SyncState) { self.syncBeforeRollback = syncBeforeRollback }

    /// Whether this member, the leader before the DCS restore, is allowed to take the leader lock back from `holder`.
    /// The result is false if another member acquired the lock after the restore.
    package func allowsReclaimingLock(from holder: MemberName?, at now: Moment) -> Bool {
        lockReclaimDeadline.map { now < $0 } == true && (holder == nil || holder == leaderInRestoredDCS)
    }
}

/// Detects a rollback of the DCS. Key versions and timeline IDs normally only increase, so the detector compares each
/// DCS read with the highest values seen so far.
package struct DCSRollbackDetector: Sendable, Hashable, FactOwner {
    package private(set) var rollback: DCSRollback?
    package private(set) var lastSeen: LastSeenDCSState
    /// The plans that replace those of a restored DCS until their keys are written again, or nil if there is no difference.
    package private(set) var reconciledPlans: OperationPlans?
    private var successorsKeyVersion: KeyVersion?
    /// When the last seen leader acquired the leader lock, or when the DCS rollback happened if that is later.
    private var leaderSince: Moment?
    private var assumesRollbackAtNextRead = false

    /// The other facts are replaced by every read, or describe the DCS rather than the database.
    static var rememberedFacts: [RememberedFact<Self>] {
        [
            // Without a rollback, the plans are those of the upgrade that has created the new database.
            RememberedFact(about: .database) {
                if $0.rollback != nil { ($0.rollback, $0.reconciledPlans) = (nil, nil) }
            },
            RememberedFact(\.lastSeen.newestTimeline, about: .database),
            RememberedFact(\.lastSeen.unfencedLeader, about: [.database, .clusterRole]),
        ]
    }

    /// Creates a detector that continues from the state that a previous agent process has seen.
    package init(lastSeen: LastSeenDCSState = LastSeenDCSState()) {
        self.lastSeen = lastSeen
        // The saved plans might be reconciled ones that no leader has written yet.
        if lastSeen.plans != OperationPlans() { reconciledPlans = lastSeen.plans }
    }

    /// A detector for a member whose saved state cannot be read. It cannot rule out a rollback, and so assumes one in which
    /// this member had every commit. Until a leader is confirmed, no member with less WAL is promoted.
    package static var withLostState: DCSRollbackDetector {
        var detector = DCSRollbackDetector()
        detector.assumesRollbackAtNextRead = true
        return detector
    }

    /// Whether `cluster` is older than what this member has already read or written. A true result proves a rollback only
    /// if `cluster` comes from a quorum read that started after this copy of the detector was made. `settings` are those
    /// from before that read.
    package func hasSeenNewerState(than cluster: Cluster, _ settings: ClusterSettings) -> Bool {
        // A missing `successors` key does not indicate a rollback, because a leader deletes that key when etcd is full.
        // Only an older version of the key indicates a rollback.
        let successors = cluster.successors.version ?? successorsKeyVersion
        let (plans, knownPlans) = (cluster.planVersions, lastSeen.plans.versions)
        return cluster.sync.version.precedes(lastSeen.sync.version) && !isSyncKeyDeleted(in: cluster, settings)
            || successors.precedes(successorsKeyVersion)
            || (cluster.configuration?.version).precedes(lastSeen.configurationVersion)
            || (plans?.restore).precedes(knownPlans.restore) || (plans?.upgrade).precedes(knownPlans.upgrade)
            || cluster.newestTimeline < lastSeen.newestTimeline(in: cluster) ?? Timeline(1)
            || lastSeen.systemIdentifier != nil && cluster.initialize == .absent
    }

    /// Whether a leader might have deleted `/sync` on purpose, as Patroni does when synchronous mode is turned off.
    private func isSyncKeyDeleted(in cluster: Cluster, _ settings: ClusterSettings) -> Bool {
        cluster.sync.version == nil
            && (!settings.isSynchronous || lastSeen.configurationVersion.precedes(cluster.configuration?.version))
    }

    /// Records that the DCS was rolled back to `cluster`.
    ///
    /// If this member is the leader, `reclaimDeadline` is the time until which it can accept writes. `ownData` is
    /// the state of this member's data directory.
    package mutating func recordRollback(
        to cluster: Cluster, at now: Moment, ttl: Duration, reclaimDeadline: Moment?,
        ownData: DataDirectoryState = .empty
    ) {
        // If the DCS is restored twice, the keys that have not changed between the restores came from a backup. They are
        // still newer than this member's earlier state if they show a promotion that it has missed.
        let hasMissedPromotion =
            rollback?.newestTimelineBeforeRollback.map { $0 < lastSeen.newestTimeline ?? $0 } ?? false
        let pending = hasMissedPromotion ? nil : rollback
        let isSyncStale = pending.map { $0.syncVersionInRestoredDCS == lastSeen.sync.version } ?? false
        let newerLeader = lastSeen.leader == pending?.leaderInRestoredDCS ? nil : lastSeen.leader
        var new = DCSRollback(
            syncBeforeRollback: isSyncStale ? rollback?.syncBeforeRollback ?? lastSeen.sync : lastSeen.sync)
        new.systemIdentifier = rollback?.systemIdentifier ?? lastSeen.systemIdentifier
        new.historyTimelineBeforeRollback =
            [lastSeen.historyTimeline, rollback?.historyTimelineBeforeRollback].compactMap(\.self).max()
        new.newestTimelineBeforeRollback =
            [lastSeen.newestTimeline, rollback?.newestTimelineBeforeRollback].compactMap(\.self).max()
        new.leaderBeforeRollback = newerLeader ?? rollback?.leaderBeforeRollback ?? lastSeen.leader
        if new.leaderBeforeRollback != nil, cluster.leaderName != new.leaderBeforeRollback {
            new.formerLeaderLeaseEnd = now + ttl
        }
        (new.leaderInRestoredDCS, new.syncVersionInRestoredDCS) = (cluster.leaderName, cluster.sync.version)
        // Do not reclaim the leader lock if the DCS has a newer timeline, because another member was then promoted
        // after this member.
        if cluster.newestTimeline <= lastSeen.newestTimeline ?? Timeline(1) {
            new.lockReclaimDeadline = reclaimDeadline
        }
        // After `patronictl remove`, an operator can restart the cluster from a member whose data a plan has replaced.
        let lacksCurrentData =
            if case .initialized(let control) = ownData { lastSeen.plans.hasReplaced(control) } else {
                ownData == .empty
            }
        let isRemoved = cluster.configuration == nil && reclaimDeadline == nil && lacksCurrentData
        let plans = (isRemoved ? OperationPlans() : lastSeen.plans).reconciled(with: cluster)
        let unfencedLeader = lastSeen.unfencedLeader
        self = DCSRollbackDetector()
        lastSeen.unfencedLeader = unfencedLeader
        (rollback, reconciledPlans) = (new, plans == OperationPlans(cluster) ? nil : plans)
    }

    /// Returns `cluster` with ``reconciledPlans`` in place of the plans that came from a backup.
    package func correctingPlans(in cluster: Cluster) -> Cluster { reconciledPlans?.applied(to: cluster) ?? cluster }

    /// Records a DCS read. `settings` are those from before that read.
    package mutating func observe(_ cluster: Cluster, me: MemberName, at now: Moment, _ settings: ClusterSettings) {
        // An empty DCS has no outdated `/sync`, and the rule `empty-dcs` waits for the former leader instead.
        if assumesRollbackAtNextRead, cluster.configuration != nil {
            rollback = DCSRollback(syncBeforeRollback: SyncState(leader: me, standbys: []))
            rollback?.syncVersionInRestoredDCS = cluster.sync.version
        }
        assumesRollbackAtNextRead = false
        if isSyncKeyDeleted(in: cluster, settings) { lastSeen.sync = .none }
        recordWrite(cluster.sync)
        recordWrite(cluster.successors)
        checkScopes(against: cluster, settings)
        lastSeen.recordDatabase(in: cluster)
        if !settings.isStandbyCluster { lastSeen.recordUnfencedLeader(in: cluster, settings) }
        lastSeen.configurationVersion = cluster.configuration?.version
        // The last readable plans are kept, so that the leader writes them again if an unreadable key is deleted.
        if cluster.unreadablePlanKey == nil { recordPlans(OperationPlans(cluster)) }
        if cluster.leaderName != lastSeen.leader || leaderSince == nil {
            (lastSeen.leader, leaderSince) = (cluster.leaderName, now)
        }
        guard let rollback, let leader = lastSeen.leader, leader != me,
            !rollback.allowsReclaimingLock(from: leader, at: now)
        else { return }
        let isRewritten =
            cluster.sync.version != rollback.syncVersionInRestoredDCS && cluster.sync.leader?.matches(leader) == true
        let isAsBefore =
            leader == rollback.leaderBeforeRollback
            && cluster.sync.unversioned == rollback.syncBeforeRollback.unversioned
            && cluster.newestTimeline >= rollback.newestTimelineBeforeRollback ?? Timeline(1)
        // Treat a leader lock that has lasted twice the `ttl` as held by a running leader. A lock that came only from
        // the backup would have expired within one `ttl`.
        let isRenewed = leaderSince.map { now - $0 > settings.ttl * 2 } ?? false
        if isRewritten || isAsBefore || isRenewed { self.rollback = nil }
    }

    /// The system identifier changes after `patronictl remove` or an upgrade. The saved state does not record the cluster's
    /// role, because the facts with that scope exist only in a primary cluster.
    private mutating func checkScopes(against cluster: Cluster, _ settings: ClusterSettings) {
        let known = rollback?.systemIdentifier ?? lastSeen.systemIdentifier
        if let known, known != cluster.systemIdentifier ?? known { discardFacts(about: .database) }
        if settings.isStandbyCluster { discardFacts(about: .clusterRole) }
    }

    /// Records the `/sync` state unless a newer version is already recorded. The check is needed because the response
    /// to an earlier DCS read can arrive after a write.
    package mutating func recordWrite(_ state: SyncState) {
        if !state.version.precedes(lastSeen.sync.version) { lastSeen.sync = state }
    }

    /// Records each plan unless a newer version of its key is already recorded.
    package mutating func recordPlans(_ plans: OperationPlans) {
        if !plans.versions.restore.precedes(lastSeen.plans.versions.restore) {
            (lastSeen.plans.restore, lastSeen.plans.versions.restore) = (plans.restore, plans.versions.restore)
        }
        if !plans.versions.upgrade.precedes(lastSeen.plans.versions.upgrade) {
            (lastSeen.plans.upgrade, lastSeen.plans.versions.upgrade) = (plans.upgrade, plans.versions.upgrade)
        }
    }

    package mutating func recordSyncVersion(_ version: KeyVersion?) {
        if lastSeen.sync.version.precedes(version) { lastSeen.sync.version = version }
    }

    package mutating func recordWrite(_ successors: TakeoverList) {
        if successorsKeyVersion.precedes(successors.version) { successorsKeyVersion = successors.version }
    }

    package mutating func recordClaimedTimeline(_ timeline: Timeline) {
        lastSeen.newestTimeline = max(lastSeen.newestTimeline ?? timeline, timeline)
    }

    /// Records that this member is the leader and has rewritten its keys.
    package mutating func recordKeysRewritten() { rollback = nil }
}

extension KeyVersion? {
    /// Whether this key version is missing or lower than the given, previously seen version of the same key.
    package func precedes(_ later: KeyVersion?) -> Bool {
        guard let later = later?.number else { return false }
        return self == nil || self?.number ?? later < later
    }
}

extension Cluster {
    /// The newest timeline that the DCS has recorded or assigned to a promotion.
    package var newestTimeline: Timeline { Swift.max(timeline ?? Timeline(1), newestReservedTimeline ?? Timeline(1)) }
}
