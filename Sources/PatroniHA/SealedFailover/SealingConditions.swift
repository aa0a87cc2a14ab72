// Where sealed failover is possible, and what prevents it elsewhere.

import PatroniClusterModel

/// ``Cluster/sealingObstacle(_:)`` returns nil where sealed failover is possible.
package enum SealingObstacle: Sendable, Hashable, CustomStringConvertible {
    case switchedOff
    case paused
    case asynchronous
    case standbyCluster
    /// `/sync` names no standby that could take over.
    case nobodySynchronous
    /// `successors` names no standby that could take over.
    case noSuccessor
    /// Where commits don't wait, only the fencer keeps a primary whose agent has died from writing beside the next one.
    case leaderWithoutFencer
    /// These members run another program, an older version, or a PostgreSQL before 13.
    case members([MemberName])
    /// These synchronous standbys do not accept the leader's heartbeats, and the others are too few.
    case heartbeatsFail([MemberName])

    /// The leader sends heartbeats all the same: a standby has to answer them before it gets into the list.
    package var isEmptyList: Bool { [.nobodySynchronous, .noSuccessor, .leaderWithoutFencer].contains(self) }

    package var description: String {
        switch self {
        case .switchedOff: "sealed_failover is off"
        case .paused: "maintenance mode is on"
        case .asynchronous: "synchronous_mode is off"
        case .standbyCluster: "this is a standby cluster"
        case .nobodySynchronous: "no standby is synchronous at the moment"
        case .noSuccessor: "no standby that may lead answers the leader's heartbeats at the moment"
        case .leaderWithoutFencer: "the leader has no fencer"
        case .heartbeatsFail(let names):
            "the leader's heartbeats are refused by, or do not reach, \(names.map(\.text).joined(separator: ", ")) (see the leader's log)"
        case .members(let names):
            "\(names.map(\.text).joined(separator: ", ")) can't take part (another program, an older version, or PostgreSQL before 13)"
        }
    }
}

extension Cluster {
    /// The member that has taken over from `name` in the list. `name` may not know it yet: where a store can't change two keys at
    /// once, the leader key follows. Only a dead leader's successor reports that it misses the leader before it.
    package func successor(of name: MemberName, in list: TakeoverList) -> MemberName? {
        guard let leader = list.leader, !leader.matches(name) else { return nil }
        return members.contains { $0.name.matches(leader) && $0.sealing?.missed == name } ? leader : nil
    }

    /// The obstacle for reports and forecasts. The rules must not use it: failing heartbeats are the very situation in which an
    /// unreachable leader steps down.
    package func reportedSealingObstacle(_ settings: ClusterSettings) -> SealingObstacle? {
        if let obstacle = sealingObstacle(settings) { return obstacle }
        guard settings.isSynchronous, let unanswered = leaderMember?.sealing?.unanswered else { return nil }
        let failing = sync.standbys.filter { name in unanswered.contains { $0.matches(name) } }
        // A takeover needs quorum + 1 seals, and the leader allows sealing only while all but `quorum` standbys respond.
        let needed = max(sync.quorum + 1, sync.standbys.count - sync.quorum)
        return failing.isEmpty || sync.standbys.count - failing.count >= needed ? nil : .heartbeatsFail(failing)
    }

    package func sealingObstacle(_ settings: ClusterSettings) -> SealingObstacle? {
        if settings.isStandbyCluster { return .standbyCluster }
        if settings.synchronousMode == .off, !settings.sealsAlways { return .asynchronous }
        if !settings.allowsSealedFailover { return .switchedOff }
        if settings.isPaused { return .paused }
        let others = members.filter { $0.sealing == nil }.map(\.name)
        if !others.isEmpty { return .members(others) }
        if settings.isSynchronous { return sync.standbys.isEmpty ? .nobodySynchronous : nil }
        if !successors.standbys.isEmpty { return nil }
        return leaderMember?.guards?.hasPrefix("fencer") == false ? .leaderWithoutFencer : .noSuccessor
    }
}
