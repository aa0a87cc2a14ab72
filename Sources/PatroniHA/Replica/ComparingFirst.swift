// A standby changes its upstream: first compare timelines, as two may have the same number.

import PatroniClusterModel

/// Streaming asks for a timeline by its number and overwrites the WAL that is here. PostgreSQL can't tell two promotions of
/// the same number apart, and members that run Patroni claim none (``TimelineClaim``). So before the standby connects to a new
/// upstream, its timeline must be the cluster's: streamed from the member that began it, or compared with the leader's.
enum ComparingFirst {
    static let rules: [Rule] = [
        Rule(
            "not-ready-yet",
            "Our timeline is not older than the leader's: what this one is shows when it is a primary."
        ) { now in
            guard isNeeded(now), Rejoining.needsComparison(now), !Rejoining.isReady(now), let leader = now.leader else {
                return nil
            }
            return .settled(.waitingForLeaderToPromote(leader), again: .seconds(1))
        },
        Rule(
            "compare-first",
            "A timeline of the leader's number may be another one, which streaming would write over ours: ask before."
        ) { now in
            guard isNeeded(now), let leader = now.leader, Rejoining.isReady(now), Rejoining.needsComparison(now) else {
                return nil
            }
            return .act(.begin(.checkDivergence(from: .member(leader))), because: .comparing(with: .member(leader)))
        },
        Rule("not-compared", "The leader did not answer: it has nothing to stream for us either.") { now in
            guard isNeeded(now), case .unknown(let why) = now.memory.divergence,
                Following.target(now) == now.leader.map(FollowTarget.member)
            else { return nil }
            return .settled(.divergenceUnknown(why))
        },
    ]

    /// WAL that has diverged must not be overwritten: the upstream stays until the data are rewound or copied.
    static func holdsBack(_ now: Situation) -> Bool {
        guard isNeeded(now) else { return false }
        return switch now.memory.divergence {
        case .diverged, .rewindFailed, .needsCopy: true
        case .unchecked, .none, .unknown: false
        }
    }

    /// Timeline 1 needs no comparison: no promotion began it.
    private static func isNeeded(_ now: Situation) -> Bool {
        guard !now.isStandbyCluster, let state = now.facts.upstream, state != .asWanted,
            let own = now.running?.timeline, own > Timeline(1), Following.target(now) != .nobody,
            let leader = now.cluster?.leaderMember
        else { return false }
        guard let theirs = leader.timeline, !now.hasTwinTimeline else { return true }
        return own > theirs || own == theirs && leader.role == .primary || !isShared(own, now)
    }

    private static func isShared(_ own: Timeline, _ now: Situation) -> Bool {
        guard let streamed = now.memory.streamed, streamed.timeline == own else { return false }
        let maker = now.cluster?.history?.rows.first { $0.timeline.next == own }?.newLeader
        return maker == nil || maker == streamed.leader
    }

    /// The upstream of a server that is about to start. A former primary has all WAL that it needs to be readable; a standby
    /// or a copy may not.
    static func firstTarget(_ target: FollowTarget, _ now: Situation) -> FollowTarget {
        now.memory.ownTimeline != nil && now.memory.divergence != .none && !now.isStandbyCluster ? .nobody : target
    }
}
