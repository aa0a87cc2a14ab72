// Rules for a leader that has just renewed the leader lock (HA-034).

import PatroniClusterModel
import PatroniSupport

enum LockHolderRules {
    static let table = RuleTable(
        "holding-the-lock",
        "This member holds the leader lock, and PostgreSQL is running.",
        when: {
            !$0.isStandbyCluster && $0.holdsLeaderLock && $0.runningServer != nil && $0.facts.lockRenewal == .held
        },
        [
            Rule(
                "primary-without-watchdog",
                """
                If a watchdog is required but could not be activated, the agent demotes the primary and releases the \
                leader lock (HA-127).
                """
            ) { situation in
                guard situation.isPrimary, let why = situation.watchdogProblem else { return nil }
                return .act(.startJob(.demote(.immediate)), because: .demotedWithoutWatchdog(why))
            },
            StalledReplicaRules.restartAfterReplay,
            Rule(
                "login-refused",
                """
                If the primary is running but rejects the agent's connection, the agent logs a warning and keeps the \
                leader lock, because PostgreSQL is still serving clients.
                """
            ) { situation in
                guard situation.isPrimary, let refusal = situation.server.loginRefusal else { return nil }
                return .endCycle(.agentConnectionRejected(leader: situation.me, refusal))
            },
            Rule(
                "no-action",
                "If this member is the primary and holds the leader lock, no action is needed (HA-125)."
            ) { situation in
                situation.isPrimary ? .endCycle(.leading) : nil
            },
            Rule(
                "paused-standby",
                """
                If a replica holds the leader lock in maintenance mode and is not the candidate of a switchover or \
                manual failover, the agent releases the lock instead of promoting the replica (HA-124).
                """
            ) { situation in
                guard situation.isPaused, situation.failoverRequest?.candidate != situation.me else { return nil }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.releasedLockBecauseNotPrimary)
                    : .act(.releaseLeaderLock, because: .releasedLockBecauseNotPrimary)
            },
            Rule(
                "not-allowed",
                """
                If a replica holds the leader lock but was tagged nofailover after the election, the agent releases \
                the lock instead of promoting the replica.
                """
            ) {
                situation in
                guard !situation.isEligibleForPromotion else { return nil }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.taggedNoFailover) : .act(.releaseLeaderLock, because: .taggedNoFailover)
            },
            Rule(
                "without-watchdog",
                """
                If a replica holds the leader lock but a required watchdog could not be activated, the agent \
                releases the lock instead of promoting the replica (HA-127).
                """
            ) {
                situation in
                guard let why = situation.watchdogProblem else { return nil }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.releasedLockWatchdogUnusable(why), again: .seconds(1))
                    : .act(.releaseLeaderLock, because: .releasedLockWatchdogUnusable(why))
            },
            Rule(
                "backing-off",
                """
                If this member's promotion has just failed, the agent releases the leader lock so that another \
                member can take over (HA-128).
                """
            ) { situation in
                guard let until = situation.ruleState.raceBackoffUntil, situation.observation.now < until else {
                    return nil
                }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.backingOffAfterFailedPromotion)
                    : .act(.releaseLeaderLock, because: .backingOffAfterFailedPromotion)
            },
            Rule(
                "promised",
                """
                If this member recently accepted a failsafe request from another primary, that primary might still be \
                running. To prevent split-brain, the agent delays the promotion until the request has expired.
                """
            ) { situation in
                guard let promised = situation.failsafePromiseRecipient,
                    let until = situation.observation.failsafe.promise?.until
                else {
                    return nil
                }
                return .endCycle(
                    .boundByFailsafePromise(promised), again: min(.seconds(1), until - situation.observation.now))
            },
            Rule(
                "older-timeline",
                """
                If a replica holds the leader lock but is on an outdated timeline, the agent releases the lock. This \
                does not apply to the candidate of a switchover or manual failover, or when a postponed promotion is \
                repeated (HA-097).
                """
            ) {
                situation in
                let isRepeated =
                    situation.ruleState.ownTimeline == .promotionStarted
                    && situation.ruleState.hasLockWithoutProofOfElection != true
                guard situation.failoverRequest?.candidate != situation.me, !isRepeated,
                    let reason = situation.outdatedTimelineReason
                else { return nil }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(reason) : .act(.releaseLeaderLock, because: reason)
            },
            Rule(
                "promote",
                "If this member holds the leader lock and PostgreSQL is a replica, the agent promotes it (HA-126)."
            ) { _ in
                .act(.startJob(.promote), because: .promotedWhileHoldingLock)
            },
        ])
}
