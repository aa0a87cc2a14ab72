// Rules for renewing the leader lock, which the leader does before anything else (HA-123).

import PatroniClusterModel

enum LeaderLockRenewal {
    static let table = RuleTable(
        "keeping-the-leader-key",
        "The DCS shows this member as the holder of the leader lock.",
        when: { $0.holdsLeaderLock && !isReleasingLock($0) },
        [
            Rule(
                "just-let-go",
                """
                If this member has just released the leader lock but a stale DCS read still shows it as the leader, \
                the agent waits and does not renew the lock.
                """
            ) {
                situation in
                guard situation.facts.lockRenewal == nil, situation.ruleState.role == .demoted,
                    situation.remainingLease == .zero, situation.job == nil,
                    situation.server == .stopped,
                    situation.hasElapsed(lessThan: .seconds(2), since: situation.ruleState.stoppedSince)
                else { return nil }
                return .endCycle(.waitingForNewLeaderAfterDemotion, again: .milliseconds(200))
            },
            Rule(
                "renew",
                """
                If this member holds the leader lock, the agent renews the lock before it does anything else in the \
                HA loop cycle.
                """
            ) { situation in
                situation.facts.lockRenewal == nil ? .act(.renewLeaderLock, because: .leading) : nil
            },
            Rule(
                "silent-but-valid",
                """
                If the DCS does not respond to a renewal but the leader lock has not expired, the agent retries. No \
                other member can acquire the lock before it expires.
                """
            ) {
                situation in
                guard case .unknown(let failure)? = situation.facts.lockRenewal else { return nil }
                return situation.decisionToWaitForDCS(
                    because: .dcsUnreachableLeaseValid(left: situation.remainingLease, failure),
                    again: .milliseconds(500))
            },
            Rule(
                "cancel-promotion",
                """
                If the leader lock could not be renewed and PostgreSQL has not received the promotion request yet, \
                the agent cancels the promotion (HA-162).
                """
            ) { situation in
                guard hasRenewalFailed(situation), situation.job == .promote,
                    situation.observation.job?.isIrreversible == false
                else { return nil }
                return .act(.cancelJob, because: .lockLostBeforePromotion)
            },
            Rule(
                "paused",
                """
                If the leader lock could not be renewed in maintenance mode, the agent leaves the primary running \
                (HA-348).
                """
            ) { situation in
                guard hasRenewalFailed(situation), situation.isPaused, situation.mayBeWritable else { return nil }
                return .endCycle(.stayingPrimaryAfterFailedRenewalWhilePaused)
            },
            Rule(
                "cancel-job",
                """
                If the leader lock could not be renewed, the agent cancels the running background job, which could \
                delay the demotion.
                """
            ) { situation in
                guard hasRenewalFailed(situation), let job = situation.job, !job.isDemotion,
                    situation.mayBeWritable || situation.isJobCreatingPrimary
                else {
                    return nil
                }
                return .act(.cancelJob, because: .lockLostDuringJob(job))
            },
            Rule(
                "lost-while-starting",
                """
                If the leader lock could not be renewed while the primary is starting, the agent stops PostgreSQL \
                before it accepts writes (HA-149).
                """
            ) {
                situation in
                guard hasRenewalFailed(situation), situation.job == nil, situation.server == .starting,
                    situation.mayBeWritable
                else { return nil }
                return .act(
                    .startJob(.demote(demotionModeAfterFailedRenewal(situation))),
                    because: .stoppedAfterLockLostDuringStart)
            },
            Rule(
                "gone",
                """
                If the leader lock has disappeared and no other member holds it, the primary enters the election at \
                once. The election checks whether another member has been the leader in the meantime.
                """
            ) { situation in
                guard case .lostTo(nil)? = situation.facts.lockRenewal, situation.job == nil, situation.isPrimary else {
                    return nil
                }
                return .endCycle(.leaderKeyGone, again: .milliseconds(50))
            },
            Rule(
                "demote",
                """
                If the leader lock could not be renewed, the agent demotes the primary to prevent split-brain \
                (HA-044).
                """
            ) {
                situation in
                guard hasRenewalFailed(situation), situation.job == nil, situation.mayBeWritable else { return nil }
                return .act(
                    .startJob(.demote(demotionModeAfterFailedRenewal(situation))),
                    because: .demotedAfterFailedLockRenewal)
            },
            Rule(
                "look-again",
                """
                After cancelling a job because the leader lock could not be renewed, the agent starts a new HA loop \
                cycle to check the state of PostgreSQL.
                """
            ) {
                situation in
                hasRenewalFailed(situation) && situation.hasPerformed(.cancelJob)
                    ? .endCycle(.notPromotingAfterFailedLockRenewal, again: .zero) : nil
            },
            Rule(
                "do-not-promote",
                """
                If the leader lock could not be renewed and PostgreSQL is not a primary, the agent does not promote \
                PostgreSQL (HA-044).
                """
            ) { situation in
                guard hasRenewalFailed(situation), situation.job?.isDemotion != true else { return nil }
                return .endCycle(.notPromotingAfterFailedLockRenewal, again: .seconds(1))
            },
        ])

    private static func hasRenewalFailed(_ situation: Situation) -> Bool {
        switch situation.facts.lockRenewal {
        case .lostTo, .unknown: true
        case .held, nil: false
        }
    }

    private static func demotionModeAfterFailedRenewal(_ situation: Situation) -> DemotionMode {
        if case .unknown? = situation.facts.lockRenewal { .withoutDCS } else { .immediateWithoutLock }
    }

    /// Whether a running demotion is releasing the leader lock. The lock must not be renewed during that release.
    private static func isReleasingLock(_ situation: Situation) -> Bool {
        switch situation.job {
        case .demote(.graceful), .demote(.toStandbyCluster): situation.observation.job?.isIrreversible == true
        case .demote: true
        default: false
        }
    }
}
