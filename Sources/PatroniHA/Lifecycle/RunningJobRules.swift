// Rules that apply while a job is running. Only one job runs at a time (HA-160). The HA loop keeps renewing the leader
// lock until the job ends (HA-024).

import PatroniClusterModel
import PatroniSupport

enum RunningJobRules {
    static let table = RuleTable(
        "job-in-progress", "A long task is under way, or was called off this turn.",
        when: { $0.job != nil || $0.hasPerformed(.cancelJob) },
        [
            Rule("start-called-off", "The start took too long: stop what there is of it and let another member lead.") {
                situation in
                guard situation.job == nil, situation.facts.lockRenewal == .held else { return nil }
                return .act(.startJob(.demote(.immediate)), because: .stoppedAfterStartTimeout)
            },
            Rule("look-again", "What a task that was called off has left behind shows only at the next look.") {
                situation in
                situation.job == nil && !situation.mayBeWritable
                    ? .endCycle(.recheckingAfterJobCancellation, again: .zero) : nil
            },
            Rule(
                "primary-start-timeout",
                "A primary that takes too long to start gives way, if a standby can take over (HA-150, HA-151)."
            ) { situation in
                guard situation.holdsLeaderLock, !situation.isPaused, let limit = startTimeout(situation),
                    elapsedStartTime(situation) > limit
                else {
                    return nil
                }
                return situation.decideIfFailoverIsPossible(.act(.cancelJob, because: .stoppedAfterStartTimeout))
            },
            Rule(
                "promotion-stands-still",
                "A promotion first replays all that was received, however long that takes. One that gets no further gives way, if a standby can take over."
            ) { situation in
                guard situation.job == .promote, situation.observation.job?.isIrreversible == true,
                    situation.holdsLeaderLock, !situation.isPaused,
                    let since = situation.ruleState.replayProgress?.since,
                    situation.observation.now - since >= replayStallTimeout
                else { return nil }
                return situation.decideIfFailoverIsPossible(.act(.cancelJob, because: .promotionStalled))
            },
            Rule("lost-the-key", "Another member leads, or may, while this one writes or is about to (HA-162).") {
                situation in
                guard let job = situation.job, !job.isDemotion, situation.ruleState.bootstrap == .inactive,
                    hasLostLeaderLock(situation)
                else {
                    return nil
                }
                let isBeforeOrder = job == .promote && situation.observation.job?.isIrreversible != true
                if situation.isPaused, !isBeforeOrder, !situation.hasUnfinishedPromotion { return nil }
                guard situation.mayBeWritable || situation.isJobCreatingPrimary else { return nil }
                return .act(.cancelJob, because: job == .promote ? .lockLostBeforePromotion : .lockLostDuringJob(job))
            },
            Rule(
                "old-database",
                "The cluster has got a new major version meanwhile: what this member does with its old data leads nowhere."
            ) { situation in
                switch situation.job {
                case .start(.standby), .rewind, .checkDivergence, .follow, .copySlots:
                    MajorUpgradeRules.dataPredatesUpgrade(situation)
                        ? .act(.cancelJob, because: .dataPredatesMajorUpgrade) : nil
                default: nil
                }
            },
            Rule("keep-the-key", "The key was renewed; the task goes on (HA-161).") { situation in
                guard let job = situation.job, situation.facts.lockRenewal == .held else { return nil }
                return .endCycle(.renewedLock(during: job))
            },
            Rule("wait", "Everything else waits for its end (HA-163).") { situation in
                situation.job.map { job in
                    situation.ruleState.isStartAfterDemotion(job)
                        ? .endCycle(.startingAfterDemotion)
                        : .endCycle(.jobInProgress(situation.ruleState.jobShownToOperators(for: job)))
                }
            },
        ])

    /// How long WAL replay can make no progress before a promotion counts as stalled. The timeout is long because a
    /// single WAL record can be slow to replay, for example if it removes thousands of files.
    static let replayStallTimeout: Duration = .seconds(60)

    /// Returns the timeout of the running start, or nil if the job does not start a primary.
    private static func startTimeout(_ situation: Situation) -> Duration? {
        switch situation.job {
        case .start(.primary): situation.settings.primaryStartTimeout
        case .restart(let limit) where situation.ruleState.role == .primary:
            limit ?? situation.settings.primaryStartTimeout
        default: nil
        }
    }

    /// Returns how long PostgreSQL has been starting. For a restart, the time spent on the shutdown is excluded.
    private static func elapsedStartTime(_ situation: Situation) -> Duration {
        let began =
            situation.job == .start(.primary) ? situation.observation.job?.since : situation.ruleState.startingSince
        return situation.observation.now - (began ?? situation.observation.now)
    }

    private static func hasLostLeaderLock(_ situation: Situation) -> Bool {
        // If this member has just taken over in a sealed failover, ignore the leader that the DCS shows. The DCS was
        // read before the takeover.
        if let leader = situation.leader {
            return leader != situation.me
                && !(situation.hasPerformed(.takeOverInSealedFailover) && situation.facts.lockAcquisition == .held)
        }
        return situation.isLeaderLockFree && situation.facts.lockAcquisition != .held
            && situation.remainingLease == .zero
    }
}
