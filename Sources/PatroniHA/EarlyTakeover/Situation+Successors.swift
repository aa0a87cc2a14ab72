// Determines whether another member would do better than this leader, whose storage or server has stalled.

import PatroniClusterModel

/// The properties need the facts `peers` and `storageOfPeers`, and are false without the former.
extension Situation {
    package var runningReplicas: [PeerStatus] {
        (facts.peers ?? []).filter { if case .replica = $0.server { true } else { false } }
    }

    /// Returns `decision` if the election would have a winner without this member, or the query that this requires.
    func decideIfFailoverIsPossible(_ decision: @autoclosure () -> Decision?) -> Decision? {
        guard facts.peers != nil else { return pendingPeerQuery }
        return electionWithoutThisLeader().winner == nil ? nil : decision()
    }

    /// Whether the election would have a winner whose storage is not known to have stalled. This is enough if Patroni
    /// would also lose the lock, or if an operator has requested the failover.
    var hasPossibleSuccessor: Bool {
        electionWithoutThisLeader().ranking.contains { facts.storageOfPeers?[$0.name] != false }
    }

    /// Members can share their storage, so only replicas that have just completed a write count as candidates, as voters and
    /// as the successor's synchronous standby.
    func earlyTakeover(from primary: EarlyTakeover.PrimaryState) -> EarlyTakeover {
        let replicas = runningReplicas.filter { facts.storageOfPeers?[$0.name] == true }
        return EarlyTakeover(from: primary, to: replicas, clusterWithOwnLSN, settings)
    }

    /// The cluster with this leader's last known LSN. The one in the DCS is up to `loop_wait` old.
    private var clusterWithOwnLSN: Cluster {
        var cluster = cluster ?? Cluster()
        cluster.status.leaderLSN = [
            cluster.status.leaderLSN, runningServer?.position, observation.sealedFailover.leaderLSN,
        ]
        .compactMap(\.self).max()
        return cluster
    }

    /// Whether an operator has requested a failover to another member.
    package var isFailoverToOtherMemberRequested: Bool {
        cluster?.failover.map { !$0.isSwitchover && $0.candidate != me } ?? false
    }

    /// Returns `decision` if the candidate of the failover request can be promoted, or the query that this requires.
    func decideIfRequestedCandidateCanTakeOver(_ decision: Decision) -> Decision? {
        guard facts.peers != nil, let candidate = failoverRequest?.candidate else { return pendingPeerQuery }
        return electionWithoutThisLeader().handoverObstacle(of: candidate) == nil ? decision : nil
    }

    /// Whether the election would have a winner that can commit, and has received the WAL up to `end`. A replica that does not
    /// report the state of its storage counts, because it might run Patroni.
    package func hasSuccessor(withWALUpTo end: LSN) -> Bool {
        let election = electionWithoutThisLeader { facts.storageOfPeers?[$0.name] != false }
        guard let cluster, let winner = election.winner, election[winner]?.lsn ?? .zero >= end else { return false }
        return cluster.canCommit(afterPromoting: winner, settings) { election[$0.name]?.isReplica == true }
    }

    /// Whether a leader should abandon a shutdown during which its storage or its server has stalled for `ttl`. The lock of an
    /// exiting Patroni expires after that time. Otherwise the failover must be requested, or lose no commits.
    package var shouldAbandonStalledShutdown: Bool {
        if observation.isAgentShuttingDown || isFailoverToOtherMemberRequested { return hasPossibleSuccessor }
        return cluster?.sealedFailoverObstacle(settings) == nil && earlyTakeover(from: .stoppedServing).successor != nil
    }
}
