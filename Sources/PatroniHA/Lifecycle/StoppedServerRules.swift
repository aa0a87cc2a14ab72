// Rules for when PostgreSQL is stopped but should be running.

import PatroniClusterModel

enum StoppedServerRules {
    static let table = RuleTable(
        "recovery", "There is a database, and no postmaster.", when: { $0.server == .stopped && $0.controlData != nil },
        [
            Rule(
                "paused-leader",
                "In maintenance mode the operator stopped it; the key must not promise a primary (HA-032, HA-174). A cluster that is just becoming a standby cluster goes on."
            ) { situation in
                guard situation.isPaused, situation.holdsLeaderLock, !situation.hasPerformed(.releaseLeaderLock),
                    !(situation.isStandbyCluster && situation.ruleState.role == .demoted)
                else { return nil }
                return .act(.releaseLeaderLock, because: .releasedLockBecauseNotRunning)
            },
            Rule(
                "paused",
                "In maintenance mode nothing is started, except what an operator's failover or reinit stopped (HA-032, HA-167, HA-250)."
            ) { situation in
                situation.isPaused && situation.ruleState.role != .demoted
                    && situation.ruleState.cloneJobAwaitingFirstStart == nil
                    ? .endCycle(
                        situation.hasPerformed(.releaseLeaderLock)
                            ? .releasedLockBecauseNotRunning : .notRunningWhilePaused) : nil
            },
            Rule(
                "leader-failed-to-start",
                "The start failed, also that of a restart; another member shall lead (HA-027, HA-156)."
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
                "primary_start_timeout is 0: the operator prefers a failover to a restart (HA-075, HA-387)."
            ) { situation in
                guard wasLeadingPrimary(situation) || hasCrashedAsStandbyLeader(situation),
                    situation.settings.primaryStartTimeout == .zero
                else { return nil }
                return situation.decideIfFailoverIsPossible(
                    .act(.startJob(.demote(.immediate)), because: .stoppedToFailOver))
            },
            Rule(
                "behind-history",
                "Another member led a newer timeline than ours: the key is not for this member, however it came by it (HA-087)."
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
                "We lead and were a primary: the same timeline goes on, standbys need not move (HA-076)."
            ) { situation in
                guard wasLeadingPrimary(situation), !situation.isBehindRecordedTimeline else { return nil }
                return .act(.startJob(.start(.primary)), because: .startingPrimary)
            },
            Rule("leader-starts-as-standby", "We lead but were no primary: start, then promote (HA-078).") {
                situation in
                guard situation.holdsLeaderLock, !situation.isStandbyCluster else { return nil }
                return .act(.startJob(.start(.standby(.nobody))), because: .startingReadOnlyWithLock)
            },
            Rule("start-failed", "It failed a moment ago; the same at once would fail again (HA-027).") { situation in
                guard let failure = situation.ruleState.startFailure, let left = situation.remainingBackoff(failure)
                else { return nil }
                return .endCycle(.startFailed(failure.reason), again: left)
            },
        ] + RejoinLeaderRules.rulesForStoppedServer + [
            Rule(
                "hand-over",
                "We have just stopped to hand over: give the successor a moment before coming back (HA-118)."
            ) { situation in
                guard situation.isLeaderLockFree, situation.ruleState.role == .demoted,
                    situation.hasElapsed(lessThan: situation.settings.loopWait, since: situation.ruleState.stoppedSince)
                else { return nil }
                return .endCycle(.waitingForNewLeaderAfterDemotion, again: .milliseconds(200))
            },
            Rule("start-as-standby-leader", "We lead a standby cluster: stream from its remote (HA-079).") {
                situation in
                guard situation.holdsLeaderLock, situation.isStandbyCluster else { return nil }
                return .act(.startJob(.start(.standbyLeader)), because: .startingAsStandbyLeader)
            },
            Rule(
                "follow-the-remote",
                "No member leads the standby cluster: what comes from the remote is right (HA-080, HA-351)."
            ) {
                situation in
                guard situation.isStandbyCluster else { return nil }
                return .act(
                    .startJob(.start(.standby(upstreamInLeaderlessStandbyCluster(situation)))),
                    because: .followingRemoteMember)
            },
            Rule(
                "start-as-secondary",
                "No member leads: come up readable, with what the last leader can still send; the race follows (HA-081)."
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
}
