// Rules for the leader race after a switchover or manual failover request, once the old leader has released the leader
// lock.

import PatroniClusterModel
import PatroniSupport

enum RequestedFailoverRace {
    static let rules: [Rule] = [
        Rule(
            "candidate-needs-votes",
            "With quorum commit a switchover may not lose anything, even if the old leader died on the way (HA-102); a manual failover may (HA-196)."
        ) { situation in
            guard isRequestDue(situation), situation.failoverRequest?.candidate == situation.me,
                situation.failoverRequest?.isSwitchover == true,
                RaceComparison.usesQuorum(situation)
            else { return nil }
            if situation.facts.peers == nil, !situation.otherMembers.isEmpty { return .fetch(.statusOfPeers) }
            return RaceComparison.waitDecisionIfTooFewVotes(situation)
        },
        Rule(
            "candidate-is-behind",
            "The leader died before it looked at its candidate: a switchover may not fork history, a manual failover may (HA-097)."
        ) { situation in
            guard isRequestDue(situation), situation.failoverRequest?.candidate == situation.me,
                situation.failoverRequest?.isSwitchover == true,
                let (own, recorded) = LeaderRace.timelineMismatch(situation), own != nil
            else { return nil }
            return .endCycle(.olderTimeline(own: own, recorded: recorded), again: .seconds(1))
        },
        Rule(
            "we-are-the-candidate",
            "The operator chose this member; lag and timelines were looked at when the old leader let go (HA-115)."
        ) { situation in
            guard isRequestDue(situation), situation.failoverRequest?.candidate == situation.me else { return nil }
            return .act(.acquireLeaderLock, because: .healthiestInLeaderRace)
        },
        Rule(
            "yield-to-the-candidate",
            "The operator chose another member, and it is able (HA-116); if not, all others race (HA-117)."
        ) { situation in
            guard isRequestDue(situation), let candidate = situation.failoverRequest?.candidate,
                isStillWaitingForCandidate(situation),
                let peer = situation.facts.peers?.first(where: { $0.name == candidate }), canBePromoted(peer, situation)
            else { return nil }
            return .endCycle(.yieldingToCandidate(candidate), again: .milliseconds(500))
        },
        Rule(
            "former-leader-waits",
            "A leader that was told to let go takes the key back only if no other member can (HA-118)."
        ) {
            situation in
            guard isRequestDue(situation), situation.failoverRequest?.leader == situation.me,
                isStillWaitingForCandidate(situation)
            else { return nil }
            guard let peers = situation.facts.peers else {
                return situation.otherMembers.isEmpty ? nil : .fetch(.statusOfPeers)
            }
            let able = peers.first { peer in
                peer.name != situation.failoverRequest?.candidate && situation.cluster?.member(peer.name) != nil
                    && situation.promotionObstacle(for: peer) == nil
            }
            return able.map { .endCycle(.yieldingToCandidate($0.name), again: .milliseconds(500)) }
        },
    ]

    /// Whether there is a switchover or failover request that applies now. A scheduled switchover is ignored if the
    /// leader fails before the scheduled time.
    static func isRequestDue(_ situation: Situation) -> Bool {
        guard let request = situation.failoverRequest else { return false }
        return request.scheduledAt.map { $0.time <= situation.observation.wallTime } ?? true
    }

    /// Whether to keep waiting for the requested candidate to acquire the leader lock. The wait ends after `ttl`. A
    /// responsive candidate that has not acquired the lock by then is assumed to be unable to reach the DCS.
    static func isStillWaitingForCandidate(_ situation: Situation) -> Bool {
        situation.hasLeaderLockBeenFree(forLessThan: situation.settings.ttl)
    }

    private static func canBePromoted(_ peer: PeerStatus, _ situation: Situation) -> Bool {
        situation.promotionEligibility.permanentPromotionObstacle(for: peer) == nil && peer.response?.position != nil
    }
}
