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
        lockOutcomeRules + preparationRules + primaryRules + electionRules)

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
                situation.remainingLease == .zero, !situation.isSuspendedRecently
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

    /// With quorum commit, even a member that cannot be promoted votes, so these rules precede its eligibility.
    private static let preparationRules: [Rule] = [
        UnfencedLeaderRule.rule,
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
    ]

    /// A running primary holds no election. It takes the lock unless another member has been promoted since.
    private static let primaryRules: [Rule] = [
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
    ]

    /// The steps of ``Election/reason(against:)`` for this member, and the query that they need.
    private static let electionRules: [Rule] = [
        ElectionSteps.eligibility(in: \.election),
        Rule(
            "not-synchronous",
            """
            If synchronous_mode is on and /sync does not list this member, or lists it for data that has been replaced \
            since, the member is not promoted automatically, because it might lack acknowledged commits. If the data of \
            every listed member has been replaced, the election compares LSNs instead (HA-093).
            """
        ) { situation in
            let election = situation.election
            guard let reason = election.missingListing(of: election.own) else { return nil }
            // A rebuilt leader publishes `nosync`. Otherwise the query would only delay following the next leader.
            let leader = situation.cluster?.members.first { election.sync?.leader?.matches($0.name) == true }
            let mightBeVoid = election.own.isUnconfirmedClone || leader?.tags.canBeSynchronous == false
            return (mightBeVoid ? situation.pendingPeerQuery : nil) ?? .endCycle(reason, again: .seconds(1))
        },
        Rule(
            "ask-the-others",
            """
            Before trying to acquire the leader lock, the agent queries the other members for their current LSNs, \
            because the values in the DCS can be up to loop_wait old. The candidate of a switchover skips the query if \
            it wins without the others (HA-095, HA-115).
            """
        ) { situation in
            guard let query = situation.pendingPeerQuery else { return nil }
            guard situation.dueFailoverRequest?.isSwitchover == true, case let election = situation.election,
                election.isRequested(election.own), !election.hasDCSLostChanges
            else { return query }
            return election.reason(against: election.own) == nil ? nil : query
        },
        ElectionSteps.writeDeadline(in: \.election),
        ElectionSteps.requiredPosition(in: \.election),
        Rule(
            "former-leader-is-recovering",
            """
            This member waits for up to primary_start_timeout for a member that is starting and might have more commits. \
            That is a leader that has returned from a reboot or from fencing. If the DCS has lost changes, this replica \
            does not accept connections yet, or its agent has started without a leader and /sync proves nothing, it is any \
            former primary. After such a start, a replica also gives that member loop_wait (at least 5 s) to appear. If every member in /sync was rebuilt, it is any \
            member. The former leader of a strict pair waits as long for its promoted successor. The standby of a strict pair \
            waits for up to ttl for the last leader, if its agent has started without a leader. An asynchronous replica briefly \
            streams the missing WAL from a member whose promotion has failed.
            """
        ) { situation in
            let election = situation.election
            guard let reason = election.pendingRecovery(before: election.own) else { return nil }
            // That member might have held the lock too briefly for this one to follow it.
            if case .peerIsAhead(let name) = reason, !situation.settings.isSynchronous, !situation.isPaused,
                !situation.observation.tags.isArchiveOnly, election[name]?.timeline == election.own.timeline,
                situation.ruleState.configuredUpstream != .member(name)
            {
                return .act(
                    .startJob(.follow(.member(name), restart: false)), because: .changingUpstream(.member(name)))
            }
            return .endCycle(reason, again: .milliseconds(500))
        },
        ElectionSteps.rivalWithMoreWAL(in: \.election),
        Rule(
            "too-few-votes",
            """
            With synchronous replication, this member is not promoted until enough members in /sync are confirmed to be \
            at or behind its LSN, which proves that it has every acknowledged commit. The same applies to a /sync key that \
            the DCS has lost, and that a member remembers. A manual failover skips this check (HA-102, HA-196).
            """
        ) { situation in
            let election = situation.election
            guard let reason = election.missingVotes(of: election.own) else { return nil }
            // A voter normally disconnects at once, but a stalled disk can delay it for up to a minute.
            let interval: Duration = .milliseconds(situation.hasLeaderLockBeenFree(forLessThan: .seconds(1)) ? 50 : 200)
            return .endCycle(reason, again: election.candidates.allSatisfy(\.hasFinalLSN) ? .seconds(1) : interval)
        },
        ElectionSteps.preferredRival(in: \.election),
        Rule(
            "healthiest",
            """
            If the cluster has no leader, this member qualifies and it has no better candidate to wait for, it tries to \
            acquire the leader lock (HA-103).
            """
        ) { _ in
            .act(.acquireLeaderLock, because: .healthiestInLeaderRace)
        },
    ]
}
