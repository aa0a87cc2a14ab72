// Rules that check whether the local database belongs to the cluster in the DCS.

import PatroniClusterModel

enum SystemIdentifierCheck {
    static let table = RuleTable(
        "identity", "There is a database, and the cluster has an identity or none.",
        when: { $0.systemIdentifier != nil && $0.ruleState.bootstrap == .inactive },
        [
            Rule(
                "foreign-paused-leader",
                "In maintenance mode the data may be exchanged, but not led under the old name (HA-173)."
            ) { situation in
                guard mismatch(situation) != nil, situation.isPaused, situation.holdsLeaderLock else { return nil }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.releasedLockOnSystemIdentifierMismatch)
                    : .act(.releaseLeaderLock, because: .releasedLockOnSystemIdentifierMismatch)
            },
            Rule("foreign-paused", "In maintenance mode a mismatch is only told.") { situation in
                guard let (own, cluster) = mismatch(situation), situation.isPaused, situation.server == .stopped else {
                    return nil
                }
                return .endCycle(.systemIdentifierChangedWhilePaused(own: own, cluster: cluster))
            },
            Rule("foreign", "Replicating between different databases would destroy one of them (HA-030).") {
                situation in
                guard let (own, cluster) = mismatch(situation), !situation.isPaused else { return nil }
                return .exitAgent(.foreignSystemIdentifier(own: own, cluster: cluster))
            },
            Rule(
                "replica-without-cluster",
                "A replica can't tell what cluster this is to be; starting one from it may lose data (HA-031)."
            ) { situation in
                guard situation.isLeaderLockFree, !situation.isPaused, situation.cluster?.initialize == .absent,
                    situation.runningServer?.standby != nil,
                    // Skip this rule if this agent started the replica itself, because that server might have been a
                    // primary before.
                    situation.ruleState.configuredUpstream == nil,
                    situation.cluster?.lastKnownLeader(fallingBackTo: situation.observation.lastClusterWithLeader)
                        == nil
                else { return nil }
                return .exitLeavingPostgresUntouched(.replicaWithoutInitializeKey)
            },
            Rule("name-the-cluster", "A database without a cluster becomes the cluster's first (HA-031).") {
                situation in
                guard situation.isLeaderLockFree, !situation.isPaused, situation.cluster?.initialize == .absent,
                    let own = situation.systemIdentifier,
                    !situation.hasPerformed(.writeInitializeKey(own))
                else { return nil }
                return .act(.writeInitializeKey(own), because: .writingInitializeKey)
            },
        ])

    private static func mismatch(_ situation: Situation) -> (own: SystemIdentifier, cluster: SystemIdentifier)? {
        guard let own = situation.systemIdentifier, let cluster = situation.cluster?.systemIdentifier, own != cluster
        else {
            return nil
        }
        return (own, cluster)
    }
}

extension Cluster {
    /// Returns the current leader, or otherwise the leader in `last`. A non-nil result shows that the cluster has lost
    /// its DCS keys and is not a new cluster.
    fileprivate func lastKnownLeader(fallingBackTo last: Cluster?) -> MemberName? { leader?.name ?? last?.leader?.name }
}
