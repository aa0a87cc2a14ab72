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
        var election = situation.election(among: responses ?? [])
        // The other members have their own deadlines, and only a running primary is known to apply to all of them.
        election.writeDeadline = WriteDeadline(primaryAmong: responses ?? [])
        let others = situation.allOtherMembers.map { Candidate($0.name, situation.obstacle(of: $0, in: election)) }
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

    /// Returns why another member is not promoted, according to this member's facts.
    fileprivate func obstacle(of member: Member, in election: Election) -> PromotionObstacle? {
        let isAwaitingOperator = isPaused && member.isEligibleForPromotion && failoverRequest?.candidate != member.name
        if let candidate = election[member.name] {
            if isAwaitingOperator, candidate.isReplica { return .maintenanceMode }
            return election.reason(against: candidate)?.promotionObstacle(of: member.name, in: election)
        }
        let published = PromotionObstacle(server: .unreachable, state: cluster?.member(member.name)?.state)
        if published != .unreachable { return published }
        if isAwaitingOperator { return .maintenanceMode }
        return promotionEligibility.promotionObstacle(
            for: member.name, tags: member.tags, requestedCandidate: dueFailoverRequest?.candidate) ?? .notQueried
    }
}
