// The second half of the leader race, which checks whether another member is a better candidate.

import PatroniClusterModel

enum RaceComparison {
    static let rules = timelineAndLagRules + peerComparisonRules + quorumAndLockAcquisitionRules

    private static let timelineAndLagRules: [Rule] = [
        Rule(
            "older-timeline",
            """
            This member is not promoted if its timeline is older than the cluster's timeline or has diverged from it. \
            If check_timeline is explicitly false, this applies only while a member on the cluster's timeline can be \
            promoted (HA-097).
            """
        ) { situation in
            let unknown = situation.settings.checkTimeline ? situation.unknownTimelineReason : nil
            guard let reason = situation.outdatedTimelineReason ?? unknown else { return nil }
            let wait = Decision.endCycle(reason, again: .seconds(1))
            guard situation.settings.allowsOlderTimeline,
                situation.promotionEligibility.timelineObstacle(for: situation.timeline) == nil
            else { return wait }
            return situation.decideIfFailoverIsPossible(wait)
        },
        Rule(
            "too-far-behind",
            """
            If this member's replication lag exceeds maximum_lag_on_failover, it is not promoted automatically. An \
            operator can accept the data loss with a manual failover (HA-096, HA-119).
            """
        ) { situation in
            let lag = situation.ownLSN.lag(behind: situation.cluster?.status.leaderLSN ?? .zero)
            // With a manual failover, the operator has accepted the loss.
            guard lag > situation.settings.maximumLagOnFailover,
                !RequestedFailoverRace.isRequestDue(situation)
                    || RequestedFailoverRace.lacksFinalWAL(at: situation.ownLSN, situation),
                !situation.isLeaderInSyncKey, !situation.isReturningLeader,
                !situation.isRestoredToEarlierPoint
            else { return nil }
            return .endCycle(.tooFarBehind(lag), again: .seconds(1))
        },
        Rule(
            "unfinished-rebuild",
            """
            If this member is being rebuilt from a backup and lacks WAL from before the rebuild, it is not promoted \
            automatically, just as an unfinished base backup is not. It still competes with a complete replica that can be \
            promoted, because that replica might have even less WAL.
            """
        ) { situation in
            guard let target = situation.observation.backupReplayTarget, situation.ownLSN < target,
                !situation.isStandbyCluster,
                !RequestedFailoverRace.isRequestDue(situation)
            else { return nil }
            if let query = situation.pendingPeerQuery { return query }
            let hasCompleteCandidate = competingPeers(situation).contains {
                situation.promotionEligibility.electionObstacle(for: $0) == nil
                    && situation.cluster?.member($0.name)?.rebuild == nil
            }
            return hasCompleteCandidate ? nil : .endCycle(.unfinishedRebuild, again: .seconds(1))
        },
        Rule(
            "behind-source",
            """
            If the leader fails during "promote-cluster --no-data-loss", a member that lacks WAL of the demoted source is \
            not promoted automatically.
            """
        ) { situation in
            guard let target = PromotionTarget(in: situation.cluster?.configuration?.values),
                situation.timeline ?? target.timeline <= target.timeline, situation.ownLSN < target.lsn,
                !situation.isStandbyCluster, !RequestedFailoverRace.isRequestDue(situation)
            else { return nil }
            return .endCycle(.behindSource, again: .seconds(1))
        },
    ]

    static let peerComparisonRules: [Rule] = [
        Rule(
            "ask-the-others",
            """
            Before trying to acquire the leader lock, the agent queries the other members for their current LSNs, \
            because the values in the DCS can be up to loop_wait old (HA-095).
            """
        ) { situation in
            situation.pendingPeerQuery
        },
        RestoredDCSRules.replacementReportedByPeerRule,
        Rule(
            "primary-alive",
            """
            This member is not promoted while another member is running as a primary, even one without the leader \
            lock. This prevents split-brain (HA-098).
            """
        ) {
            situation in
            competingPeers(situation).first { $0.response?.isInRecovery == false }
                .map { .endCycle(.primaryStillAlive($0.name), again: .seconds(1)) }
        },
        RebootedLeaderRule.rule,
        Rule(
            "peer-is-ahead",
            """
            This member leaves the election to any reachable member that has more WAL and is eligible for promotion. \
            If both members are still receiving WAL after loop_wait seconds, an LSN difference of up to \
            maximum_lag_on_failover is ignored (HA-099). The wait for a member that has not reached the DCS since its \
            agent started ends after loop_wait plus retry_timeout.
            """
        ) { situation in
            // A rebuilt member also yields to one that cannot be elected, whose commits its promotion would destroy.
            let isRebuilt = situation.observation.isUnconfirmedClone == true
            // `/failsafe` has listed this member's name for its previous data.
            let isRestored = situation.observation.wasRestoredWithoutLeader == true
            return competingPeers(situation).first {
                isPeerAhead($0, situation) && !isFormerSyncLeader($0, situation)
                    && (isRebuilt || (canJoinRace($0, situation) || isRestored) && !isVoterOnly($0, situation))
            }
            .map { .endCycle(.peerIsAhead($0.name), again: .seconds(1)) }
        },
        Rule(
            "peer-is-in-unaffected-pod",
            """
            If this member's pod is terminating or its Kubernetes node is not ready, the member waits up to loop_wait \
            for an unaffected member with the same LSN to win the election.
            """
        ) { situation in
            guard situation.avoidsPod(of: situation.me),
                situation.hasLeaderLockBeenFree(forLessThan: situation.settings.loopWait), situation.isLeaderLockFree
            else { return nil }
            return equallyAdvancedPeers(situation)
                .first { situation.cluster?.hasMember($0.name) == true && !situation.avoidsPod(of: $0.name) }
                .map { .endCycle(.peerIsInUnaffectedPod($0.name), again: .milliseconds(200)) }
        },
        Rule(
            "peer-is-in-preferred-site",
            """
            If another member has the same LSN and is in a preferred site, this member waits up to loop_wait for that \
            member to win the election. The preferred site is the target of a switchover, or otherwise the site of \
            the last leader (NEXT-011, NEXT-017).
            """
        ) { situation in
            let (preference, ours) = (situation.sitePreference, situation.observation.site)
            let better = equallyAdvancedPeers(situation).first {
                preference.rank(of: $0.response?.site) > preference.rank(of: ours)
            }
            guard let better, let theirs = better.response?.site else { return nil }
            return .endCycle(.peerIsInPreferredSite(better.name, theirs), again: .milliseconds(500))
        },
        Rule(
            "peer-has-priority",
            """
            If another member has the same LSN and a higher failover_priority, this member lets that member win the \
            election. The priorities of the former leader and of members in less preferred sites are ignored \
            (HA-100, HA-405).
            """
        ) { situation in
            // That member might exceed the lag limit, from which only the returning leader is exempt.
            if situation.isReturningLeader { return nil }
            let ours = situation.observation.tags.failoverPriority
            let preference = situation.sitePreference
            let better = equallyAdvancedPeers(situation).first {
                failoverPriority(of: $0, in: situation) > ours
                    && preference.rank(of: $0.response?.site) >= preference.rank(of: situation.observation.site)
            }
            return better.map {
                .endCycle(
                    .peerHasPriority($0.name, theirs: failoverPriority(of: $0, in: situation), ours: ours),
                    again: .seconds(1))
            }
        },
    ]

    private static let quorumAndLockAcquisitionRules: [Rule] = [
        RestoredDCSRules.restoreReportedByPeerRule,
        Rule(
            "too-few-votes",
            """
            With quorum commit, this member is not promoted until enough quorum standbys are confirmed to be at or \
            behind its LSN. This check ensures that the member has every acknowledged commit (HA-102).
            """
        ) { situation in
            waitDecisionIfTooFewVotes(situation)
        },
        Rule(
            "peer-has-less-to-replay",
            """
            If an otherwise equal member has much less WAL to replay, this member waits up to loop_wait for that member \
            to win the election, because its promotion is faster.
            """
        ) { situation in
            guard situation.hasLeaderLockBeenFree(forLessThan: situation.settings.loopWait) else { return nil }
            let preference = situation.sitePreference
            let better = equallyAdvancedPeers(situation).first {
                situation.replayBacklog(ofMemberThatReplayed: $0.response?.replayedPosition) < situation.replayBacklog
                    && failoverPriority(of: $0, in: situation) == situation.observation.tags.failoverPriority
                    && preference.rank(of: $0.response?.site) == preference.rank(of: situation.observation.site)
            }
            return better.map { .endCycle(.peerHasLessToReplay($0.name), again: .milliseconds(200)) }
        },
        Rule(
            "healthiest",
            """
            If the cluster has no leader and no reachable member is a better candidate, this member tries to acquire \
            the leader lock (HA-103).
            """
        ) { _ in
            .act(.acquireLeaderLock, because: .healthiestInLeaderRace)
        },
    ]

    /// Returns the peers that compete in the leader race. A competitor is reachable, is eligible for promotion and has
    /// a working watchdog (HA-101, HA-384). During a requested switchover or failover, the old leader is excluded, unless
    /// this member lacks some of its WAL (HA-118).
    private static func competingPeers(_ situation: Situation) -> [PeerStatus] {
        (situation.facts.peers ?? []).filter { peer in
            guard let response = peer.response, !response.hasWatchdogFailed else { return false }
            // A new clone neither competes nor votes, because it might have lost the commits that it has confirmed.
            if response.isUnconfirmedClone == true, !situation.isSyncKeyVoid { return false }
            // After a major upgrade, exclude a member that still has the old database. Its LSN cannot be compared with
            // LSNs of the upgraded database.
            if let theirs = response.systemIdentifier, theirs == situation.cluster?.upgrade?.oldSystemIdentifier,
                situation.systemIdentifier == situation.cluster?.upgrade?.newSystemIdentifier
            {
                return false
            }
            // Exclude a replica with data from before a restore, even if the history does not show the restore.
            if response.isInRecovery, situation.cluster?.currentRestore?.hasReplaced(response.timeline) == true {
                return false
            }
            if RequestedFailoverRace.isRequestDue(situation), situation.failoverRequest?.leader == peer.name,
                !RequestedFailoverRace.lacksFinalWAL(at: situation.ownLSN, situation)
            {
                return false
            }
            // A member on an older timeline does not compete, regardless of its LSN, because its WAL is not part of the
            // cluster's history. Two such members are compared with each other.
            if response.isInRecovery, situation.promotionEligibility.isOutdated(response.timeline),
                situation.outdatedTimelineReason == nil
            {
                return false
            }
            if situation.usesSynchronousReplication, let sync = situation.cluster?.sync, !sync.contains(peer.name) {
                if situation.settings.synchronousMode == .on { return false }
                // If `/sync` names this member as the leader, ignore replicas that `/sync` does not list. This member
                // already has every commit acknowledged since it became the leader in `/sync`.
                if sync.leader?.matches(situation.me) == true, response.isInRecovery { return false }
            }
            return isEligible(peer, response, situation) || isQuorumVoter(peer, situation)
                || situation.observation.isUnconfirmedClone == true
        }
    }

    /// Returns the competitors that have this member's LSN, except for the former leader. A member in an unaffected pod
    /// never yields to one in a disrupted pod.
    private static func equallyAdvancedPeers(_ situation: Situation) -> [PeerStatus] {
        let former = situation.usesSynchronousReplication ? situation.cluster?.sync.leader : lastLeader(situation)
        return competingPeers(situation).filter { peer in
            peer.name != former && canJoinRace(peer, situation) && peer.response?.position == situation.ownLSN
                && failoverPriority(of: peer, in: situation) > 0
                && (!situation.avoidsPod(of: peer.name) || situation.avoidsPod(of: situation.me))
                && (!usesQuorum(situation) || isQuorumVoter(peer, situation))
        }
    }

    /// Whether the peer can join the leader race. `/failsafe` does not list a peer that has been disconnected from the
    /// DCS, although it might have kept streaming. An agent that started without the DCS gets the time for one more
    /// attempt, because the agents do not reconnect simultaneously after a DCS outage.
    private static func canJoinRace(_ peer: PeerStatus, _ situation: Situation) -> Bool {
        let reconnectionTime = situation.settings.loopWait + situation.settings.retryTimeout
        return !situation.promotionEligibility.isMissingFromFailsafeKey(peer.name)
            && (peer.response?.hasNeverReachedDCS != true
                || situation.hasLeaderLockBeenFree(forLessThan: reconnectionTime))
    }

    /// Whether the peer is a quorum voter on this member's timeline that can never be promoted. Its additional WAL was not
    /// acknowledged if enough other voters are at or behind this member, which `too-few-votes` checks.
    private static func isVoterOnly(_ peer: PeerStatus, _ situation: Situation) -> Bool {
        guard let response = peer.response, !isEligible(peer, response, situation) else {
            return false
        }
        return (response.timeline ?? Timeline(1)) <= (situation.timeline ?? Timeline(1))
    }

    private static func isEligible(_ peer: PeerStatus, _ response: PeerResponse, _ situation: Situation) -> Bool {
        tags(peer, response, situation).isEligibleForPromotion || response.isRecoveringAsLeader == true
    }

    private static func tags(_ peer: PeerStatus, _ response: PeerResponse, _ situation: Situation) -> Tags {
        situation.cluster?.member(peer.name)?.tags ?? response.tags
    }

    private static func failoverPriority(of peer: PeerStatus, in situation: Situation) -> Int {
        peer.response.map { tags(peer, $0, situation).failoverPriority } ?? 0
    }

    private static func lastLeader(_ situation: Situation) -> MemberName? {
        situation.observation.lastClusterWithLeader?.leader?.name
    }

    /// With quorum commit, returns a decision to wait if too few voters confirm that this member has every acknowledged
    /// commit. Otherwise returns nil. The quorum in `/sync` applies until a leader changes it, even if the replication
    /// mode has changed since.
    static func waitDecisionIfTooFewVotes(_ situation: Situation) -> Decision? {
        guard usesQuorum(situation), let sync = situation.cluster?.sync, sync.leader?.matches(situation.me) != true
        else { return nil }
        // If `/sync` does not list this member, this member cannot vote for itself and needs one more vote from the
        // others.
        let needed = sync.quorum + (sync.contains(situation.me) ? 0 : 1)
        let votes = countOfVotersNotAhead(situation)
        if votes >= needed { return nil }
        let hasPendingVote = competingPeers(situation).contains {
            isQuorumVoter($0, situation) && !QuorumVoterDisconnection.hasFinalLSN($0, situation)
        }
        // A voter normally disconnects at once, but a stalled disk can delay it for up to a minute.
        let interval: Duration = .milliseconds(situation.hasLeaderLockBeenFree(forLessThan: .seconds(1)) ? 50 : 200)
        return .endCycle(.tooFewVotes(votes, quorum: needed), again: hasPendingVote ? interval : .seconds(1))
    }

    static func usesQuorum(_ situation: Situation) -> Bool {
        situation.usesSynchronousReplication
            && (situation.settings.synchronousMode == .quorum || situation.cluster?.sync.quorum != 0)
    }

    /// Whether the peer's WAL is ahead of this member's WAL. With synchronous replication, a newer timeline is ahead
    /// regardless of LSN, because a standby that missed the last failover might have a higher LSN from WAL that was
    /// never acknowledged. After a DCS restore, the order must match that of `ahead-after-restore`, or two members could
    /// each leave the election to the other.
    private static func isPeerAhead(_ peer: PeerStatus, _ situation: Situation) -> Bool {
        guard let position = peer.response?.position else { return false }
        let isAfterRestore = situation.observation.dcsRollback != nil && !situation.isStandbyCluster
        if situation.usesSynchronousReplication || isAfterRestore || situation.outdatedTimelineReason != nil,
            let isNewer = peer.hasNewerTimeline(than: situation.timeline)
        {
            return isNewer
        }
        return position > situation.ownLSN && !isSlightlyBehindWhileStreaming(situation, comparedTo: peer)
    }

    /// Whether this member trails a peer only slightly while both are still receiving WAL. The leader race ignores such
    /// lag. Otherwise, as long as the upstream keeps writing, every member would see another member ahead and none
    /// would be promoted.
    ///
    /// This happens in a standby cluster, including one that was promoted while it had no leader. It also happens when
    /// a primary keeps writing after its agent has died.
    static func isSlightlyBehindWhileStreaming(_ situation: Situation, comparedTo peer: PeerStatus) -> Bool {
        let isUpstreamStillSending =
            isReplicatingFromRemote(situation)
            || peer.response?.isReceivingWAL == true && !situation.usesSynchronousReplication
        guard isUpstreamStillSending, let position = peer.response?.position,
            situation.runningServer?.isStreaming == true,
            !situation.hasElapsed(lessThan: situation.settings.loopWait, since: situation.ruleState.leaderLockFreeSince)
        else { return false }
        return situation.ownLSN.lag(behind: position) <= situation.settings.maximumLagOnFailover
    }

    private static func isReplicatingFromRemote(_ situation: Situation) -> Bool {
        situation.isStandbyCluster || situation.ruleState.configuredUpstream == .remote
            || situation.observation.lastClusterWithLeader?.leaderMember?.role == .standbyLeader
    }

    /// Whether the peer is the former leader, whose extra WAL has no synchronous commits (HA-099). A leader that has
    /// rebooted within `ttl` keeps its precedence, and with it the commits that did not wait for a standby.
    private static func isFormerSyncLeader(_ peer: PeerStatus, _ situation: Situation) -> Bool {
        situation.usesSynchronousReplication && peer.response?.isRecoveringAsLeader != true
            && situation.cluster?.sync.leader?.matches(peer.name) == true
    }

    private static func isQuorumVoter(_ peer: PeerStatus, _ situation: Situation) -> Bool {
        usesQuorum(situation) && situation.cluster?.sync.contains(peer.name) == true
    }

    /// Counts the other voters that are not ahead of this member.
    private static func countOfVotersNotAhead(_ situation: Situation) -> Int {
        competingPeers(situation).count {
            isQuorumVoter($0, situation) && ($0.response?.position ?? .zero) > .zero && !isPeerAhead($0, situation)
                && QuorumVoterDisconnection.hasFinalLSN($0, situation)
                // Do not count a voter with a higher LSN, even on an older timeline, because it might have commits that
                // this member lacks.
                && ($0.response?.position ?? .zero) <= situation.ownLSN
        }
    }
}
