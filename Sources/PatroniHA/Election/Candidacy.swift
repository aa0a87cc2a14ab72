// Which members may lead next, and what prevents the others: one answer for rules, handovers, REST and explanations.

import PatroniClusterModel

/// A member's chances, by the store and by its own status. Positions among the members are compared in the race
/// itself (``RaceComparison``).
package struct Candidacy: Sendable {
    private let cluster: Cluster?
    private let settings: ClusterSettings

    package init(_ cluster: Cluster?, _ settings: ClusterSettings) {
        self.cluster = cluster
        self.settings = settings
    }

    // MARK: without asking

    /// `chosen`: the candidate that an operator named.
    package func obstacle(for name: MemberName, _ tags: Tags, chosen: MemberName? = nil) -> Obstacle? {
        if !tags.mayLead { return .notAllowed }
        if let chosen, chosen != name { return .notChosen(chosen) }
        return isOutsideSync(name) && !isManualFailover(to: name) ? .notSynchronous : nil
    }

    /// `/sync` names a leader, and this member neither as leader nor as standby: it may lack commits (HA-093).
    func isOutsideSync(_ name: MemberName) -> Bool {
        guard settings.isSynchronous, let sync = cluster?.sync, !sync.isEmpty else { return false }
        return !sync.contains(name)
    }

    /// A primary without the store would go on without asking this member, so it never leads (HA-092).
    package func isOutsideFailsafe(_ name: MemberName) -> Bool {
        guard settings.isFailsafeModeEnabled, let map = cluster?.failsafe else { return false }
        return !map.isEmpty && map[name] == nil
    }

    /// A new primary writes itself into `/sync` first. So no other member has led since this one did.
    func hasLedLast(_ name: MemberName) -> Bool {
        settings.isSynchronous && cluster?.sync.leader?.matches(name) == true
    }

    /// An operator may choose any member for a manual failover, whatever gets lost (HA-111).
    func isManualFailover(to name: MemberName) -> Bool {
        cluster?.failover?.isSwitchover == false && cluster?.failover?.candidate == name
    }

    // MARK: by its own words

    /// What prevents the member from leading however long one waits.
    package func lastingObstacle(for peer: PeerStatus) -> Obstacle? {
        guard let answer = peer.answer else { return .unreachable }
        if !(cluster?.member(peer.name)?.tags ?? answer.tags).mayLead { return .notAllowed }
        if answer.hasWatchdogFailed { return .watchdog }
        return isOutsideFailsafe(peer.name) ? .notInFailsafeMap : nil
    }

    /// Why the member could not take over now; nil when it could (HA-111).
    package func obstacle(for peer: PeerStatus) -> Obstacle? {
        if let obstacle = lastingObstacle(for: peer) { return obstacle }
        guard let position = peer.answer?.position else { return .notRunning }
        let lag = position.lag(behind: cluster?.status.position ?? .zero)
        if lag > settings.maximumLagOnFailover, !hasLedLast(peer.name) { return .tooFarBehind(lag) }
        return obstacle(on: peer.answer?.timeline)
    }

    /// A leader has recorded this timeline; where `check_timeline` is on, no member on an older one may lead after it.
    func obstacle(on timeline: Timeline?) -> Obstacle? {
        guard settings.checkTimeline, !settings.isStandbyCluster, let recorded = cluster?.timeline else { return nil }
        guard let timeline else { return .unknownTimeline }
        return timeline < recorded ? .olderTimeline(timeline) : nil
    }
}

extension Situation {
    var candidacy: Candidacy { Candidacy(cluster, settings) }
    package func obstacle(for peer: PeerStatus) -> Obstacle? { candidacy.obstacle(for: peer) }
}
