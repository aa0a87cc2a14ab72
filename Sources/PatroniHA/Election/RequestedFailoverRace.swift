// Rules for the leader race after a switchover or manual failover request, once the old leader has released the leader
// lock.

import PatroniClusterModel
import PatroniSupport

enum RequestedFailoverRace {
    static let rules: [Rule] = [
        Rule(
            "lacks-final-wal",
            """
            During a switchover, a member that is behind the former leader's last LSN waits up to ttl for a member \
            with all WAL to take over. After that, it takes part in a normal election, even if it is the candidate.
            """
        ) { situation in
            guard lacksFinalWAL(at: situation.ownLSN, situation), isStillWaitingForCandidate(situation),
                let end = situation.cluster?.status.leaderLSN
            else { return nil }
            return .endCycle(.lacksWALInSwitchover(situation.ownLSN.lag(behind: end)), again: .milliseconds(200))
        },
        Rule(
            "candidate-needs-votes",
            """
            With quorum commit, the candidate of a switchover waits until enough quorum standbys are confirmed to be \
            at or behind its LSN. This ensures that the candidate has every acknowledged commit. A manual failover \
            skips this check (HA-102, HA-196).
            """
        ) { situation in
            guard isRequestDue(situation), situation.failoverRequest?.candidate == situation.me,
                situation.failoverRequest?.isSwitchover == true,
                RaceComparison.usesQuorum(situation)
            else { return nil }
            return situation.pendingPeerQuery ?? RaceComparison.waitDecisionIfTooFewVotes(situation)
        },
        Rule(
            "candidate-is-behind",
            """
            If the candidate of a switchover is on an outdated timeline, it is not promoted. This can happen if the \
            leader failed before it checked the candidate. A manual failover skips this check (HA-097).
            """
        ) { situation in
            guard isRequestDue(situation), situation.failoverRequest?.candidate == situation.me,
                situation.failoverRequest?.isSwitchover == true
            else { return nil }
            return situation.outdatedTimelineReason.map { .endCycle($0, again: .seconds(1)) }
        },
        Rule(
            "we-are-the-candidate",
            """
            If this member is the candidate of a switchover or manual failover, it tries to acquire the leader lock \
            without comparing its LSN with the other members (HA-115).
            """
        ) { situation in
            guard isRequestDue(situation), situation.failoverRequest?.candidate == situation.me,
                !lacksFinalWAL(at: situation.ownLSN, situation)
            else { return nil }
            return .act(.acquireLeaderLock, because: .healthiestInLeaderRace)
        },
        Rule(
            "yield-to-the-candidate",
            """
            If another member is the requested candidate, this member waits up to ttl for the candidate to acquire the \
            leader lock. If the candidate cannot be promoted or the wait times out, a normal election takes place \
            (HA-116, HA-117).
            """
        ) { situation in
            guard isRequestDue(situation), let candidate = situation.failoverRequest?.candidate,
                isStillWaitingForCandidate(situation),
                let peer = situation.facts.peers?.first(where: { $0.name == candidate }), canBePromoted(peer, situation)
            else { return nil }
            return .endCycle(.yieldingToCandidate(candidate), again: .milliseconds(500))
        },
        Rule(
            "former-leader-waits",
            """
            If this member has stepped down for a switchover and another member can be promoted, the agent waits up \
            to ttl before it tries to reacquire the leader lock (HA-118).
            """
        ) {
            situation in
            guard isRequestDue(situation), situation.failoverRequest?.leader == situation.me,
                isStillWaitingForCandidate(situation)
            else { return nil }
            guard let peers = situation.facts.peers else { return situation.pendingPeerQuery }
            let able = peers.first { peer in
                peer.name != situation.failoverRequest?.candidate && situation.cluster?.member(peer.name) != nil
                    && situation.promotionObstacle(for: peer) == nil && canGetFinalWAL(peer, situation)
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

    /// Whether a switchover is due and a member at `position` lacks WAL that the former leader has reported. The members
    /// of a standby cluster can still get that WAL from the remote primary.
    static func lacksFinalWAL(at position: LSN, _ situation: Situation) -> Bool {
        isRequestDue(situation) && situation.failoverRequest?.isSwitchover == true && !situation.isStandbyCluster
            && position < situation.cluster?.status.leaderLSN ?? .zero
    }

    private static func canGetFinalWAL(_ peer: PeerStatus, _ situation: Situation) -> Bool {
        guard let response = peer.response, let position = response.position else { return false }
        return response.isReceivingWAL || !lacksFinalWAL(at: position, situation)
    }

    private static func canBePromoted(_ peer: PeerStatus, _ situation: Situation) -> Bool {
        situation.promotionEligibility.permanentPromotionObstacle(for: peer) == nil && canGetFinalWAL(peer, situation)
    }
}
