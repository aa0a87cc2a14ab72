// Rules for when PostgreSQL is stopped but should be running.

import PatroniClusterModel

enum StoppedServerRules {
    static let table = RuleTable(
        "recovery",
        "The data directory is valid, but PostgreSQL is not running.",
        when: { $0.server == .stopped && $0.controlData != nil },
        [
            Rule(
                "switchover-cancelled",
                """
                If a switchover was cancelled after the primary had stopped, the agent starts PostgreSQL as the \
                primary again, even in maintenance mode.
                """
            ) { situation in
                guard situation.ruleState.isSwitchoverCancelled == true, wasLeadingPrimary(situation),
                    !situation.isBehindRecordedTimeline
                else { return nil }
                return .act(.startJob(.start(.primary)), because: .startingPrimary)
            },
            Rule(
                "paused-leader",
                """
                In maintenance mode, the agent releases the leader lock if PostgreSQL is stopped on the leader. The \
                agent keeps the lock if the cluster is being converted to a standby cluster, or if the standby leader \
                has just been reinitialized (HA-032, HA-174).
                """
            ) { situation in
                guard situation.isPaused, situation.holdsLeaderLock, !situation.hasPerformed(.releaseLeaderLock),
                    !(situation.isStandbyCluster && startsInMaintenanceMode(situation))
                else { return nil }
                return .act(.releaseLeaderLock, because: .releasedLockBecauseNotRunning)
            },
            Rule(
                "paused",
                """
                In maintenance mode, the agent does not start a stopped PostgreSQL server. The exception is a server \
                that was stopped for a switchover, a manual failover or a reinitialization (HA-032, HA-167, HA-250).
                """
            ) { situation in
                situation.isPaused && !startsInMaintenanceMode(situation)
                    ? .endCycle(
                        situation.hasPerformed(.releaseLeaderLock)
                            ? .releasedLockBecauseNotRunning : .notRunningWhilePaused) : nil
            },
            Rule(
                "leader-failed-to-start",
                """
                If PostgreSQL failed to start or restart on the leader, the agent releases the leader lock so that \
                another member can take over (HA-027, HA-156).
                """
            ) { situation in
                guard situation.holdsLeaderLock, situation.ruleState.startFailure != nil else { return nil }
                if situation.ruleState.role != .demoted {
                    return .act(.announceRole(.demoted), because: .releasedLockAfterFailedStart)
                }
                if !situation.hasPerformed(.releaseLeaderLock) {
                    return .act(.releaseLeaderLock, because: .releasedLockAfterFailedStart)
                }
                return .endCycle(.releasedLockAfterFailedStart, again: .seconds(1))
            },
            Rule(
                "fail-over-at-once",
                """
                If primary_start_timeout is 0 and PostgreSQL has crashed on the leader, the agent releases the leader \
                lock instead of restarting PostgreSQL. This requires a replica that can take over (HA-075, HA-387).
                """
            ) { situation in
                guard wasLeadingPrimary(situation) || hasCrashedAsStandbyLeader(situation),
                    situation.settings.primaryStartTimeout == .zero
                else { return nil }
                return situation.decideIfFailoverIsPossible(
                    .act(.startJob(.demote(.immediate)), because: .stoppedToFailOver))
            },
            Rule(
                "behind-history",
                """
                If this member holds the leader lock but its data is on an older timeline than the cluster's, the \
                agent releases the lock, because another member has been promoted since (HA-087).
                """
            ) { situation in
                guard situation.holdsLeaderLock, !situation.isPaused, !situation.hasPerformed(.releaseLeaderLock),
                    situation.isBehindRecordedTimeline,
                    let recorded = situation.cluster?.timeline
                else { return nil }
                return .act(
                    .releaseLeaderLock,
                    because: .olderTimeline(own: situation.controlData?.newestTimeline, recorded: recorded))
            },
            Rule(
                "restart-the-primary",
                """
                If this member holds the leader lock and PostgreSQL last ran as the primary, the agent starts it as \
                the primary again, on the same timeline (HA-076).
                """
            ) { situation in
                guard wasLeadingPrimary(situation), !situation.isBehindRecordedTimeline else { return nil }
                return .act(.startJob(.start(.primary)), because: .startingPrimary)
            },
            Rule(
                "leader-starts-as-standby",
                """
                If this member holds the leader lock but PostgreSQL did not last run as the primary, the agent \
                starts it read-only and then promotes it (HA-078).
                """
            ) {
                situation in
                guard situation.holdsLeaderLock, !situation.isStandbyCluster else { return nil }
                return .act(.startJob(.start(.standby(.nobody))), because: .startingReadOnlyWithLock)
            },
            StalledReplicaRules.cloneAfterFailedReplay,
            Rule(
                "start-failed",
                "If PostgreSQL has just failed to start, the agent waits before it retries (HA-027)."
            ) { situation in
                guard let failure = situation.ruleState.startFailure, let left = situation.remainingBackoff(failure)
                else { return nil }
                return .endCycle(.startFailed(failure.reason), again: left)
            },
        ] + RejoinLeaderRules.rulesForStoppedServer + [
            Rule(
                "hand-over",
                """
                If this member has just stepped down and there is no leader yet, the agent waits up to loop_wait for \
                a new leader before it starts PostgreSQL as a replica (HA-118).
                """
            ) { situation in
                guard situation.isLeaderLockFree, situation.ruleState.role == .demoted,
                    situation.hasElapsed(lessThan: situation.settings.loopWait, since: situation.ruleState.stoppedSince)
                else { return nil }
                return .endCycle(.waitingForNewLeaderAfterDemotion, again: .milliseconds(200))
            },
            Rule(
                "start-as-standby-leader",
                """
                If PostgreSQL is stopped on the leader of a standby cluster, the agent starts it as the standby \
                leader, which replicates from the remote primary (HA-079).
                """
            ) {
                situation in
                guard situation.holdsLeaderLock, situation.isStandbyCluster else { return nil }
                return .act(.startJob(.start(.standbyLeader)), because: .startingAsStandbyLeader)
            },
            Rule(
                "follow-the-remote",
                """
                If PostgreSQL is stopped and the standby cluster has no leader, the agent starts PostgreSQL as a \
                replica of the remote primary (HA-080, HA-351).
                """
            ) {
                situation in
                guard situation.isStandbyCluster else { return nil }
                return .act(
                    .startJob(.start(.standby(upstreamInLeaderlessStandbyCluster(situation)))),
                    because: .followingRemoteMember)
            },
            CleanRestart.rule,
            Rule(
                "start-as-secondary",
                """
                If PostgreSQL is stopped and the cluster has no leader, the agent starts PostgreSQL as a replica. The \
                replica receives any remaining WAL from the last leader and then takes part in the election (HA-081).
                """
            ) { situation in
                let target = UpstreamTimelineCheck.upstreamAtStartup(
                    desired: FollowerRules.upstreamWhileLeaderless(situation), situation)
                return .act(.startJob(.start(.standby(target))), because: .startingAsReplica)
            },
        ])

    private static func wasLeadingPrimary(_ situation: Situation) -> Bool {
        guard situation.holdsLeaderLock, situation.controlData?.state.wasPrimary == true,
            situation.ruleState.role != .demoted
        else {
            return false
        }
        // In a standby cluster, start as a primary only if the server crashed before it could be demoted. The server
        // completes crash recovery and is then shut down cleanly, because a standby cluster has no primary.
        return !situation.isStandbyCluster
            || situation.ruleState.crashedAt != nil && situation.ruleState.role == .primary
    }

    private static func hasCrashedAsStandbyLeader(_ situation: Situation) -> Bool {
        situation.holdsLeaderLock && situation.isStandbyCluster && situation.ruleState.crashedAt != nil
            && situation.ruleState.role == .standbyLeader
    }

    /// Returns the upstream for a member of a standby cluster that has no leader. The remote primary is then the only
    /// available source, even in maintenance mode.
    private static func upstreamInLeaderlessStandbyCluster(_ situation: Situation) -> FollowTarget {
        situation.observation.tags.isArchiveOnly ? .nobody : .remote
    }

    /// Whether the start of PostgreSQL completes an operator's request.
    private static func startsInMaintenanceMode(_ situation: Situation) -> Bool {
        situation.ruleState.role == .demoted || situation.ruleState.cloneJobAwaitingFirstStart != nil
    }
}
