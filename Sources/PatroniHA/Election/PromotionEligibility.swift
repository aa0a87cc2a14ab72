// The obstacles to a promotion that the DCS alone shows.

import PatroniClusterModel

/// Selects the members that are worth a query. The ``Election`` then decides among them.
package struct PromotionEligibility: Sendable, Hashable {
    private let cluster: Cluster?
    private let settings: ClusterSettings

    package init(_ cluster: Cluster?, _ settings: ClusterSettings) {
        self.cluster = cluster
        self.settings = settings
    }

    /// Returns why the member is not a candidate for a handover, or nil. `requestedCandidate` is the candidate that an
    /// operator specified in a switchover or failover request.
    package func promotionObstacle(for name: MemberName, tags: Tags, requestedCandidate: MemberName? = nil)
        -> PromotionObstacle?
    {
        if !tags.isEligibleForPromotion { return .taggedNoFailover }
        if let requestedCandidate, requestedCandidate != name { return .otherCandidateRequested(requestedCandidate) }
        return isMissingFromSyncKey(name) && cluster?.failover?.isManualFailover(to: name) != true
            ? .notSynchronous : nil
    }

    /// Whether `/sync` is set but lists the member neither as leader nor as standby. Such a member might be missing
    /// commits (HA-093).
    func isMissingFromSyncKey(_ name: MemberName) -> Bool {
        guard settings.isSynchronous, let sync = cluster?.sync, !sync.isEmpty else { return false }
        return !sync.contains(name)
    }

    /// Whether failsafe mode is on and the `/failsafe` key does not list the member. An unlisted member is never
    /// promoted, because the primary could keep running during a DCS outage without that member's consent (HA-092).
    package func isMissingFromFailsafeKey(_ name: MemberName) -> Bool {
        guard settings.isFailsafeModeEnabled, let map = cluster?.failsafe else { return false }
        return !map.isEmpty && map[name] == nil
    }

    /// Whether a replica must report the tag `nofailover`, because it refuses its own promotion but has the highest LSN.
    /// Patroni compares only LSNs, and would wait for that replica indefinitely. It also ignores the vote of a member with
    /// that tag, so a replica that is behind another candidate does not report it.
    package func mustWithdraw(
        _ name: MemberName, at position: LSN, on timeline: Timeline?, isUnconfirmedClone: Bool,
        hasFailedPromotion: Bool = false
    )
        -> Bool
    {
        guard let cluster, cluster.isLeaderLockFree, !settings.isStandbyCluster, cluster.failover?.candidate != name
        else { return false }
        if hasFailedPromotion, settings.synchronousMode != .quorum { return true }
        let recorded = cluster.timeline ?? Timeline(1)
        let isOutdated = timeline ?? recorded < recorded && cluster.sync.leader?.matches(name) != true
        let rivals = cluster.members.filter {
            $0.name != name && $0.role == .replica && $0.sealedFailoverStatus == nil && $0.isEligibleForPromotion
                && (isUnconfirmedClone || $0.timeline ?? recorded >= recorded)
        }
        return (isOutdated || isUnconfirmedClone) && rivals.compactMap(\.position).max().map { $0 < position } == true
    }

    /// Returns a reason that the DCS keys give against an automatic promotion of the member.
    func obstacleInDCS(for name: MemberName) -> Reason? {
        if cluster?.failover?.isManualFailover(to: name) == true { return nil }
        if let key = cluster?.unreadablePlanKey { return .planUnreadable(key) }
        return isMissingFromFailsafeKey(name) ? .notInFailsafeMap : nil
    }
}

extension Situation {
    var promotionEligibility: PromotionEligibility { PromotionEligibility(cluster, settings) }
}
