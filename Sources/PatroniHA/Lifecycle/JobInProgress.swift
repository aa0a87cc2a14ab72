// Rules for when a job is running. Only one job runs at a time (HA-160), and the HA loop renews the leader lock and
// waits (HA-024).

import PatroniClusterModel
import PatroniSupport

enum JobInProgress {
    static let table = RuleTable(
        "job-in-progress", "A long task is under way, or was called off this turn.",
        when: { $0.job != nil || $0.did(.cancelJob) },
        [
            Rule("start-called-off", "The start took too long: stop what there is of it and let another member lead.") {
                now in
                guard now.job == nil, now.facts.renewal == .held else { return nil }
                return .act(.begin(.demote(.immediate)), because: .stoppedStartTimeout)
            },
            Rule("look-again", "What a task that was called off has left behind shows only at the next look.") { now in
                now.job == nil && !now.mayBeWritable ? .settled(.lookingAgain, again: .zero) : nil
            },
            Rule(
                "primary-start-timeout",
                "A primary that takes too long to start gives way, if a standby can take over (HA-150, HA-151)."
            ) { now in
                guard now.holdsLeaderKey, !now.isPaused, let limit = startLimit(now), startingFor(now) > limit else {
                    return nil
                }
                return now.whenFailoverIsPossible(.act(.cancelJob, because: .stoppedStartTimeout))
            },
            Rule(
                "promotion-stands-still",
                "A promotion first replays all that was received, however long that takes. One that gets no further gives way, if a standby can take over."
            ) { now in
                guard now.job == .promote, now.observation.job?.isPastReturn == true, now.holdsLeaderKey, !now.isPaused,
                    let since = now.memory.replay?.since, now.observation.now - since >= replayPatience
                else { return nil }
                return now.whenFailoverIsPossible(.act(.cancelJob, because: .promotionStandsStill))
            },
            Rule("lost-the-key", "Another member leads, or may, while this one writes or is about to (HA-162).") {
                now in
                guard let job = now.job, !job.isDemotion, now.memory.bootstrap == .notOurs, hasLostTheKey(now) else {
                    return nil
                }
                let isBeforeOrder = job == .promote && now.observation.job?.isPastReturn != true
                if now.isPaused, !isBeforeOrder, !now.hasUnfinishedPromotion { return nil }
                guard now.mayBeWritable || now.willBeWritable else { return nil }
                return .act(.cancelJob, because: job == .promote ? .promotionLost : .jobLost(job))
            },
            Rule(
                "old-database",
                "The cluster has got a new major version meanwhile: what this member does with its old data leads nowhere."
            ) { now in
                switch now.job {
                case .start(.standby), .rewind, .checkDivergence, .follow, .copySlots:
                    Upgrading.hasOldDatabase(now) ? .act(.cancelJob, because: .hasOldDatabase) : nil
                default: nil
                }
            },
            Rule("keep-the-key", "The key was renewed; the task goes on (HA-161).") { now in
                guard let job = now.job, now.facts.renewal == .held else { return nil }
                return .settled(.keepingTheKey(during: job))
            },
            Rule("wait", "Everything else waits for its end (HA-163).") { now in
                now.job.map { job in
                    now.memory.comesBackAfterDemotion(by: job)
                        ? .settled(.startingAfterDemotion) : .settled(.jobInProgress(now.memory.whole(of: job)))
                }
            },
        ])

    /// How long replay can stall during a promotion. A single WAL record can take long to replay, for example if it
    /// removes thousands of files.
    static let replayPatience: Duration = .seconds(60)

    /// Returns the timeout of the running start, or nil if the job does not start a primary.
    private static func startLimit(_ now: Situation) -> Duration? {
        switch now.job {
        case .start(.primary): now.settings.primaryStartTimeout
        case .restart(let limit) where now.memory.role == .primary: limit ?? now.settings.primaryStartTimeout
        default: nil
        }
    }

    /// Returns how long PostgreSQL has been starting. For a restart, the time spent on the shutdown is excluded.
    private static func startingFor(_ now: Situation) -> Duration {
        let began = now.job == .start(.primary) ? now.observation.job?.since : now.memory.startingSince
        return now.observation.now - (began ?? now.observation.now)
    }

    private static func hasLostTheKey(_ now: Situation) -> Bool {
        // The DCS might have been read before this member's takeover.
        if let leader = now.leader {
            return leader != now.me && !(now.did(.takeOver) && now.facts.acquisition == .held)
        }
        return now.isUnlocked && now.facts.acquisition != .held && now.leaseLeft == .zero
    }
}
