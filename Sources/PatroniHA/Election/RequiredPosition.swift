// The database, the timeline and the LSN that the winner of an election must have.

import PatroniClusterModel
import PatroniSupport

struct RequiredPosition: Sendable, Hashable {
    /// The data that restores and major upgrades have replaced, according to the DCS and to the members.
    var replacedData: [ReplacedData]
    /// False in a standby cluster, which follows the timelines of its source.
    let comparesTimelines: Bool
    /// The timeline in `/history`, or the first one.
    let recordedTimeline: Timeline
    /// The newest timeline that the DCS has recorded or reserved, if `/sync` determines the winner.
    private let newestKnownTimeline: Timeline?
    /// The same timeline, unless the leader in `/sync` still holds the lock. It might only have been reserved.
    let timelineOfFailedLeader: Timeline?
    /// The timeline that `/history` recorded before the DCS lost changes. It is nil if the DCS has lost none.
    var timelineBeforeRollback: Timeline?
    var allowsOlderTimeline: Bool
    var requiresKnownTimeline: Bool
    /// A member writes its name to `/sync` before its promotion, so that key can be newer than `/history` and `/status`.
    private let sync: SyncState
    private let isQuorumMode: Bool
    /// The last LSN that a leader has reported.
    var leaderLSN: LSN
    let maximumLag: ByteCount
    /// The last LSN of a leader that has stepped down for a switchover.
    var finalLSN: LSN?
    /// Whether a candidate without ``finalLSN`` is refused. That ends `ttl` after the release of the lock.
    var requiresFinalWAL = false
    /// The end of the source's WAL during a site switchover.
    private let promotionTarget: PromotionTarget?

    init(_ cluster: Cluster, _ settings: ClusterSettings) {
        comparesTimelines = !settings.isStandbyCluster
        replacedData = comparesTimelines ? [ReplacedData(in: cluster)].compactMap(\.self) : []
        recordedTimeline = cluster.timeline ?? Timeline(1)
        sync = settings.isSynchronous ? cluster.sync : .none
        isQuorumMode = settings.synchronousMode == .quorum
        newestKnownTimeline = sync.isEmpty ? nil : cluster.newestTimeline
        timelineOfFailedLeader = cluster.leaderName == sync.leader ? nil : newestKnownTimeline
        allowsOlderTimeline = settings.allowsOlderTimeline
        requiresKnownTimeline = settings.checkTimeline
        (leaderLSN, maximumLag) = (cluster.status.leaderLSN ?? .zero, settings.maximumLagOnFailover)
        promotionTarget = comparesTimelines ? PromotionTarget(in: cluster.configuration?.values) : nil
    }

    /// Returns the timeline with which the candidate is compared. An unknown timeline counts as the recorded one.
    func timeline(of candidate: Candidate) -> Timeline {
        let timeline = candidate.timeline ?? recordedTimeline
        return candidate.hasConflictingTimeline ? Timeline(timeline.rawValue - 1) : timeline
    }

    /// Returns the timeline of the candidate's last record, or the one that it is replaying if that record is unknown.
    func receivedTimeline(of candidate: Candidate) -> Timeline {
        guard let last = candidate.lastRecord, last.timeline != candidate.timeline else {
            return timeline(of: candidate)
        }
        return max(last.timeline, timeline(of: candidate))
    }

    /// Whether the members vote by the ``SyncFallback`` in `/sync`.
    var usesFallback: Bool { sync.fallback != nil && !sync.standbys.isEmpty }

    func isFormerLeaderInFallback(_ candidate: Candidate) -> Bool {
        usesFallback && sync.fallback?.formerLeader.matches(candidate.name) == true && !candidate.isUnconfirmedClone
    }

    /// Whether a promotion can have kept the candidate in `/sync` although it has not followed the new timeline.
    private func isRetainedVoter(_ candidate: Candidate) -> Bool {
        isFormerLeaderInFallback(candidate)
            || isQuorumMode && !usesFallback && sync.hasStandby(candidate.name) && !candidate.isUnconfirmedClone
    }

    /// Whether the candidate's promotion would abandon the timeline of the leader in `/sync`.
    func abandonsRecordedTimeline(_ candidate: Candidate) -> Bool {
        isRetainedVoter(candidate) && timeline(of: candidate) < recordedTimeline
    }

    /// Returns a reason if a restore or a major upgrade has replaced the candidate's data.
    func replacement(of candidate: Candidate) -> Reason? {
        for replaced in replacedData {
            if replaced.systemIdentifiers.contains(where: { $0 == candidate.systemIdentifier }) {
                return .dataPredatesMajorUpgrade
            }
            if let first = replaced.beforeTimeline, candidate.timeline ?? first < first { return .dataPredatesRestore }
        }
        return nil
    }

    /// Returns what the candidate lacks, or nil. `replicas` are all replicas that have the cluster's database.
    func shortfall(of candidate: Candidate, isRequested: Bool, among replicas: [Candidate]) -> Reason? {
        if let reason = timelineShortfall(of: candidate) { return reason }
        if requiresFinalWAL, let finalLSN, candidate.lsn < finalLSN {
            return .lacksWALInSwitchover(candidate.lsn.lag(behind: finalLSN))
        }
        if !isRequested, let lag = excessLag(of: candidate) { return .tooFarBehind(lag) }
        if let target = promotionTarget, candidate.timeline ?? target.timeline <= target.timeline,
            candidate.lsn < target.lsn
        {
            return .behindSource
        }
        // Like a base backup, an unfinished rebuild is not promoted. It only competes with a complete replica, which might
        // have even less WAL.
        if candidate.isRebuilding, comparesTimelines, !isRequested, !replicas.contains(where: isCompleteCandidate) {
            return .unfinishedRebuild
        }
        return replicas.first { mustContain(walOf: $0, candidate) }.map { .peerIsAhead($0.name) }
    }

    /// Returns a reason if the candidate lacks a promotion that the cluster has recorded (HA-097).
    func timelineShortfall(of candidate: Candidate) -> Reason? {
        guard comparesTimelines else { return nil }
        if let recorded = timelineBeforeRollback, let own = candidate.timeline, own < recorded {
            return .olderTimeline(own: own, recorded: recorded)
        }
        // The votes prove that no commit was acknowledged on the later timeline.
        if isRetainedVoter(candidate), !requiresKnownTimeline, !requiresFinalWAL { return nil }
        guard recordedTimeline > Timeline(1), !isLeaderInSyncKey(candidate) else { return nil }
        let isRefused =
            candidate.timeline == nil
            ? requiresKnownTimeline
            : timeline(of: candidate) < recordedTimeline && (!allowsOlderTimeline || requiresFinalWAL)
        return isRefused ? .olderTimeline(own: candidate.timeline, recorded: recordedTimeline) : nil
    }

    /// Returns the candidate's lag if it exceeds `maximum_lag_on_failover` (HA-096).
    func excessLag(of candidate: Candidate) -> ByteCount? {
        if candidate.isReturningLeader || candidate.isExemptFromLagLimit || isLeaderInSyncKey(candidate) { return nil }
        let lag = candidate.lsn.lag(behind: leaderLSN)
        return lag > maximumLag ? lag : nil
    }

    func hasFinalWAL(_ candidate: Candidate) -> Bool {
        finalLSN.map { candidate.lsn >= $0 && timeline(of: candidate) >= recordedTimeline } ?? true
    }

    private func isLeaderInSyncKey(_ candidate: Candidate) -> Bool {
        sync.leader?.matches(candidate.name) == true && !candidate.isUnconfirmedClone
    }

    private func isCompleteCandidate(_ other: Candidate) -> Bool {
        !other.isRebuilding && other.obstacle == nil && timelineShortfall(of: other) == nil
            && excessLag(of: other) == nil
    }

    /// Whether `other` has WAL that the candidate needs, even if `other` cannot win. That is the case if the candidate's data
    /// might be an old copy, or if the DCS has no record of that WAL.
    private func mustContain(walOf other: Candidate, _ candidate: Candidate) -> Bool {
        guard comparesTimelines else { return false }
        return isClone(candidate, behind: other) || isRestoredBackup(candidate, behind: other)
            || isLeaderThatLostWAL(candidate, behind: other) || hasPromotionLostByDCS(other, unlike: candidate)
            || hasWALOnUnrecordedTimeline(other, unlike: candidate) || hasFollowedPromotion(other, unlike: candidate)
    }

    private func isBehind(_ candidate: Candidate, _ other: Candidate) -> Bool {
        timeline(of: other) >= timeline(of: candidate) && other.lsn > candidate.lsn
    }

    /// The data was replaced after `/sync` had listed the candidate.
    private func isClone(_ candidate: Candidate, behind other: Candidate) -> Bool {
        candidate.isUnconfirmedClone && isBehind(candidate, other)
    }

    /// The data was replaced while the cluster had no leader.
    private func isRestoredBackup(_ candidate: Candidate, behind other: Candidate) -> Bool {
        candidate.wasRestoredWithoutLeader && other.isPromotable && isBehind(candidate, other)
    }

    /// A leader that is exempt from the lag limit and still exceeds it might have lost WAL.
    private func isLeaderThatLostWAL(_ candidate: Candidate, behind other: Candidate) -> Bool {
        candidate.lsn.lag(behind: leaderLSN) > maximumLag && other.isPromotable && isBehind(candidate, other)
            && (sync.isEmpty || sync.contains(other.name))
    }

    /// The DCS has lost changes, and `other` has followed a promotion that the candidate lacks.
    private func hasPromotionLostByDCS(_ other: Candidate, unlike candidate: Candidate) -> Bool {
        timelineBeforeRollback != nil && other.isPromotable && timeline(of: other) > timeline(of: candidate)
    }

    /// The last leader has had a replica, so a voter on an older timeline might be an old copy instead of an absent one.
    private func hasFollowedPromotion(_ other: Candidate, unlike candidate: Candidate) -> Bool {
        !allowsOlderTimeline && !usesFallback && abandonsRecordedTimeline(candidate)
            && timeline(of: other) >= recordedTimeline
    }

    /// A timeline that the DCS has never recorded shows that `/sync` is outdated.
    private func hasWALOnUnrecordedTimeline(_ other: Candidate, unlike candidate: Candidate) -> Bool {
        let (own, theirs) = (timeline(of: candidate), timeline(of: other))
        guard let newestKnownTimeline, theirs > newestKnownTimeline, other.lsn > candidate.lsn else { return false }
        if theirs == own { return !candidate.isReceivingWAL || candidate.lsn.lag(behind: other.lsn) > maximumLag }
        return theirs > own || candidate.parentTimeline ?? theirs != theirs
    }
}
