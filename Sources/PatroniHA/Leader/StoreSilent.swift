// Rules for when the DCS is unreachable. The leader might be unchanged, so a primary keeps running until its lease
// expires.

import PatroniClusterModel

enum StoreSilent {
    static let table = RuleTable(
        "store-silent", "The store could not be read this turn.", when: { $0.cluster == nil },
        [
            Rule(
                "paused",
                "In maintenance mode no primary is stopped, store or no store (HA-416); only a promotion still needs its lease."
            ) { now in
                guard now.isPaused, !now.hasUnfinishedPromotion, case .silent(let failure) = now.observation.store
                else { return nil }
                return .settled(.storeSilent(failure))
            },
            Rule("already-demoting", "The stop is under way; a second one would not be faster.") { now in
                guard case .demote = now.job, let job = now.job else { return nil }
                return .settled(.jobInProgress(job))
            },
            Rule("lease-valid", "No other member can have become leader yet: keep the writes running and try again.") {
                now in
                guard isDangerous(now), now.leaseLeft > now.safetyMargin,
                    case .silent(let failure) = now.observation.store
                else { return nil }
                return .settled(
                    .storeSilentLeaseValid(left: now.leaseLeft, failure),
                    again: min(.seconds(1), now.leaseLeft - now.safetyMargin))
            },
            Rule("free-the-hands", "What runs must not delay the stop of the primary.") { now in
                guard isDangerous(now), now.job != nil else { return nil }
                return .act(.cancelJob, because: .demotedStoreGone)
            },
            Rule("lease-ends", "From here on another member may take over: stop accepting writes (HA-041).") { now in
                isDangerous(now) ? .act(.begin(.demote(.offline)), because: .demotedStoreGone) : nil
            },
            Rule(
                "demoted",
                "A demoted primary still serves readers while the members wait for the store (HA-140), and so does a server that an agent finds stopped when it begins."
            ) { now in
                guard now.server == .stopped, now.memory.role == .demoted || isFoundStopped(now), now.job == nil,
                    now.memory.startFailure.flatMap(now.backoff) == nil, now.control != nil
                else { return nil }
                return .act(.begin(.start(.standby(.nobody))), because: .startedReadOnly)
            },
            Rule("wait", "Without the store a standby stays what it is (HA-042).") { now in
                guard case .silent(let failure) = now.observation.store else { return nil }
                return .settled(.storeSilent(failure), again: now.did(.cancelJob) ? .zero : .seconds(1))
            },
        ])

    /// Whether the server was already stopped when this agent started, for example after an upgrade or a power failure.
    /// It should then be started again.
    private static func isFoundStopped(_ now: Situation) -> Bool {
        now.memory.hasRun != true && now.leaseLeft == .zero && now.memory.bootstrap == .notOurs
    }

    /// Whether PostgreSQL accepts writes or is about to. A cluster that is being bootstrapped is exempt, because no
    /// other member has its data yet.
    private static func isDangerous(_ now: Situation) -> Bool {
        now.memory.bootstrap == .notOurs && (now.mayBeWritable || now.willBeWritable)
    }
}
