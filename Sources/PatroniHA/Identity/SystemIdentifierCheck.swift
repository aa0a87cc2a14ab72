// Rules that check whether the local database belongs to the cluster in the DCS.

import PatroniClusterModel

enum SystemIdentifierCheck {
    static let table = RuleTable(
        "identity",
        "The data directory has a system identifier, which the agent compares with the cluster's initialize key.",
        when: { $0.systemIdentifier != nil && $0.ruleState.bootstrap == .inactive },
        [
            Rule(
                "foreign-paused-leader",
                """
                In maintenance mode, if this member is the leader and its system identifier does not match the \
                cluster's, the agent releases the leader lock (HA-173).
                """
            ) { situation in
                guard mismatch(situation) != nil, situation.isPaused, situation.holdsLeaderLock else { return nil }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.releasedLockOnSystemIdentifierMismatch)
                    : .act(.releaseLeaderLock, because: .releasedLockOnSystemIdentifierMismatch)
            },
            Rule(
                "foreign-paused",
                """
                In maintenance mode, if PostgreSQL is stopped and the local system identifier does not match the \
                cluster's, the agent only logs the mismatch.
                """
            ) { situation in
                guard let (own, cluster) = mismatch(situation), situation.isPaused, situation.server == .stopped else {
                    return nil
                }
                return .endCycle(.systemIdentifierChangedWhilePaused(own: own, cluster: cluster))
            },
            Rule(
                "foreign",
                """
                If the local system identifier differs from the cluster's, the agent exits, because the data \
                directory belongs to a different cluster (HA-030).
                """
            ) {
                situation in
                guard let (own, cluster) = mismatch(situation), !situation.isPaused else { return nil }
                return .exitAgent(.foreignSystemIdentifier(own: own, cluster: cluster))
            },
            Rule(
                "replica-without-cluster",
                """
                If the DCS has no initialize key and PostgreSQL is already running as a replica, the agent exits and \
                leaves PostgreSQL running. Initializing the cluster from a replica could cause data loss (HA-031).
                """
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
            Rule(
                "other-database",
                """
                If the initialize key was deleted and this data directory is new to the cluster, as after a manual \
                pg_upgrade, the agent resets the timeline history, because it describes another database (HA-031).
                """
            ) { situation in
                // A data directory that belongs to the history has recorded the key, and so detects its loss as a rollback.
                guard let cluster = situation.cluster, cluster.initialize == .absent,
                    cluster.newestTimeline > Timeline(1),
                    situation.isLeaderLockFree || situation.holdsLeaderLock, !situation.isPaused || situation.isPrimary,
                    let own = situation.systemIdentifier, situation.observation.dcsRollback?.systemIdentifier != own
                else { return nil }
                return situation.hasPerformed(.registerNewDatabase(own))
                    ? .endCycle(.registeringNewDatabase, again: .milliseconds(500))
                    : .act(.registerNewDatabase(own), because: .registeringNewDatabase)
            },
            Rule(
                "name-the-cluster",
                """
                If the DCS has no initialize key and no leader, the agent writes the system identifier of the \
                existing data directory to the initialize key (HA-031).
                """
            ) {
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
