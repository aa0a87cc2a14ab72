// Determines with the rules of the leader race which replicas could be promoted if the leader failed now.

import PatroniClusterModel
import PatroniSupport

package struct ElectionPreview: Sendable {
    /// The rules that only choose among eligible members, or only delay their election.
    private static let ignoredRules: Set<String> = ["leader-race/peer-has-priority", "leader-race/log-still-grows"]
    private static let tables = [UnreadablePlanRules.table, LeaderRace.table.removingRules(named: ignoredRules)]
    /// The election is evaluated when all of its bounded waits have ended.
    private static let electionTime = Moment(nanoseconds: 0) + .seconds(365 * 86400)

    private var cluster: Cluster
    private var settings: ClusterSettings
    private let replicas: [PeerStatus]
    private let wallTime: WallTime

    /// `replicas` are all members except the leader. Maintenance mode and a requested switchover are ignored.
    package init(_ cluster: Cluster, _ settings: ClusterSettings, replicas: [PeerStatus], at wallTime: WallTime) {
        (self.cluster, self.settings, self.wallTime) = (cluster, settings, wallTime)
        (self.cluster.leader, self.cluster.failover, self.settings.isPaused) = (nil, nil, false)
        self.replicas = replicas.map { peer in
            PeerStatus(name: peer.name, response: peer.response?.position == nil ? nil : peer.response)
        }
    }

    /// Returns why the replica would not be promoted, or nil if it could be.
    package func obstacle(for name: MemberName) -> PromotionObstacle? {
        guard let member = cluster.member(name), let status = replicas.first(where: { $0.name == name })?.response,
            let position = status.position
        else { return .notRunning }
        guard status.isInRecovery else { return .primaryWithoutLock }
        var (state, facts) = (RuleState(), CycleFacts())
        (state.role, state.leaderLockFreeSince) = (.replica, Moment(nanoseconds: 0))
        facts.peers = replicas.filter { $0.name != name }.map { $0.afterLeaderFailure(comparedWith: status) }
        let situation = Situation(observation(of: member, status, at: position), state, facts)
        switch Rules.firstMatchingVerdict(for: situation, in: Self.tables)?.decision {
        case .act(.acquireLeaderLock, _)?: return nil
        case .endCycle(let reason, _)?: return reason.promotionObstacle(in: situation) ?? .notQueried
        default: return .notQueried
        }
    }

    private func observation(of member: Member, _ status: PeerResponse, at position: LSN) -> Observation {
        let progress = StandbyProgress(received: position, replayed: status.replayedPosition ?? position)
        let server = RunningServer(recovery: .standby(progress), timeline: status.timeline, version: 130_000)
        let control = status.systemIdentifier.map {
            ControlData(systemIdentifier: $0, state: .inArchiveRecovery, timeline: status.timeline, allowsRewind: true)
        }
        var observation = Observation(
            now: Self.electionTime, wallTime: wallTime, me: member.name, tags: member.tags, settings: settings,
            dcs: .cluster(cluster), dataDirectory: control.map(DataDirectoryState.initialized) ?? .empty,
            server: .running(server))
        observation.site = member.site
        observation.watchdogProblem = status.hasWatchdogFailed ? "the member reports a watchdog failure" : nil
        observation.isUnconfirmedClone = status.isUnconfirmedClone
        // The target is not published, but the member reports the step until it has reached it.
        observation.backupReplayTarget = member.rebuild?.step == .replay ? LSN(position.rawValue + 1) : nil
        return observation
    }
}

extension PeerStatus {
    /// Streaming replicas are queried at different times, so the difference between their LSNs means nothing yet.
    fileprivate func afterLeaderFailure(comparedWith candidate: PeerResponse) -> PeerStatus {
        var peer = self
        if response?.isReceivingWAL == true, candidate.isReceivingWAL { peer.response?.position = candidate.position }
        peer.response?.isReceivingWAL = false
        return peer
    }
}
