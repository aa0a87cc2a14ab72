// The leader lock has this member's name, but this agent had no valid lease when it found the lock.

import PatroniClusterModel

/// The lock can come from a restored DCS, from a previous agent, or from a request whose response was lost. It does not
/// prove that this member won an election, so the member is compared with the others before it becomes a primary.
enum UnverifiedLock {
    static let table = RuleTable(
        "unverified-lock", "This agent found the leader lock in its name, and PostgreSQL is not a primary.",
        when: { now in
            now.memory.isLockUnverified == true && now.facts.renewal == .held && now.job == nil && !now.isPaused
                && !LeaderRace.isManualFailoverToUs(now) && (now.server == .stopped || now.running?.standby != nil)
        },
        [
            Rule("restored", "The lock is from a backup of the DCS, so an election must decide.") { now in
                now.observation.rollback == nil ? nil : release(now, because: .releasedRestoredLock)
            },
            Rule("ask", "Only the other members can show that one of them has been the leader since.") { now in
                now.facts.peers == nil && !now.others.isEmpty ? .ask(.statusOfPeers) : nil
            },
            Rule("not-eligible", "This member would lose an election, so it must not become the primary.") { now in
                obstacle(now).map { release(now, because: .releasedUnverifiedLock($0)) }
            },
        ])

    /// A higher failover priority of another member is no reason to change the leader.
    private static func obstacle(_ now: Situation) -> Obstacle? {
        guard now.running != nil else { return successorOfStoppedServer(now) }
        if now.isOutsideSync, now.settings.synchronousMode == .on { return .notSynchronous }
        let decisions =
            ([UnrecordedTimeline.rule] + RaceComparison.withPeers).map { $0.decide(now) }
            + [RaceComparison.tooFewVotes(now)]
        for case .settled(let reason, _)? in decisions {
            if case .peerHasPriority = reason { continue }
            return reason.obstacle(now)
        }
        return nil
    }

    /// A stopped server has no LSN to compare, but a newer timeline shows that another member has replaced it.
    private static func successorOfStoppedServer(_ now: Situation) -> Obstacle? {
        guard let own = now.control?.newestTimeline, let cluster = now.cluster else { return nil }
        let newest = max(own, cluster.newestTimeline)
        let hasSuccessor = now.facts.peers?.contains { $0.answer?.timeline.map { $0 > newest } == true } ?? false
        return hasSuccessor ? .olderTimeline(own) : nil
    }

    private static func release(_ now: Situation, because reason: Reason) -> Decision {
        now.did(.releaseLeaderKey)
            ? .settled(reason, again: .milliseconds(100)) : .act(.releaseLeaderKey, because: reason)
    }
}

/// Protects an agent that was started after a restore of the DCS, and so cannot compare the DCS with an earlier view.
enum UnrecordedTimeline {
    static let rule = Rule(
        "unrecorded-timeline",
        "A member on a timeline that the DCS never recorded shows that /sync is out of date, so it counts if it is ahead."
    ) { now in
        guard now.settings.isSynchronous, !now.isStandbyCluster, let cluster = now.cluster, !cluster.sync.isEmpty,
            let peers = now.facts.peers
        else { return nil }
        let better = peers.first { peer in
            guard let answer = peer.answer, answer.systemIdentifier == now.systemIdentifier,
                let timeline = answer.timeline, timeline > cluster.newestTimeline
            else { return false }
            return !answer.isInRecovery || answer.position ?? .zero > now.position
        }
        return better.map { .settled($0.reasonToDefer, again: .seconds(1)) }
    }
}
