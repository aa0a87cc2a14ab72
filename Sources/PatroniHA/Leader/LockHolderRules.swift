// Rules for a leader that has just renewed the leader lock (HA-034).

import PatroniClusterModel
import PatroniSupport

enum LockHolderRules {
    static let table = RuleTable(
        "holding-the-lock", "We hold the key, and PostgreSQL answers.",
        when: {
            !$0.isStandbyCluster && $0.holdsLeaderLock && $0.runningServer != nil && $0.facts.lockRenewal == .held
        },
        [
            Rule(
                "primary-without-watchdog",
                "A watchdog is required and could not be activated: another member shall lead (HA-127)."
            ) { situation in
                guard situation.isPrimary, let why = situation.watchdogProblem else { return nil }
                return .act(.startJob(.demote(.immediate)), because: .demotedWithoutWatchdog(why))
            },
            Rule(
                "login-refused",
                "PostgreSQL answers and lets this agent not in: it is alive and serves its clients, so it keeps the key."
            ) { situation in
                guard situation.isPrimary, let refusal = situation.server.loginRefusal else { return nil }
                return .endCycle(.agentConnectionRejected(leader: situation.me, refusal))
            },
            Rule("no-action", "A primary with the key: all is well (HA-125).") { situation in
                situation.isPrimary ? .endCycle(.leading) : nil
            },
            Rule(
                "paused-standby",
                "In maintenance mode a standby is not promoted; the key must not promise a primary (HA-124)."
            ) { situation in
                guard situation.isPaused, situation.failoverRequest?.candidate != situation.me else { return nil }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.releasedLockBecauseNotPrimary)
                    : .act(.releaseLeaderLock, because: .releasedLockBecauseNotPrimary)
            },
            Rule("not-allowed", "It got the key before it was tagged nofailover, and is no primary: let it go.") {
                situation in
                guard !situation.isEligibleForPromotion else { return nil }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.taggedNoFailover) : .act(.releaseLeaderLock, because: .taggedNoFailover)
            },
            Rule("without-watchdog", "A watchdog is required and could not be activated: let the key go (HA-127).") {
                situation in
                guard let why = situation.watchdogProblem else { return nil }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.releasedLockWatchdogUnusable(why), again: .seconds(1))
                    : .act(.releaseLeaderLock, because: .releasedLockWatchdogUnusable(why))
            },
            Rule("backing-off", "Our promotion was just called off: another member shall try (HA-128).") { situation in
                guard let until = situation.ruleState.raceBackoffUntil, situation.observation.now < until else {
                    return nil
                }
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(.backingOffAfterFailedPromotion)
                    : .act(.releaseLeaderLock, because: .backingOffAfterFailedPromotion)
            },
            Rule(
                "promised", "We have let another primary go on without the store: until that ends, two would write."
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
                "older-timeline", "Another member led a newer timeline: promoting this one would fork history (HA-097)."
            ) {
                situation in
                guard situation.failoverRequest?.candidate != situation.me,
                    let (own, recorded) = LeaderRace.timelineMismatch(situation), own != nil
                else {
                    return nil
                }
                let reason = Reason.olderTimeline(own: own, recorded: recorded)
                return situation.hasPerformed(.releaseLeaderLock)
                    ? .endCycle(reason) : .act(.releaseLeaderLock, because: reason)
            },
            Rule("promote", "The key says that this member is to be the primary (HA-126).") { _ in
                .act(.startJob(.promote), because: .promotedWhileHoldingLock)
            },
        ])
}
