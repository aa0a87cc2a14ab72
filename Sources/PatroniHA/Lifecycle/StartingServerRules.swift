// Rules for when PostgreSQL is starting and does not accept connections yet (HA-025).

import PatroniClusterModel
import PatroniSupport

enum StartingServerRules {
    static let table = RuleTable(
        "starting-up",
        "PostgreSQL is starting and does not accept connections yet.", when: { $0.server == .starting },
        [
            endIsolation,
            Rule(
                "paused",
                "If PostgreSQL is starting in maintenance mode, the agent waits and does not intervene."
            ) { situation in
                situation.isPaused ? .endCycle(.starting, again: .seconds(1)) : nil
            },
            Rule(
                "unfinished-backup",
                """
                If a replica has started without an upstream server and needs the end of a backup, the agent compares the \
                timelines, and rewinds it if it has diverged. That end does not exist after a crash during an exclusive backup.
                """
            ) { situation in
                guard situation.controlData?.backupStart != nil, situation.ruleState.configuredUpstream == .nobody,
                    situation.ruleState.divergence != .none
                else { return nil }
                return RejoinLeaderRules.rulesForRunningReplica.lazy.compactMap { $0.decide(situation) }.first
            },
            Rule(
                "another-leader",
                """
                If a replica or standby leader is starting with the wrong upstream server, the agent restarts it with \
                the correct one, whose WAL it might need to finish starting (HA-152). With synchronous replication, the agent \
                first compares the timelines, and rewinds a replica that has diverged.
                """
            ) { situation in
                let desired = desiredUpstream(situation)
                // If a previous agent process has started the server, only its files show the upstream.
                let isWrong = situation.ruleState.configuredUpstream.map { $0 != desired }
                guard !situation.holdsLeaderLock || desired == .remote, situation.leader != nil,
                    situation.ruleState.role != .primary, isWrong ?? (situation.facts.upstream == .needsRestart)
                else { return nil }
                if UpstreamTimelineCheck.isUnverifiedStandby(situation), desired != .nobody {
                    return RejoinLeaderRules.rulesForRunningReplica.lazy.compactMap { $0.decide(situation) }.first
                }
                return .act(.startJob(.follow(desired, restart: true)), because: .changingUpstream(desired))
            },
        ] + StalledReplicaRules.rules + [
            Rule(
                "follower",
                """
                If a replica is starting, the agent waits without a timeout, because crash recovery of a large \
                database can be slow (HA-152).
                """
            ) {
                situation in
                situation.holdsLeaderLock
                    ? nil : situation.ruleState.role == .primary ? nil : .endCycle(.starting, again: .seconds(1))
            },
            Rule(
                "primary-without-key",
                """
                If PostgreSQL is starting as a primary while another member holds the leader lock, the agent stops \
                PostgreSQL to prevent split-brain (HA-149).
                """
            ) {
                situation in
                guard !situation.holdsLeaderLock, situation.leader != nil else { return nil }
                return .act(.startJob(.demote(.immediateWithoutLock)), because: .stoppedAfterLockLostDuringStart)
            },
            Rule(
                "in-time",
                """
                If the primary is starting and primary_start_timeout has not expired, the agent waits, because crash \
                recovery is usually faster than a failover (HA-148).
                """
            ) { situation in
                let left = remainingStartTime(situation)
                return left > .zero ? .endCycle(.stillStarting(left: left), again: min(left, .seconds(1))) : nil
            },
            Rule(
                "give-way",
                """
                If the primary has not started within primary_start_timeout and a replica can take over, the agent \
                stops PostgreSQL and releases the leader lock (HA-150).
                """
            ) { situation in
                guard situation.holdsLeaderLock else { return .endCycle(.starting, again: .seconds(1)) }
                return situation.decideIfFailoverIsPossible(
                    .act(.startJob(.demote(.immediate)), because: .stoppedAfterStartTimeout))
            },
            Rule(
                "nobody-else",
                """
                If the primary has not started within primary_start_timeout but no replica can take over, the agent \
                keeps waiting (HA-353).
                """
            ) { _ in
                .endCycle(.startTimedOutWithoutFailoverCandidate, again: .seconds(1))
            },
        ])

    /// It also applies during a DCS outage.
    static let endIsolation = Rule(
        "end-isolation",
        """
        If a former primary has replayed its own WAL and has not diverged, the agent restarts PostgreSQL before it replays \
        any other WAL. After a crash recovery, PostgreSQL might not record how far that replay has changed the data.
        """
    ) { situation in
        guard situation.server == .starting, situation.job == nil else {
            return nil
        }
        guard let settings = situation.facts.upstream else {
            return .fetch(.upstreamSettingsCheck(desiredUpstream(situation)))
        }
        guard settings == .endsIsolation else { return nil }
        let target = UpstreamTimelineCheck.upstreamAtStartup(
            desired: FollowerRules.desiredUpstream(situation), situation)
        return .act(.startJob(.follow(target, restart: true)), because: .changingUpstream(target))
    }

    /// A standby that has not been compared gets its upstream after the comparison.
    private static func desiredUpstream(_ situation: Situation) -> FollowTarget {
        let upstream = FollowerRules.desiredUpstream(situation)
        return UpstreamTimelineCheck.isUnverifiedStandby(situation)
            ? upstream : UpstreamTimelineCheck.upstreamAtStartup(desired: upstream, situation)
    }

    private static func remainingStartTime(_ situation: Situation) -> Duration {
        situation.settings.primaryStartTimeout
            - (situation.observation.now - (situation.ruleState.startingSince ?? situation.observation.now))
    }
}
