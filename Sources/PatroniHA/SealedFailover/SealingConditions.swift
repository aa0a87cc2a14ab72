// The preconditions for sealed failover.

import PatroniClusterModel
import PatroniSupport

/// A reason why sealed failover is not possible, as returned by ``Cluster/sealedFailoverObstacle(_:)``.
package enum SealedFailoverObstacle: Sendable, Hashable, CustomStringConvertible {
    case disabled
    case maintenanceMode
    case asynchronousReplication
    case standbyCluster
    /// `/sync` lists no standby that could take over.
    case noSynchronousStandby
    /// In strict mode, no standby in `/sync` has another replica that could confirm its commits.
    case successorCannotCommit
    /// No replica would win the election.
    case noQualifiedSuccessor
    /// `successors` lists no standby that could take over.
    case noStandbyInSuccessorsKey
    /// The leader has no fencer. With asynchronous replication, only the fencer prevents split-brain if the primary's
    /// agent dies.
    case leaderWithoutFencer
    /// These members run Patroni, an older version of patroni-swift, or PostgreSQL before 13.
    case unsupportedMembers([MemberName])
    /// These synchronous standbys do not accept the leader's heartbeats, and the remaining standbys are too few for a
    /// sealed failover.
    case heartbeatsFailing([MemberName])

    /// Whether the only obstacle is that no standby is listed as able to take over. The leader still sends heartbeats
    /// in that case, because a standby must respond to heartbeats before it is listed.
    package var isEmptyTakeoverList: Bool {
        [.noSynchronousStandby, .noStandbyInSuccessorsKey, .leaderWithoutFencer].contains(self)
    }

    package var description: String {
        switch self {
        case .disabled: "sealed_failover is off"
        case .maintenanceMode: "the cluster is in maintenance mode"
        case .asynchronousReplication: "synchronous_mode is off"
        case .standbyCluster: "this is a standby cluster"
        case .noSynchronousStandby: "there is currently no synchronous standby"
        case .successorCannotCommit:
            "synchronous_mode_strict is on, and no other replica could confirm the commits of a promoted standby"
        case .noQualifiedSuccessor: "no replica would win the election"
        case .noStandbyInSuccessorsKey:
            "no replica that is eligible for promotion is responding to the leader's heartbeats"
        case .leaderWithoutFencer:
            "the fencer (the process that kills the primary if its agent fails) is not running on the leader"
        case .heartbeatsFailing(let names):
            """
            the leader could not deliver heartbeats to \(names.map(\.text).joined(separator: ", ")) (see the \
            leader's log)
            """
        case .unsupportedMembers(let names):
            """
            \(names.map(\.text).joined(separator: ", ")) \(names.count == 1 ? "does" : "do") not support sealed \
            failover (Patroni, an older patroni-swift release, or PostgreSQL before version 13)
            """
        }
    }
}

extension ClusterSettings {
    /// How long one call of `restore_command` can take if a failover is to complete well before the leader lock expires.
    /// PostgreSQL calls it about six times in a promotion, and as often again before a replica confirms the first commit.
    package var archiveProbeTimeout: Duration { ttl / 30 }
}

extension Cluster {
    /// Returns the member that has replaced `name` as the leader in the takeover list, or nil. The replacement counts
    /// only if the new leader reports `name` as unreachable. `name` might still hold the leader lock, because a DCS
    /// without transactions updates the lock after the list.
    package func memberThatReplaced(leader name: MemberName, in list: TakeoverList) -> MemberName? {
        guard let leader = list.leader, !leader.matches(name) else { return nil }
        return members.contains { $0.name.matches(leader) && $0.sealedFailoverStatus?.unreachableLeader == name }
            ? leader : nil
    }

    /// Returns why sealed failover is not possible, for use in reports and forecasts only. Failing heartbeats count as
    /// an obstacle here. The rules use ``sealedFailoverObstacle(_:)``.
    package func sealedFailoverObstacleForReports(_ settings: ClusterSettings) -> SealedFailoverObstacle? {
        if let obstacle = sealedFailoverObstacle(settings) { return obstacle }
        let unanswered = settings.isSynchronous ? leaderMember?.sealedFailoverStatus?.unresponsiveMembers ?? [] : []
        let failing = sync.standbys.filter { name in unanswered.contains { $0.matches(name) } }
        // Compute how many standbys must respond. A takeover needs `quorum + 1` sealed standbys, and the leader allows
        // sealed failover only while all but `quorum` standbys respond.
        let needed = max(sync.quorum + 1, sync.standbys.count - sync.quorum)
        return failing.isEmpty || sync.standbys.count - failing.count >= needed
            ? successorObstacle(settings) : .heartbeatsFailing(failing)
    }

    /// Returns whether the member could commit as the primary without the current leader. In strict mode, that needs
    /// another replica for which `isAvailable` is true.
    func canCommit(
        afterPromoting name: MemberName, _ settings: ClusterSettings, isAvailable: (Member) -> Bool = { _ in true }
    ) -> Bool {
        guard settings.isSynchronous, settings.isSynchronousModeStrict else { return true }
        let policy = CrossSitePolicy(settings.crossSiteMode, primarySite: members.first { $0.name.matches(name) }?.site)
        return members.contains {
            !$0.name.matches(name) && $0.name != leaderName && $0.isRunning && $0.tags.canBeSynchronous
                && !$0.tags.isArchiveOnly
                && policy.allows($0.site) && isAvailable($0)
        }
    }

    package func sealedFailoverObstacle(_ settings: ClusterSettings) -> SealedFailoverObstacle? {
        if settings.isStandbyCluster { return .standbyCluster }
        if settings.synchronousMode == .off, !settings.allowsAsyncSealedFailover { return .asynchronousReplication }
        if !settings.allowsSealedFailover { return .disabled }
        if settings.isPaused { return .maintenanceMode }
        let others = members.filter { $0.sealedFailoverStatus == nil }.map(\.name)
        if !others.isEmpty { return .unsupportedMembers(others) }
        if settings.isSynchronous {
            if sync.standbys.isEmpty { return .noSynchronousStandby }
            return sync.standbys.contains { canCommit(afterPromoting: $0, settings) } ? nil : .successorCannotCommit
        }
        if !successors.standbys.isEmpty { return nil }
        return leaderMember?.fencingMechanisms?.hasPrefix("fencer") == false
            ? .leaderWithoutFencer : .noStandbyInSuccessorsKey
    }
}
