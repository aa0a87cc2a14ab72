// Compares timelines before a replica changes its upstream, because two different timelines can have the same ID.

import PatroniClusterModel

/// Streaming replication requests a timeline by ID and overwrites local WAL. PostgreSQL cannot distinguish two
/// promotions with the same ID, and members that run Patroni do not reserve IDs (``TimelineClaim``). Before a replica
/// connects to a new upstream, its timeline must therefore be verified: either it was streamed from the member that
/// created it, or it is compared with the leader's.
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

    /// Whether the upstream must stay unchanged until the data is rewound or reinitialized, so that diverged WAL is not
    /// overwritten.
    static func holdsBack(_ now: Situation) -> Bool {
        guard isNeeded(now) else { return false }
        return switch now.memory.divergence {
        case .diverged, .rewindFailed, .needsCopy: true
        case .unchecked, .none, .unknown: false
        }
    }

    /// Whether the timelines must be compared. Timeline 1 never needs it, because no promotion created it.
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

    /// Returns the upstream for a server that is about to start. A former primary has all the WAL that it needs to
    /// accept read-only connections, but a replica or a new clone might not.
    static func firstTarget(_ target: FollowTarget, _ now: Situation) -> FollowTarget {
        now.memory.ownTimeline != nil && now.memory.divergence != .none && !now.isStandbyCluster ? .nobody : target
    }
}
