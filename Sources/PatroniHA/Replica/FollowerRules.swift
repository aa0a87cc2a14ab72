// Rules for when another member is the leader: stream from the correct upstream and never run as a second primary
// (HA-034).

import PatroniClusterModel

enum FollowerRules {
    static let table = RuleTable(
        "following",
        "Another member holds the leader lock, and the local PostgreSQL server is running.",
        when: { $0.leader != nil && !$0.holdsLeaderLock && $0.runningServer != nil },
        [
            Rule(
                "paused-primary",
                """
                In maintenance mode, the agent does not demote a primary that does not hold the leader lock. The \
                operator is responsible for preventing split-brain (HA-171).
                """
            ) {
                situation in
                situation.isPrimary && situation.isPaused ? .endCycle(.primaryWithoutLockWhilePaused) : nil
            },
            Rule(
                "second-primary",
                """
                If this member is a primary while another member holds the leader lock, the agent demotes this member \
                immediately to prevent split-brain (HA-133).
                """
            ) { situation in
                guard situation.isPrimary else { return nil }
                return situation.isStandbyCluster
                    ? .act(
                        .startJob(.demote(.toStandbyCluster)),
                        because: .cannotBePrimaryInStandbyCluster(holdsKey: false))
                    : .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedWithoutLock)
            },
            Rule(
                "step-down",
                """
                If this member was the standby leader and another member holds the leader lock, the agent changes this \
                member's role to replica, so that callbacks and health checks reflect the change.
                """
            ) {
                situation in
                situation.ruleState.role == .standbyLeader
                    ? .act(.announceRole(.replica), because: .noLongerStandbyLeader) : nil
            },
            Rule(
                "leader-without-address",
                """
                If the leader has not published its connection address in the DCS, the replica keeps its current \
                upstream server (HA-139).
                """
            ) { situation in
                guard let leader = situation.leader, desiredUpstream(situation) == .member(leader),
                    situation.cluster?.leaderMember?.connectionURL == nil
                else { return nil }
                return .endCycle(situation.isStandbyCluster ? .followingOldStandbyLeader : .following(leader: leader))
            },
            Rule(
                "ask-whom",
                """
                On a replica, the agent checks whether the current recovery settings point to the correct upstream \
                server (HA-254).
                """
            ) { situation in
                situation.facts.upstream == nil ? .fetch(.upstreamSettingsCheck(desiredUpstream(situation))) : nil
            },
        ] + UpstreamTimelineCheck.rules + [
            Rule(
                "change-upstream",
                """
                If a replica's recovery settings do not point to the correct upstream server, the agent updates \
                them. In maintenance mode, it does so only if no restart is required (HA-136, HA-256).
                """
            ) { situation in
                guard let state = situation.facts.upstream, state != .upToDate, !wasUpstreamRecentlyChanged(situation),
                    !UpstreamTimelineCheck.blocksUpstreamChange(situation)
                else { return nil }
                let job = Job.follow(desiredUpstream(situation), restart: state.requiresRestart)
                return situation.isPaused && state.requiresRestart
                    ? nil : .act(.startJob(job), because: .changingUpstream(desiredUpstream(situation)))
            },
            StalledReplicaRules.restartAfterReplay,
            Rule(
                "copy-slots",
                """
                If a permanent logical replication slot is missing on this replica, the agent copies it from the \
                primary, so that the slot's consumer can continue after a failover (HA-271, HA-352).
                """
            ) { situation in
                guard !situation.isPaused, !situation.isStandbyCluster, let leader = situation.cluster?.leaderMember,
                    leader.role == .primary, leader.connectionURL != nil,
                    !situation.observation.missingLogicalSlots.isEmpty,
                    // Slots are not copied while the leader is in failsafe mode (HA-219).
                    situation.failsafePromiseRecipient == nil,
                    isStreamingTheLeadersTimeline(situation),
                    !situation.hasElapsed(lessThan: situation.settings.ttl, since: situation.ruleState.slotsCopiedAt)
                else { return nil }
                let names = situation.observation.missingLogicalSlots
                return .act(.startJob(.copySlots(names, from: leader.name)), because: .copyingSlots(names))
            },
            Rule(
                "login-refused",
                """
                If the replica is streaming but rejects the agent's connection, the agent logs a warning and leaves \
                PostgreSQL running.
                """
            ) { situation in
                guard isStreamingTheLeadersTimeline(situation), let refusal = situation.server.loginRefusal,
                    let leader = situation.leader
                else { return nil }
                return .endCycle(.agentConnectionRejected(leader: leader, refusal))
            },
            Rule(
                "streams",
                """
                If the replica is streaming on the leader's timeline, it cannot have diverged, and no action is \
                needed.
                """
            ) { situation in
                isStreamingTheLeadersTimeline(situation) ? endCycleAsReplica(situation) : nil
            },
        ] + RejoinLeaderRules.rulesForRunningReplica + StalledReplicaRules.rules + [
            Rule(
                "no-action",
                "If this member is a replica that follows the leader, no action is needed (HA-132)."
            ) { situation in
                endCycleAsReplica(situation)
            }
        ])

    private static func endCycleAsReplica(_ situation: Situation) -> Decision? {
        situation.leader.map {
            .endCycle(situation.isStandbyCluster ? .followingStandbyLeader($0) : .following(leader: $0))
        }
    }

    /// Whether the replica is fetching WAL from the archive because its upstream has already removed that WAL.
    static func isRestoringFromArchive(_ situation: Situation) -> Bool {
        guard case .walRemoved = situation.observation.streamingObstacle, let running = situation.runningServer,
            running.standby?.replicationState == "in archive recovery"
        else { return false }
        return situation.ruleState.lsnOneLoopWaitAgo.map { $0 < running.position } ?? true
    }

    static func whenNotPaused(_ rule: Rule) -> Rule {
        Rule(rule.name, rule.explanation) { situation in situation.isPaused ? nil : rule.decide(situation) }
    }

    /// Whether the replica was pointed at its desired upstream less than `loop_wait` ago. The rules do not repeat the
    /// change during that time. This prevents a restart loop if another configuration source overrides the setting.
    static func wasUpstreamRecentlyChanged(_ situation: Situation) -> Bool {
        situation.ruleState.configuredUpstream == desiredUpstream(situation)
            && situation.hasElapsed(lessThan: situation.settings.loopWait, since: situation.ruleState.upstreamChangedAt)
    }

    /// Whether PostgreSQL is running as a replica and has a server to stream from.
    static func shouldStream(_ situation: Situation) -> Bool {
        guard situation.runningServer?.standby != nil else { return false }
        switch desiredUpstream(situation) {
        case .nobody: return false
        case .member: return true
        case .remote: return situation.settings.standbyCluster?.hasRemoteServer == true
        }
    }

    private static func isStreamingTheLeadersTimeline(_ situation: Situation) -> Bool {
        guard situation.runningServer?.isStreaming == true, !UpstreamTimelineCheck.blocksUpstreamChange(situation)
        else {
            return false
        }
        guard let theirs = situation.cluster?.leaderMember?.timeline, let own = situation.runningServer?.timeline else {
            return true
        }
        return own >= theirs
    }

    /// Returns the upstream for a replica that starts while the cluster has no leader. This is normally the last known
    /// leader, whose PostgreSQL might still be running and have acknowledged WAL to send. A running replica keeps its
    /// upstream for the same reason.
    static func upstreamWhileLeaderless(_ situation: Situation) -> FollowTarget {
        guard let last = situation.observation.lastClusterWithLeader, let leader = last.leader?.name,
            leader != situation.me,
            !situation.observation.tags.isArchiveOnly, last.leaderMember?.connectionURL != nil,
            !situation.hasSealed(against: leader)
        else { return .nobody }
        return .member(leader)
    }

    /// The upstream of this member (HA-134, HA-135).
    static func desiredUpstream(_ situation: Situation) -> FollowTarget {
        if situation.observation.tags.isArchiveOnly { return .nobody }
        if situation.isStandbyCluster, situation.holdsLeaderLock || situation.isLeaderLockFree && !situation.isPaused {
            return .remote
        }
        guard let leader = situation.leader, leader != situation.me, !situation.hasSealed(against: leader) else {
            return .nobody
        }
        if let desired = situation.observation.tags.replicateFrom, desired != situation.me,
            let upstream = situation.cluster?.member(desired), upstream.connectionURL != nil,
            situation.cluster?.isInReplicationLoop(situation.me, replicatingFrom: desired) == false,
            !CascadeBypass.isNeeded(around: upstream, to: leader, situation)
        {
            return .member(desired)
        }
        return .member(leader)
    }
}
