// Rules for when the DCS is unreachable. A primary keeps running until its lease expires, because no other member can
// have become the leader before then.

import PatroniClusterModel

enum DCSOutageRules {
    static let table = RuleTable(
        "store-silent", "The store could not be read this turn.", when: { $0.cluster == nil },
        [
            Rule(
                "paused",
                "In maintenance mode no primary is stopped, store or no store (HA-416); only a promotion still needs its lease."
            ) { situation in
                guard situation.isPaused, !situation.hasUnfinishedPromotion,
                    case .unreachable(let failure) = situation.observation.dcs
                else { return nil }
                return .endCycle(.dcsUnreachable(failure))
            },
            Rule("already-demoting", "The stop is under way; a second one would not be faster.") { situation in
                guard case .demote = situation.job, let job = situation.job else { return nil }
                return .endCycle(.jobInProgress(job))
            },
            Rule("lease-valid", "No other member can have become leader yet: keep the writes running and try again.") {
                situation in
                guard risksSplitBrain(situation), situation.remainingLease > situation.shutdownMarginBeforeLeaseExpiry,
                    case .unreachable(let failure) = situation.observation.dcs
                else { return nil }
                return .endCycle(
                    .dcsUnreachableLeaseValid(left: situation.remainingLease, failure),
                    again: min(.seconds(1), situation.remainingLease - situation.shutdownMarginBeforeLeaseExpiry))
            },
            Rule("free-the-hands", "What runs must not delay the stop of the primary.") { situation in
                guard risksSplitBrain(situation), situation.job != nil else { return nil }
                return .act(.cancelJob, because: .demotedDCSUnreachable)
            },
            Rule("lease-ends", "From here on another member may take over: stop accepting writes (HA-041).") {
                situation in
                risksSplitBrain(situation)
                    ? .act(.startJob(.demote(.withoutDCS)), because: .demotedDCSUnreachable) : nil
            },
            Rule(
                "demoted",
                "A demoted primary still serves readers while the members wait for the store (HA-140), and so does a server that an agent finds stopped when it begins."
            ) { situation in
                guard situation.server == .stopped,
                    situation.ruleState.role == .demoted || wasPostgresStoppedAtAgentStart(situation),
                    situation.job == nil,
                    situation.ruleState.startFailure.flatMap(situation.remainingBackoff) == nil,
                    situation.controlData != nil
                else { return nil }
                return .act(.startJob(.start(.standby(.nobody))), because: .startingReadOnlyWithoutDCS)
            },
            Rule("wait", "Without the store a standby stays what it is (HA-042).") { situation in
                guard case .unreachable(let failure) = situation.observation.dcs else { return nil }
                return .endCycle(
                    .dcsUnreachable(failure), again: situation.hasPerformed(.cancelJob) ? .zero : .seconds(1))
            },
        ])

    /// Whether PostgreSQL was already stopped when this agent started, for example after an upgrade or a power failure.
    /// In that case the rules start PostgreSQL read-only.
    private static func wasPostgresStoppedAtAgentStart(_ situation: Situation) -> Bool {
        situation.ruleState.hasSeenPostmaster != true && situation.remainingLease == .zero
            && situation.ruleState.bootstrap == .inactive
    }

    /// Whether PostgreSQL accepts writes or is about to. A cluster that is being bootstrapped is exempt, because no
    /// other member has its data yet.
    private static func risksSplitBrain(_ situation: Situation) -> Bool {
        situation.ruleState.bootstrap == .inactive && (situation.mayBeWritable || situation.isJobCreatingPrimary)
    }
}
