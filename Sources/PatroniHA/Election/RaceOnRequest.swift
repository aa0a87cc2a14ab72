// Rules for the leader race after a switchover or manual failover request, once the old leader has released the leader
// lock.

import PatroniClusterModel
import PatroniSupport

enum RaceOnRequest {
    static let rules: [Rule] = [
        Rule(
            "candidate-needs-votes",
            "With quorum commit a switchover may not lose anything, even if the old leader died on the way (HA-102); a manual failover may (HA-196)."
        ) { now in
            guard isDue(now), now.request?.candidate == now.me, now.request?.isSwitchover == true,
                RaceComparison.countsVotes(now)
            else { return nil }
            if now.facts.peers == nil, !now.others.isEmpty { return .ask(.statusOfPeers) }
            return RaceComparison.tooFewVotes(now)
        },
        Rule(
            "candidate-is-behind",
            "The leader died before it looked at its candidate: a switchover may not fork history, a manual failover may (HA-097)."
        ) { now in
            guard isDue(now), now.request?.candidate == now.me, now.request?.isSwitchover == true,
                let (own, recorded) = LeaderRace.older(now), own != nil
            else { return nil }
            return .settled(.olderTimeline(own: own, recorded: recorded), again: .seconds(1))
        },
        Rule(
            "we-are-the-candidate",
            "The operator chose this member; lag and timelines were looked at when the old leader let go (HA-115)."
        ) { now in
            guard isDue(now), now.request?.candidate == now.me else { return nil }
            return .act(.acquireLeaderKey, because: .healthiest)
        },
        Rule(
            "yield-to-the-candidate",
            "The operator chose another member, and it is able (HA-116); if not, all others race (HA-117)."
        ) { now in
            guard isDue(now), let candidate = now.request?.candidate, isPatient(now),
                let peer = now.facts.peers?.first(where: { $0.name == candidate }), isAble(peer, now)
            else { return nil }
            return .settled(.yieldingTo(candidate), again: .milliseconds(500))
        },
        Rule(
            "former-leader-waits",
            "A leader that was told to let go takes the key back only if no other member can (HA-118)."
        ) {
            now in
            guard isDue(now), now.request?.leader == now.me, isPatient(now) else { return nil }
            guard let peers = now.facts.peers else { return now.others.isEmpty ? nil : .ask(.statusOfPeers) }
            let able = peers.first { peer in
                peer.name != now.request?.candidate && now.cluster?.member(peer.name) != nil
                    && now.obstacle(for: peer) == nil
            }
            return able.map { .settled(.yieldingTo($0.name), again: .milliseconds(500)) }
        },
    ]

    /// Whether the request is due. A scheduled switchover is ignored if the leader fails before the scheduled time.
    static func isDue(_ now: Situation) -> Bool {
        guard let request = now.request else { return false }
        return request.scheduledAt.map { $0.time <= now.observation.wallTime } ?? true
    }

    /// Whether to keep waiting for the candidate. If it responds but does not acquire the lock within `ttl`, it cannot
    /// reach the DCS.
    static func isPatient(_ now: Situation) -> Bool {
        now.isUnlocked(forLessThan: now.settings.ttl)
    }

    private static func isAble(_ peer: PeerStatus, _ now: Situation) -> Bool {
        now.candidacy.lastingObstacle(for: peer) == nil && peer.answer?.position != nil
    }
}
