// Rules for a leader that can reach the DCS but that no replica can reach.

import PatroniClusterModel

enum UnheardLeader {
    static let table = RuleTable(
        "unheard-leader", "We hold the key and have renewed it, and standbys may take over before it ends.",
        when: { $0.holdsLeaderKey && $0.facts.renewal == .held && $0.job == nil && !$0.isPaused },
        [
            Rule(
                "replaced",
                "Another member has taken over in the list, which counts; the leader key follows where a store can't change both at once."
            ) { now in
                successor(now).map { .act(.begin(.demote(.immediate)), because: .replaced(by: $0)) }
            },
            Rule(
                "give-way",
                "No standby answers, and so many live that they can lead without this primary: no commit gets through, so they shall."
            ) { now in
                guard now.settings.isSynchronous, isUnheard(now), let cluster = now.cluster,
                    cluster.sealingObstacle(now.settings) == nil
                else { return nil }
                let missing = cluster.members.filter { member in
                    member.sealing?.missed == now.me && cluster.sync.hasStandby(member.name)
                }
                guard missing.count > cluster.sync.quorum else { return nil }
                return .act(.begin(.demote(.immediate)), because: .unheard(by: missing.map(\.name)))
            },
            Rule(
                "give-way-without-sync",
                "No member reaches this primary, so clients hardly do; and one may lead that lacks no more than maximum_lag_on_failover."
            ) { now in
                guard now.settings.takeoverKey == .successors, now.isPrimary, isUnheard(now), let cluster = now.cluster
                else { return nil }
                let others = cluster.members.filter { $0.name != now.me }
                guard others.allSatisfy({ $0.sealing?.missed == now.me }),
                    others.contains(where: { mayFollow($0, now) })
                else { return nil }
                return .act(.begin(.demote(.immediate)), because: .unheard(by: others.map(\.name)))
            },
        ])

    private static func isUnheard(_ now: Situation) -> Bool { now.mayBeWritable && !now.observation.sealing.isHeard }

    /// Returns the member that has replaced this leader. With asynchronous replication the fencer might already have
    /// terminated PostgreSQL, but the leader lock must still be released.
    private static func successor(_ now: Situation) -> MemberName? {
        guard let cluster = now.cluster else { return nil }
        if now.memory.role == .primary,
            let name = now.observation.sealing.successor ?? cluster.successor(of: now.me, in: cluster.successors)
        {
            return name
        }
        guard now.mayBeWritable else { return nil }
        // A primary stays suspended while `/sync` names its successor, regardless of the current `synchronous_mode`. It
        // cannot rewrite the key in that state, so it would stay suspended forever.
        if now.observation.sealing.isReplaced, !now.settings.isSynchronous || now.running == nil,
            let name = cluster.sync.leader, !name.matches(now.me)
        {
            return name
        }
        return now.settings.isSynchronous ? cluster.successor(of: now.me, in: TakeoverList(cluster.sync)) : nil
    }

    private static func mayFollow(_ member: Member, _ now: Situation) -> Bool {
        guard member.mayLead, member.timeline == now.timeline, let position = member.position else { return false }
        return position.lag(behind: now.position) <= now.settings.maximumLagOnFailover
    }
}
