// Rules for renewing the leader lock, which the leader does before anything else (HA-123).

import PatroniClusterModel

enum LeaderLockRenewal {
    static let table = RuleTable(
        "keeping-the-leader-key", "The store says that this member holds the leader key.",
        when: { $0.holdsLeaderLock && !isReleasingLock($0) },
        [
            Rule("just-let-go", "What we have just given away may still look like ours in an old picture of the store.")
            {
                situation in
                guard situation.facts.lockRenewal == nil, situation.ruleState.role == .demoted,
                    situation.remainingLease == .zero, situation.job == nil,
                    situation.server == .stopped,
                    situation.hasElapsed(lessThan: .seconds(2), since: situation.ruleState.stoppedSince)
                else { return nil }
                return .endCycle(.waitingForNewLeaderAfterDemotion, again: .milliseconds(200))
            },
            Rule("renew", "Whatever else happens this turn, it happens under a fresh lease.") { situation in
                situation.facts.lockRenewal == nil ? .act(.renewLeaderLock, because: .leading) : nil
            },
            Rule(
                "silent-but-valid", "A lost answer is not a lost key; until the lease ends no other member can have it."
            ) {
                situation in
                guard case .unknown(let failure)? = situation.facts.lockRenewal,
                    situation.remainingLease > situation.shutdownMarginBeforeLeaseExpiry
                else {
                    return nil
                }
                return .endCycle(
                    .dcsUnreachableLeaseValid(left: situation.remainingLease, failure), again: .milliseconds(500))
            },
            Rule(
                "cancel-promotion",
                "The key was lost before PostgreSQL was told to promote: nothing has happened yet (HA-162)."
            ) { situation in
                guard hasRenewalFailed(situation), situation.job == .promote,
                    situation.observation.job?.isIrreversible == false
                else { return nil }
                return .act(.cancelJob, because: .lockLostBeforePromotion)
            },
            Rule("paused", "In maintenance mode a primary is never stopped (HA-348).") { situation in
                guard hasRenewalFailed(situation), situation.isPaused, situation.mayBeWritable else { return nil }
                return .endCycle(.stayingPrimaryAfterFailedRenewalWhilePaused)
            },
            Rule("cancel-job", "What runs must not delay the stop of a primary that has lost the key.") { situation in
                guard hasRenewalFailed(situation), let job = situation.job, !job.isDemotion,
                    situation.mayBeWritable || situation.isJobCreatingPrimary
                else {
                    return nil
                }
                return .act(.cancelJob, because: .lockLostDuringJob(job))
            },
            Rule("lost-while-starting", "A primary that is still starting must not come up without the key (HA-149).") {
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
                "No member holds it: whether it may be ours again is for the race to say, which looks whether another member has led since."
            ) { situation in
                guard case .lostTo(nil)? = situation.facts.lockRenewal, situation.job == nil, situation.isPrimary else {
                    return nil
                }
                return .endCycle(.leaderKeyGone, again: .milliseconds(50))
            },
            Rule("demote", "Another member leads, or may from now on: two primaries are worse than none (HA-044).") {
                situation in
                guard hasRenewalFailed(situation), situation.job == nil, situation.mayBeWritable else { return nil }
                return .act(
                    .startJob(.demote(demotionModeAfterFailedRenewal(situation))),
                    because: .demotedAfterFailedLockRenewal)
            },
            Rule("look-again", "What a task that was called off has left behind shows only at the next look.") {
                situation in
                hasRenewalFailed(situation) && situation.hasPerformed(.cancelJob)
                    ? .endCycle(.notPromotingAfterFailedLockRenewal, again: .zero) : nil
            },
            Rule("do-not-promote", "Without the key there is nothing to promote for (HA-044).") { situation in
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
