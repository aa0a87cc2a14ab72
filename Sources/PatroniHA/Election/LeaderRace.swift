// Rules that decide whether this member acquires a free leader lock (HA-033). A member does not acquire the lock while
// its PostgreSQL is still starting (HA-086).

import PatroniClusterModel
import PatroniSupport

enum LeaderRace {
    static let table = RuleTable(
        "leader-race",
        """
        No member holds the leader lock, and the local PostgreSQL server is running. The following rules determine the \
        outcome of the leader election.
        """,
        when: { $0.isLeaderLockFree && $0.runningServer != nil },
        [
            lockOutcomeRules, [UnfencedLeaderRule.rule], eligibilityRules, RaceUnderFailsafe.rules,
            RestoredDCSRules.electionRules, [RestoredDCSRules.manualFailoverToReplacedDataRule],
            RequestedFailoverRace.rules,
            [UnrecordedPeerTimelineCheck.rule], RaceComparison.rules,
        ].flatMap(\.self))

    /// Rules for the result of the attempt to acquire the leader lock.
    private static let lockOutcomeRules: [Rule] = [
        Rule(
            "won-clear-request",
            """
            If this member has acquired the leader lock, the agent removes the pending switchover or failover \
            request. In maintenance mode, the request is kept until the promotion has finished (HA-121, HA-392).
            """
        ) { situation in
            guard situation.facts.lockAcquisition == .held, situation.failoverRequest != nil,
                !situation.hasPerformed(.clearFailoverRequest),
                !situation.isPaused || situation.isPrimary || situation.isStandbyCluster
            else { return nil }
            return .act(.clearFailoverRequest, because: .failoverRequestFulfilled)
        },
        Rule(
            "won-as-primary",
            """
            If this member has acquired the leader lock and is already a primary, it keeps running without a \
            promotion.
            """
        ) { situation in
            situation.facts.lockAcquisition == .held && situation.isPrimary
                ? .endCycle(.acquiredLockAsPrimary, again: .zero) : nil
        },
        Rule(
            "won-standby-cluster",
            """
            If this member has acquired the leader lock of a standby cluster, it becomes the standby leader. \
            PostgreSQL is not promoted and replicates from the remote primary (HA-349).
            """
        ) { situation in
            guard situation.facts.lockAcquisition == .held, situation.isStandbyCluster else { return nil }
            if situation.ruleState.role != .standbyLeader {
                return .act(.announceRole(.standbyLeader), because: .becameStandbyLeaderByAcquiringLock)
            }
            return .endCycle(.becameStandbyLeaderByAcquiringLock, again: .zero)
        },
        Rule(
            "won",
            "If this member has acquired the leader lock, the agent promotes PostgreSQL (HA-103)."
        ) { situation in
            situation.facts.lockAcquisition == .held
                ? .act(.startJob(.promote), because: .promotedAfterAcquiringLock) : nil
        },
        Rule(
            "undecided-primary",
            """
            The agent demotes a primary whose leader lock has expired if the DCS does not respond to the request for a \
            new lock. Another member might have won the election (HA-041).
            """
        ) { situation in
            guard case .unknown? = situation.facts.lockAcquisition, situation.isPrimary, !situation.isPaused,
                situation.remainingLease == .zero
            else {
                return nil
            }
            return .act(.startJob(.demote(.withoutDCS)), because: .demotedDCSUnreachable)
        },
        Rule(
            "undecided",
            """
            If the DCS does not respond to the request for the leader lock, the agent checks the result in the next \
            HA loop cycle.
            """
        ) { situation in
            guard case .unknown(let failure)? = situation.facts.lockAcquisition else { return nil }
            return .endCycle(.lockAcquisitionOutcomeUnknown(failure), again: .milliseconds(200))
        },
        Rule(
            "lost-as-primary",
            """
            If another member acquired the leader lock first and this member is a primary, the agent demotes this \
            member to prevent split-brain (HA-104).
            """
        ) { situation in
            guard case .lostTo? = situation.facts.lockAcquisition, situation.isPrimary, !situation.isPaused else {
                return nil
            }
            return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedByLosingRace)
        },
        Rule(
            "lost",
            """
            If another member acquired the leader lock first, this member follows the new leader from the next HA \
            loop cycle (HA-104).
            """
        ) { situation in
            if case .lostTo? = situation.facts.lockAcquisition {
                .endCycle(.lostRace, again: .milliseconds(100))
            } else {
                nil
            }
        },
    ]

    /// Rules that check this member's own eligibility, without querying other members.
    private static let eligibilityRules: [Rule] = [
        // Disconnect from the former leader before checking eligibility for promotion. With quorum commit, even an
        // ineligible member votes with its LSN, so that LSN must stop changing.
        Rule(
            "leave-the-former-leader",
            """
            With quorum commit, the agent stops replication from the former leader before the election. The former \
            leader might only be frozen. If it resumed with its replicas still connected, it could commit transactions \
            that the new leader lacks (HA-102).
            """
        ) { situation in
            guard QuorumVoterDisconnection.mustDisconnectFromFormerLeader(situation) else { return nil }
            // After disconnecting, start a new HA cycle at once to read this member's final LSN.
            return situation.hasPerformed(.disconnectUpstream)
                ? .endCycle(.disconnectingFromFormerLeader, again: .zero)
                : .act(.disconnectUpstream, because: .disconnectingFromFormerLeader)
        },
        Rule(
            "backing-off",
            """
            If this member's last promotion has just failed, it stays out of the election for a short time so that \
            another member can take over (HA-085).
            """
        ) {
            situation in
            guard let until = situation.ruleState.raceBackoffUntil, situation.observation.now < until,
                !situation.isPrimary, !isManualFailoverToSelf(situation)
            else { return nil }
            return .endCycle(.backingOffAfterFailedPromotion, again: until - situation.observation.now)
        },
        Rule(
            "paused-standby",
            """
            In maintenance mode, a replica is not promoted unless it is the candidate of an immediate switchover or \
            manual failover (HA-088).
            """
        ) { situation in
            guard situation.isPaused, !situation.isPrimary,
                situation.failoverRequest?.candidate != situation.me || situation.failoverRequest?.scheduledAt != nil
            else { return nil }
            return .endCycle(.notPromotingInMaintenanceMode)
        },
        Rule(
            "paused-foreign-primary",
            """
            In maintenance mode, if a primary's system identifier does not match the cluster's, the primary keeps \
            running but does not acquire the leader lock (HA-088).
            """
        ) { situation in
            guard situation.isPaused, situation.isPrimary, let cluster = situation.cluster?.initialize.systemIdentifier,
                cluster != situation.systemIdentifier
            else { return nil }
            return .endCycle(.primaryWithoutLockWhilePaused)
        },
        Rule(
            "paused-older-primary",
            """
            In maintenance mode, a primary that is on an outdated timeline keeps running but does not acquire the \
            leader lock, because another member has been promoted since (HA-087).
            """
        ) { situation in
            situation.isPaused && situation.isPrimary ? situation.outdatedTimelineReason.map { .endCycle($0) } : nil
        },
        Rule(
            "paused-replaced-primary",
            """
            In maintenance mode, a suspended primary that was replaced in a sealed failover (fast failover) stays \
            suspended and does not acquire the leader lock.
            """
        ) { situation in
            situation.isPaused && situation.isPrimary && situation.observation.sealedFailover.isReplacedAsLeader
                ? .endCycle(.primaryWithoutLockWhilePaused) : nil
        },
        Rule(
            "older-primary",
            """
            If a primary without the leader lock is on an outdated timeline, the agent demotes it, because another \
            member has been promoted since (HA-087).
            """
        ) { situation in
            guard situation.isPrimary, !situation.isPaused, situation.outdatedTimelineReason != nil else { return nil }
            let reason: Reason =
                situation.isEligibleForPromotion ? .demotedNotHealthiest : .demotedBecauseTaggedNoFailover
            return .act(.startJob(.demote(.immediateWithoutLock)), because: reason)
        },
        Rule(
            "not-synchronous-primary",
            """
            If synchronous replication is enabled and /sync does not list this primary, the agent demotes the primary, \
            because another member has been promoted in the meantime (HA-093).
            """
        ) { situation in
            guard situation.isPrimary, !situation.isPaused, situation.isMissingFromSyncKey else { return nil }
            return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedNotHealthiest)
        },
        Rule(
            "primary-without-watchdog",
            """
            The agent demotes a primary that does not hold the leader lock if a watchdog is required but unusable \
            (HA-091).
            """
        ) {
            situation in
            guard situation.isPrimary, let why = situation.watchdogProblem else { return nil }
            return .act(.startJob(.demote(.immediateWithoutLock)), because: .demotedWithoutWatchdog(why))
        },
        Rule(
            "running-primary",
            """
            If the cluster has no leader and this member is already a primary, it tries to acquire the leader lock. \
            Promoting another member could lose this primary's latest writes (HA-087).
            """
        ) { situation in
            situation.isPrimary ? .act(.acquireLeaderLock, because: .healthiestInLeaderRace) : nil
        },
        Rule(
            "not-allowed",
            """
            If this member is tagged nofailover, it does not take part in the election, unless it is the leader that \
            has rebooted before its lock expired (HA-089).
            """
        ) { situation in
            situation.isEligibleForPromotion ? nil : .endCycle(.taggedNoFailover, again: .seconds(1))
        },
        Rule(
            "without-watchdog",
            "If a watchdog is required but unusable, this member does not take part in the election (HA-091, HA-298)."
        ) {
            situation in
            situation.watchdogProblem.map { .endCycle(.watchdogUnusable($0), again: .seconds(1)) }
        },
        Rule(
            "log-still-grows",
            """
            If primary_race_backoff is set and this replica might still be receiving WAL, the agent delays the \
            election for up to primary_race_backoff seconds. The primary might still be running and reacquire the \
            leader lock (HA-084).
            """
        ) { situation in
            let window = situation.settings.primaryRaceBackoff
            guard window > .zero, !situation.isPaused, !situation.settings.isStandbyCluster,
                situation.failoverRequest?.candidate == nil, situation.failoverRequest?.site == nil,
                let since = situation.ruleState.leaderLockFreeSince, let before = situation.ruleState.lsnOneLoopWaitAgo
            else { return nil }
            let left = since + window - situation.observation.now
            let grows = situation.runningServer?.isStreaming == true && situation.ownLSN > before
            guard left > .zero && grows || left > window - situation.settings.loopWait else { return nil }
            return .endCycle(.raceBackoff(left: left), again: min(left, .seconds(1)))
        },
        Rule(
            "not-synchronous",
            """
            If synchronous_mode is on and this member is not a synchronous standby, it is not promoted \
            automatically, because it might lack acknowledged commits (HA-093).
            """
        ) {
            situation in
            // Skip this rule after a DCS restore, because the `unconfirmed-after-restore` rule applies instead.
            guard situation.isMissingFromSyncKey, situation.settings.synchronousMode == .on,
                !isManualFailoverToSelf(situation),
                situation.observation.dcsRollback == nil
            else { return nil }
            // A rebuilt leader publishes `nosync`, and `/sync` might then be void. Otherwise the query is only a delay.
            let leader = situation.cluster?.members.first { situation.cluster?.sync.leader?.matches($0.name) == true }
            if leader?.tags.canBeSynchronous == false, situation.facts.peers == nil { return .fetch(.statusOfPeers) }
            return .endCycle(.notSynchronous, again: .seconds(1))
        },
        Rule(
            "unconfirmed-clone",
            """
            If the data directory was cloned or restored after a leader added this member to /sync, the member is not \
            promoted automatically, because the new data might lack acknowledged commits. If that is true of every \
            member in /sync, the election compares LSNs instead.
            """
        ) { situation in
            guard situation.isOutrankedClone, !isManualFailoverToSelf(situation) else { return nil }
            return situation.pendingPeerQuery ?? .endCycle(.unconfirmedClone, again: .seconds(1))
        },
    ]

    static func isManualFailoverToSelf(_ situation: Situation) -> Bool {
        situation.promotionEligibility.isManualFailover(to: situation.me)
    }
}
