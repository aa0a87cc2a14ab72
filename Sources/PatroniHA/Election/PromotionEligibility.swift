// Determines which members are eligible for promotion. The rules, handovers, the REST API and explanations all share
// this logic.

import PatroniClusterModel

/// Checks a member's eligibility using the DCS and the member's own status. ``RaceComparison`` compares the members'
/// LSNs during the leader race.
package struct PromotionEligibility: Sendable, Hashable {
    private let cluster: Cluster?
    private let settings: ClusterSettings

    package init(_ cluster: Cluster?, _ settings: ClusterSettings) {
        self.cluster = cluster
        self.settings = settings
    }

    // MARK: Checks based on the DCS

    /// Returns why the member cannot be promoted, or nil. `requestedCandidate` is the candidate that an operator
    /// specified in a switchover or failover request.
    package func promotionObstacle(for name: MemberName, tags: Tags, requestedCandidate: MemberName? = nil)
        -> PromotionObstacle?
    {
        if !tags.isEligibleForPromotion { return .taggedNoFailover }
        if let requestedCandidate, requestedCandidate != name { return .otherCandidateRequested(requestedCandidate) }
        return isMissingFromSyncKey(name) && !isManualFailover(to: name) ? .notSynchronous : nil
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

    /// Whether `/sync` shows that the member was the most recent leader. `/sync` is reliable for this purpose, because
    /// a member writes its name there before it becomes the primary.
    func isLeaderInSyncKey(_ name: MemberName) -> Bool {
        settings.isSynchronous && cluster?.sync.leader?.matches(name) == true
    }

    /// Whether an operator chose the member for a manual failover, which is allowed even if data is lost (HA-111).
    func isManualFailover(to name: MemberName) -> Bool {
        cluster?.failover?.isSwitchover == false && cluster?.failover?.candidate == name
    }

    // MARK: Checks based on the member's status

    /// Returns an obstacle to promotion that does not resolve itself over time.
    package func permanentPromotionObstacle(for peer: PeerStatus) -> PromotionObstacle? {
        guard let response = peer.response else { return .unreachable }
        if !(cluster?.member(peer.name)?.tags ?? response.tags).isEligibleForPromotion { return .taggedNoFailover }
        if response.hasWatchdogFailed { return .watchdogUnusable }
        if isManualFailover(to: peer.name) { return nil }
        if let key = cluster?.unreadablePlanKey { return .unreadablePlan(in: key) }
        return isMissingFromFailsafeKey(peer.name) ? .notInFailsafeMap : nil
    }

    /// Returns why the member cannot be promoted now, or nil if it can (HA-111).
    package func promotionObstacle(for peer: PeerStatus) -> PromotionObstacle? {
        if let obstacle = permanentPromotionObstacle(for: peer) { return obstacle }
        guard let position = peer.response?.position else { return .notRunning }
        if peer.response?.hasNeverReachedDCS == true { return .withoutDCS }
        let lag = position.lag(behind: cluster?.status.leaderLSN ?? .zero)
        if lag > settings.maximumLagOnFailover, !isLeaderInSyncKey(peer.name) { return .tooFarBehind(lag) }
        return timelineObstacle(for: peer.response?.timeline)
    }

    /// Returns why the member would not win an election now, or nil. Unlike the candidate of a switchover, it cannot
    /// catch up from a primary, so an older timeline is an obstacle regardless of `check_timeline`.
    func electionObstacle(for peer: PeerStatus) -> PromotionObstacle? {
        if let obstacle = promotionObstacle(for: peer) { return obstacle }
        guard isOutdated(peer.response?.timeline), !isLeaderInSyncKey(peer.name), !isManualFailover(to: peer.name)
        else { return nil }
        return peer.response?.timeline.map(PromotionObstacle.olderTimeline)
    }

    /// Whether `timeline` is known to be older than the one that the last leader recorded in the DCS.
    func isOutdated(_ timeline: Timeline?) -> Bool {
        guard let timeline, let recorded = cluster?.timeline, !settings.isStandbyCluster else { return false }
        return timeline < recorded
    }

    /// If `check_timeline` is on, returns an obstacle for a member whose timeline is unknown or older than the timeline
    /// that the last leader recorded in the DCS. A timeline that a restore has replaced is always an obstacle.
    func timelineObstacle(for timeline: Timeline?) -> PromotionObstacle? {
        if let timeline, !settings.isStandbyCluster, cluster?.currentRestore?.hasReplaced(timeline) == true {
            return .olderTimeline(timeline)
        }
        guard settings.checkTimeline, !settings.isStandbyCluster, cluster?.timeline != nil else { return nil }
        guard let timeline else { return .unknownTimeline }
        return isOutdated(timeline) ? .olderTimeline(timeline) : nil
    }
}

extension Situation {
    var promotionEligibility: PromotionEligibility {
        guard isSyncKeyVoid, var cluster else { return PromotionEligibility(cluster, settings) }
        cluster.sync = .none
        return PromotionEligibility(cluster, settings)
    }

    /// Whether `/sync` determines which members have all acknowledged commits.
    var usesSynchronousReplication: Bool { settings.isSynchronous && cluster?.sync.isEmpty == false && !isSyncKeyVoid }

    /// Whether the data of every member in `/sync` has been replaced. The key then proves nothing about any member, and the
    /// election compares LSNs as with asynchronous replication.
    ///
    /// An unlisted member takes part only if a listed one could be promoted itself. Otherwise an operator has to decide,
    /// because a member that is down might have more commits.
    var isSyncKeyVoid: Bool {
        guard isLeaderLockFree || holdsLeaderLock, let cluster, let leader = cluster.sync.leader else { return false }
        if cluster.sync.contains(me), observation.isUnconfirmedClone != true { return false }
        var positions: [LSN] = []
        for name in [leader] + cluster.sync.standbys where !name.matches(me) {
            guard let response = facts.peers?.first(where: { $0.name.matches(name) })?.response,
                response.isUnconfirmedClone == true, let position = response.position
            else { return false }
            positions.append(position)
        }
        return cluster.sync.contains(me)
            || positions.contains { $0.lag(behind: cluster.status.leaderLSN ?? .zero) <= settings.maximumLagOnFailover }
    }

    /// Whether `/sync` lists this member for data that has been replaced since, and another listed member might be intact.
    var isOutrankedClone: Bool { observation.isUnconfirmedClone == true && !isSyncKeyVoid }

    package func promotionObstacle(for peer: PeerStatus) -> PromotionObstacle? {
        promotionEligibility.promotionObstacle(for: peer)
    }
}
