// Explains why a cluster has no leader, from the point of view of one member.

import PatroniClusterModel

/// Lists all members with the reason why each one is not being promoted.
package struct ElectionReport: Sendable, Hashable, Codable {
    package struct Candidate: Sendable, Hashable, Codable {
        package var name: MemberName
        /// The reason why the member cannot acquire the leader lock, or nil if there is none.
        package var obstacle: PromotionObstacle?

        private enum CodingKeys: String, CodingKey { case name, obstacle }

        package init(_ name: MemberName, _ obstacle: PromotionObstacle?) {
            self.name = name
            self.obstacle = obstacle
        }

        package var text: String { "\(name) \(obstacle?.description ?? "is eligible for promotion")" }
    }

    package var me: MemberName
    package var formerLeader: MemberName?
    /// All members including this one, sorted by name.
    package var candidates: [Candidate]

    private enum CodingKeys: String, CodingKey { case me, formerLeader, candidates }

    package init(me: MemberName, formerLeader: MemberName? = nil, candidates: [Candidate]) {
        self.me = me
        self.formerLeader = formerLeader
        self.candidates = candidates.sorted { $0.name < $1.name }
    }

    package subscript(name: MemberName) -> PromotionObstacle? { candidates.first { $0.name == name }?.obstacle }

    /// The line for the agent's log.
    package var text: String {
        "the cluster has no leader" + (formerLeader.map { " (previous leader: \($0))" } ?? "") + ": "
            + candidates.map { $0.name == me ? "\($0.text) (this member)" : $0.text }.joined(separator: "; ")
    }

    /// The code of the reason why each member is not promoted. The codes omit changing numbers such as the replication
    /// lag, so they can be compared to detect a repeated report.
    package var obstacleCodesByMember: [MemberName: String] {
        Dictionary(candidates.map { ($0.name, $0.obstacle?.code ?? "") }, uniquingKeysWith: { first, _ in first })
    }
}

extension ElectionReport {
    /// Returns nil if there is nothing to explain: the cluster has a leader, is about to have one, or has not been
    /// bootstrapped yet.
    package init?(_ situation: Situation, end: Reason, peers: [PeerStatus]? = nil) {
        guard let cluster = situation.cluster, cluster.isLeaderLockFree, case .done = cluster.initialize,
            situation.facts.lockAcquisition != .held, end != .disconnectingFromFormerLeader
        else { return nil }
        let responses = peers ?? situation.facts.peers
        let others = situation.allOtherMembers.map { member in
            Candidate(member.name, situation.inferredPromotionObstacle(for: member, responses: responses))
        }
        self.init(
            me: situation.me, formerLeader: situation.observation.lastClusterWithLeader?.leader?.name,
            candidates: others + [Candidate(situation.me, end.promotionObstacle(in: situation))])
    }
}

extension Situation {
    /// All other members that the DCS lists now or listed when the cluster last had a leader. Members whose status was
    /// not queried are included.
    fileprivate var allOtherMembers: [Member] {
        var known: [MemberName: Member] = [:]
        for member in (observation.lastClusterWithLeader?.members ?? []) + (cluster?.members ?? [])
        where member.name != me { known[member.name] = member }
        return known.values.sorted { $0.name < $1.name }
    }

    /// Infers why `member` cannot be promoted, using only the information available to the local agent. Returns nil if
    /// no reason is found.
    func inferredPromotionObstacle(for member: Member, responses: [PeerStatus]?) -> PromotionObstacle? {
        guard let peer = responses?.first(where: { $0.name == member.name }) else {
            return promotionObstacleFromMemberState(of: member) ?? promotionObstacleKnownWithoutQuery(
                for: member.name, tags: member.tags) ?? .notQueried
        }
        guard let response = peer.response else { return promotionObstacleFromMemberState(of: member) ?? .unreachable }
        let tags = cluster?.member(member.name)?.tags ?? response.tags
        if !response.isInRecovery, response.position != nil {
            return tags.isEligibleForPromotion ? .primaryWithoutLock : .taggedNoFailover
        }
        if let obstacle = promotionObstacleKnownWithoutQuery(for: member.name, tags: tags)
            ?? promotionEligibility.electionObstacle(for: peer)
        {
            return obstacle
        }
        return obstacleFromBetterCandidate(for: peer, among: responses ?? [])
    }

    /// Returns why the member cannot be promoted according to the PostgreSQL state in its member key, such as starting
    /// or stopped. That state can explain why the member did not respond.
    private func promotionObstacleFromMemberState(of member: Member) -> PromotionObstacle? {
        switch cluster?.member(member.name)?.state {
        case .starting, .restarting, .startingAfterCustomBootstrap: .starting
        case .initializing, .creatingReplica, .runningCustomBootstrap: .withoutData
        case .stopped, .crashed, .startFailed, .restartFailed, .stopFailed, .stopping: .notRunning
        case .running, .initdbFailed, .customBootstrapFailed, nil: nil
        }
    }

    /// Returns an obstacle that can be determined without querying the member.
    private func promotionObstacleKnownWithoutQuery(for name: MemberName, tags: Tags) -> PromotionObstacle? {
        if tags.isEligibleForPromotion, isPaused { return failoverRequest?.candidate == name ? nil : .maintenanceMode }
        return promotionEligibility.promotionObstacle(
            for: name, tags: tags,
            requestedCandidate: RequestedFailoverRace.isRequestDue(self) ? failoverRequest?.candidate : nil)
    }

    /// Returns an obstacle if another reachable member has a higher LSN, or the same LSN and a better site or
    /// priority.
    private func obstacleFromBetterCandidate(for peer: PeerStatus, among responses: [PeerStatus]) -> PromotionObstacle?
    {
        guard let position = peer.response?.position else { return .notRunning }
        var rivals = responses.compactMap { other in
            other.name == peer.name
                ? nil : other.response.flatMap { response in competingCandidate(named: other.name, response: response) }
        }
        if isEligibleForPromotion, !promotionEligibility.isOutdated(timeline), let runningServer {
            rivals.append((me, runningServer.position, observation.tags.failoverPriority, observation.site))
        }
        if let ahead = rivals.filter({ $0.position > position }).max(by: { $0.position < $1.position }) {
            return .behindOtherMember(ahead.name, position.lag(behind: ahead.position))
        }
        let rank = sitePreference.rank(of: peer.response?.site)
        rivals.removeAll { $0.position != position || sitePreference.rank(of: $0.site) < rank }
        if let site = rivals.first(where: { sitePreference.rank(of: $0.site) > rank })?.site {
            return .outsidePreferredSite(site)
        }
        let ours = (cluster?.member(peer.name)?.tags ?? peer.response?.tags ?? Tags()).failoverPriority
        if let better = rivals.first(where: { $0.priority > ours }) {
            return .lowerPriority(than: better.name, theirs: better.priority, ours: ours)
        }
        return nil
    }

    private typealias CompetingCandidate = (name: MemberName, position: LSN, priority: Int, site: Site?)

    private func competingCandidate(named name: MemberName, response: PeerResponse) -> CompetingCandidate? {
        let tags = cluster?.member(name)?.tags ?? response.tags
        guard tags.isEligibleForPromotion, !response.hasWatchdogFailed, let position = response.position,
            !promotionEligibility.isOutdated(response.timeline)
        else { return nil }
        return (name, position, tags.failoverPriority, response.site)
    }
}
