// Rules for the leader of a standby cluster (HA-222), which streams from the remote primary while the other members
// stream from it.

import PatroniClusterModel

enum StandbyLeaderRules {
    static let table = RuleTable(
        "standby-leader", "We hold the key of a standby cluster, and PostgreSQL answers.",
        when: { $0.isStandbyCluster && $0.holdsLeaderLock && $0.runningServer != nil && $0.facts.lockRenewal == .held },
        [
            Rule("paused-primary", "In maintenance mode a primary stays one, whatever the cluster has become (HA-171).")
            {
                situation in
                situation.isPrimary && situation.isPaused ? .endCycle(.primaryWithoutLockWhilePaused) : nil
            },
            Rule(
                "real-primary",
                "The cluster has become a standby of another one: stop so that the other site has everything (HA-228, HA-350)."
            ) { situation in
                situation.isPrimary
                    ? .act(
                        .startJob(.demote(.toStandbyCluster)), because: .cannotBePrimaryInStandbyCluster(holdsKey: true)
                    ) : nil
            },
            Rule("become", "From now on we are the one that the others stream from (HA-231, HA-349, HA-372).") {
                situation in
                guard situation.ruleState.role != .standbyLeader else { return nil }
                return .act(.announceRole(.standbyLeader), because: .becameStandbyLeaderWhileHoldingLock)
            },
            Rule("ask-whom", "Do the recovery settings in force name the remote (HA-254)?") { situation in
                situation.facts.upstream == nil
                    ? .fetch(.upstreamSettingsCheck(FollowerRules.desiredUpstream(situation))) : nil
            },
            Rule("change-upstream", "The remote has moved, or we streamed from a member until now (HA-131).") {
                situation in
                let target = FollowerRules.desiredUpstream(situation)
                guard let state = situation.facts.upstream, state != .upToDate,
                    !FollowerRules.wasUpstreamRecentlyChanged(situation),
                    !situation.isPaused || state != .needsRestart
                else { return nil }
                return .act(
                    .startJob(.follow(target, restart: state == .needsRestart)), because: .changingUpstream(target))
            },
            Rule("streams", "What streams from the remote can't have diverged from it.") { situation in
                situation.runningServer?.isStreaming == true ? .endCycle(steadyStateReason(situation)) : nil
            },
        ]
            + RejoinLeaderRules.rulesForStandbyLeader + [
                Rule("not-streaming", "The remote sends nothing: only this agent can tell the operator why.") {
                    situation in
                    guard let obstacle = situation.observation.streamingObstacle,
                        !FollowerRules.isRestoringFromArchive(situation),
                        steadyStateReason(situation) == .standbyLeading
                    else { return nil }
                    return .endCycle(.standbyLeadingNotStreaming(obstacle))
                },
                Rule(
                    "no-action", "Not streaming, from the archive perhaps, or the remote is away: wait for it (HA-131)."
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
