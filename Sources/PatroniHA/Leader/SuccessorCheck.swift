// Determines whether another member would do better than this leader, whose storage or server has stalled.

import PatroniClusterModel

/// The properties need the facts `peers` and `storageOfPeers`, and are false without the former.
extension Situation {
    package var runningReplicas: [PeerStatus] {
        (facts.peers ?? []).filter { $0.response?.position != nil && $0.response?.isInRecovery == true }
    }

    /// Whether a replica can win the election, and its storage is not known to have stalled. This is enough if Patroni
    /// would also lose the lock, or if an operator has requested the failover.
    var hasPossibleSuccessor: Bool {
        runningReplicas.contains { canWinElection($0) && facts.storageOfPeers?[$0.name] != false }
    }

    /// Whether a replica can win the election and then commit. Members can share their storage, so only replicas that have
    /// just completed a write count as candidates, as voters and as the successor's synchronous standby.
    var hasBetterSuccessor: Bool {
        guard let cluster else { return false }
        let working = runningReplicas.filter { facts.storageOfPeers?[$0.name] == true }
        let voters = working.filter { cluster.sync.hasStandby($0.name) && $0.response?.isUnconfirmedClone != true }
        return (settings.isSynchronous ? voters : working).contains { candidate in
            let votes = voters.count { $0.response?.position ?? .zero <= candidate.response?.position ?? .zero }
            return canWinElection(candidate) && (!settings.isSynchronous || votes > cluster.sync.quorum)
                && cluster.canCommit(afterPromoting: candidate.name, settings) { member in
                    working.contains { $0.name == member.name }
                }
        }
    }

    /// Whether an operator has requested a failover to another member.
    package var isFailoverToOtherMemberRequested: Bool {
        cluster?.failover.map { !$0.isSwitchover && $0.candidate != me } ?? false
    }

    /// Returns `decision` if the candidate of the failover request can be promoted, or the query that this requires.
    func decideIfRequestedCandidateCanTakeOver(_ decision: Decision) -> Decision? {
        guard let peers = facts.peers else { return pendingPeerQuery }
        return peers.contains { $0.name == failoverRequest?.candidate && promotionObstacle(for: $0) == nil }
            ? decision : nil
    }

    /// Whether a leader should abandon a shutdown during which its storage or its server has stalled for `ttl`. The lock of an
    /// exiting Patroni expires after that time. Otherwise the failover must be requested, or lose no commits.
    package var shouldAbandonStalledShutdown: Bool {
        if observation.isAgentShuttingDown || isFailoverToOtherMemberRequested { return hasPossibleSuccessor }
        return cluster?.sealedFailoverObstacle(settings) == nil && hasBetterSuccessor
    }
}
