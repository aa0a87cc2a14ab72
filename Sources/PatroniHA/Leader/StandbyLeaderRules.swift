// Rules for the leader of a standby cluster (HA-222), which streams from the remote primary while the other members
// stream from it.

import PatroniClusterModel

enum StandbyLeaderRules {
    static let table = RuleTable(
        "standby-leader",
        "This member holds the leader lock of a standby cluster, and PostgreSQL is running.",
        when: { $0.isStandbyCluster && $0.holdsLeaderLock && $0.runningServer != nil && $0.facts.lockRenewal == .held },
        [
            Rule(
                "paused-primary",
                """
                In maintenance mode, the agent does not demote the leader of a standby cluster, even if that leader is \
                running as a primary (HA-171).
                """
            ) {
                situation in
                situation.isPrimary && situation.isPaused ? .endCycle(.primaryWithoutLockWhilePaused) : nil
            },
            Rule(
                "real-primary",
                """
                If the cluster has become a standby cluster and the leader is still a primary, the agent restarts \
                PostgreSQL as the standby leader. The shutdown is clean, so that the other site receives all WAL \
                (HA-228, HA-350).
                """
            ) { situation in
                situation.isPrimary
                    ? .act(
                        .startJob(.demote(.toStandbyCluster)), because: .cannotBePrimaryInStandbyCluster(holdsKey: true)
                    ) : nil
            },
            Rule(
                "become",
                """
                If this member holds the leader lock of a standby cluster, the agent sets the member's role to standby \
                leader. The other members replicate from the standby leader (HA-231, HA-349, HA-372).
                """
            ) {
                situation in
                guard situation.ruleState.role != .standbyLeader else { return nil }
                return .act(.announceRole(.standbyLeader), because: .becameStandbyLeaderWhileHoldingLock)
            },
            Rule(
                "former-role",
                """
                The standby leader resets the DCS keys from the cluster's time as a primary cluster, because they would \
                exclude members from its next promotion.
                """
            ) { situation in
                guard let keys = FormerRoleKeys(situation), !situation.hasPerformed(.resetKeysOfFormerRole(keys)) else {
                    return nil
                }
                return .act(.resetKeysOfFormerRole(keys), because: .resettingKeysOfFormerRole(keys))
            },
            Rule(
                "ask-whom",
                """
                On the standby leader, the agent checks whether the current recovery settings point to the remote \
                primary (HA-254).
                """
            ) { situation in
                situation.facts.upstream == nil
                    ? .fetch(.upstreamSettingsCheck(FollowerRules.desiredUpstream(situation))) : nil
            },
            UpstreamTimelineCheck.compareFirst,
            Rule(
                "change-upstream",
                """
                If the standby leader's recovery settings do not match the standby_cluster configuration, the agent \
                updates them (HA-131).
                """
            ) {
                situation in
                let target = FollowerRules.desiredUpstream(situation)
                guard let state = situation.facts.upstream, state != .upToDate,
                    !FollowerRules.wasUpstreamRecentlyChanged(situation),
                    !UpstreamTimelineCheck.blocksUpstreamChange(situation),
                    !situation.isPaused || !state.requiresRestart
                else { return nil }
                return .act(
                    .startJob(.follow(target, restart: state.requiresRestart)), because: .changingUpstream(target))
            },
            StalledReplicaRules.restartAfterReplay,
            Rule(
                "streams",
                """
                If the standby leader is streaming from the remote primary and is not ahead of that stream, it cannot \
                have diverged, and no action is needed.
                """
            ) { situation in
                // A diverged server streams its last segment up to the fork again and again.
                guard let standby = situation.runningServer?.standby, standby.isStreaming,
                    standby.replayed <= standby.latestUpstreamLSN ?? standby.replayed
                else { return nil }
                return .endCycle(steadyStateReason(situation))
            },
        ]
            + RejoinLeaderRules.rulesForStandbyLeader + [
                Rule(
                    "not-streaming",
                    """
                    If the standby leader cannot stream from the remote primary and the cause is known, the agent \
                    logs the cause as a warning.
                    """
                ) {
                    situation in
                    guard let obstacle = situation.observation.streamingObstacle,
                        !FollowerRules.isRestoringFromArchive(situation),
                        steadyStateReason(situation) == .standbyLeading
                    else { return nil }
                    return .endCycle(.standbyLeadingNotStreaming(obstacle))
                },
                Rule(
                    "no-action",
                    """
                    If the standby leader is not streaming, the agent waits. For example, the standby leader might be \
                    restoring WAL from the archive, or the remote primary might be down (HA-131).
                    """
                ) {
                    situation in .endCycle(steadyStateReason(situation))
                },
            ])

    private static func steadyStateReason(_ situation: Situation) -> Reason {
        if situation.hasPerformed(.announceRole(.standbyLeader)) { return .becameStandbyLeaderWhileHoldingLock }
        return situation.server.loginRefusal.map { Reason.agentConnectionRejected(leader: situation.me, $0) }
            ?? .standbyLeading
    }
}
