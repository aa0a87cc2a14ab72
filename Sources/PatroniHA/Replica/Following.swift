// Rules for when another member is the leader: stream from the correct upstream and never run as a second primary
// (HA-034).

import PatroniClusterModel

enum Following {
    static let table = RuleTable(
        "following", "Another member holds the leader key, and PostgreSQL answers.",
        when: { $0.leader != nil && !$0.holdsLeaderKey && $0.running != nil },
        [
            Rule("paused-primary", "In maintenance mode a second primary is the operator's business (HA-171).") { now in
                now.isPrimary && now.isPaused ? .settled(.leadingWithoutKeyWhilePaused) : nil
            },
            Rule(
                "second-primary",
                "Two primaries are worse than none: stop at once, without waiting for a checkpoint (HA-133)."
            ) { now in
                guard now.isPrimary else { return nil }
                return now.isStandbyCluster
                    ? .act(.begin(.demote(.toStandbyCluster)), because: .cannotBePrimary(holdsKey: false))
                    : .act(.begin(.demote(.immediateWithoutKey)), because: .demotedWithoutKey)
            },
            Rule("step-down", "Another member is the standby leader now; callbacks and clients must hear of it.") {
                now in
                now.memory.role == .standbyLeader ? .act(.announce(.replica), because: .noLongerStandbyLeader) : nil
            },
            Rule(
                "leader-without-address",
                "The leader key names a member that has not said where it is: go on as before (HA-139)."
            ) { now in
                guard let leader = now.leader, target(now) == .member(leader),
                    now.cluster?.leaderMember?.connectionURL == nil
                else { return nil }
                return .settled(now.isStandbyCluster ? .followingOldStandbyLeader : .following(leader: leader))
            },
            Rule("ask-whom", "Are the recovery settings in force the right ones (HA-254)?") { now in
                now.facts.upstream == nil ? .ask(.upstream(target(now))) : nil
            },
        ] + ComparingFirst.rules + [
            Rule(
                "change-upstream",
                "Streaming goes on from another upstream; in maintenance mode nothing is restarted for it (HA-136, HA-256)."
            ) { now in
                guard let state = now.facts.upstream, state != .asWanted, !wasJustTold(now),
                    !ComparingFirst.holdsBack(now)
                else { return nil }
                let job = Job.follow(target(now), restart: state == .needsRestart)
                return now.isPaused && state == .needsRestart
                    ? nil : .act(.begin(job), because: .changingUpstream(target(now)))
            },
            Rule(
                "copy-slots",
                "A consumer of a permanent logical slot must be able to go on here after a failover (HA-271, HA-352)."
            ) { now in
                guard !now.isPaused, !now.isStandbyCluster, let leader = now.cluster?.leaderMember,
                    leader.role == .primary, leader.connectionURL != nil, !now.observation.missingSlots.isEmpty,
                    // Slots are not copied while the leader is in failsafe mode (HA-219).
                    now.promisedTo == nil,
                    isStreamingTheLeadersTimeline(now),
                    !now.isWithin(now.settings.ttl, of: now.memory.slotsCopiedAt)
                else { return nil }
                let names = now.observation.missingSlots
                return .act(.begin(.copySlots(names, from: leader.name)), because: .copyingSlots(names))
            },
            Rule(
                "login-refused",
                "It streams, and its WAL can't have diverged; only this agent is let in no more, which an operator has to know."
            ) { now in
                guard isStreamingTheLeadersTimeline(now), let refusal = now.server.refusal, let leader = now.leader
                else { return nil }
                return .settled(.loginRefused(leader: leader, refusal))
            },
            Rule("streams", "A standby that streams the leader's timeline can't have diverged from it.") { now in
                isStreamingTheLeadersTimeline(now) ? followingTheLeader(now) : nil
            },
        ] + Rejoining.whileRunning + [
            Rule(
                "clone-without-log",
                "The leader has removed what comes next in our WAL, and the operator allows throwing the data away where nothing else leads back."
            ) { now in
                guard case .logRemoved(let why) = now.observation.streamObstacle, !now.isPaused,
                    !now.isStandbyCluster, let leader = now.leader, target(now) == .member(leader),
                    Rejoining.isReady(now), !isFedByArchive(now),
                    now.settings.removeDataDirectoryOnRewindFailure
                        || now.settings.removeDataDirectoryOnDivergedTimelines
                else { return nil }
                let source = EmptyDataDirectory.cloneSource(now, leader: leader)
                return .act(.begin(.reinitialize(from: source)), because: .reinitializingWithoutLog(why))
            },
            Rule("not-streaming", "Upstream sends nothing: only this agent can tell the operator why.") { now in
                guard let obstacle = now.observation.streamObstacle, let leader = now.leader, !isFedByArchive(now)
                else { return nil }
                return .settled(.notStreaming(leader: leader, obstacle))
            },
            Rule("no-action", "A standby that follows the leader: all is well (HA-132).") { now in
                followingTheLeader(now)
            },
        ])

    private static func followingTheLeader(_ now: Situation) -> Decision? {
        now.leader.map { .settled(now.isStandbyCluster ? .followingStandbyLeader($0) : .following(leader: $0)) }
    }

    /// Whether the replica is restoring from the archive the WAL that its upstream has removed.
    static func isFedByArchive(_ now: Situation) -> Bool {
        guard case .logRemoved = now.observation.streamObstacle, let running = now.running,
            running.standby?.replicationState == "in archive recovery"
        else { return false }
        return now.memory.earlierPosition.map { $0 < running.position } ?? true
    }

    static func whenNotPaused(_ rule: Rule) -> Rule {
        Rule(rule.name, rule.sentence) { now in now.isPaused ? nil : rule.decide(now) }
    }

    /// Whether the replica was recently pointed at this upstream. If something overrides the setting, retrying
    /// immediately would restart PostgreSQL in a loop.
    static func wasJustTold(_ now: Situation) -> Bool {
        now.memory.target == target(now) && now.isWithin(now.settings.loopWait, of: now.memory.retargetedAt)
    }

    /// Whether PostgreSQL is running as a replica and has a server to stream from.
    static func shouldStream(_ now: Situation) -> Bool {
        guard now.running?.standby != nil else { return false }
        switch target(now) {
        case .nobody: return false
        case .member: return true
        case .remote: return now.settings.standbyCluster?.hasServer == true
        }
    }

    private static func isStreamingTheLeadersTimeline(_ now: Situation) -> Bool {
        guard now.running?.isStreaming == true, !ComparingFirst.holdsBack(now) else {
            return false
        }
        guard let theirs = now.cluster?.leaderMember?.timeline, let own = now.running?.timeline else { return true }
        return own >= theirs
    }

    /// Returns the upstream to use while the cluster has no leader. A leader that lost its lock or its agent might
    /// still send acknowledged WAL. A running replica keeps its upstream for the same reason.
    static func lastTarget(_ now: Situation) -> FollowTarget {
        guard let last = now.observation.lastClusterWithLeader, let leader = last.leader?.name, leader != now.me,
            !now.observation.tags.isArchiveOnly, last.leaderMember?.connectionURL != nil,
            !now.hasPromisedToLeave(leader)
        else { return .nobody }
        return .member(leader)
    }

    /// The upstream of this member (HA-134, HA-135).
    static func target(_ now: Situation) -> FollowTarget {
        if now.observation.tags.isArchiveOnly { return .nobody }
        if now.isStandbyCluster, now.holdsLeaderKey || now.isUnlocked && !now.isPaused { return .remote }
        guard let leader = now.leader, leader != now.me, !now.hasPromisedToLeave(leader) else { return .nobody }
        if let wanted = now.observation.tags.upstream, wanted != now.me,
            now.cluster?.member(wanted)?.connectionURL != nil
        {
            return .member(wanted)
        }
        return .member(leader)
    }
}
