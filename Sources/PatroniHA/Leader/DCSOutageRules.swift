// Rules for when the DCS is unreachable. A primary keeps running until its lease expires, because no other member can
// have become the leader before then.

import PatroniClusterModel

enum DCSOutageRules {
    static let table = RuleTable(
        "store-silent",
        "The agent could not read the DCS in this HA loop cycle.", when: { $0.cluster == nil },
        [
            Rule(
                "paused",
                """
                If the DCS is unreachable in maintenance mode, the agent does not demote the primary. The exception is \
                a promotion that is still in progress, which requires a valid leader lock (HA-416).
                """
            ) { situation in
                guard situation.isPaused, !situation.hasUnfinishedPromotion,
                    case .unreachable(let failure) = situation.observation.dcs
                else { return nil }
                return .endCycle(.dcsUnreachable(failure))
            },
            Rule(
                "already-demoting",
                """
                If the DCS is unreachable and a demotion is already in progress, the agent waits for the demotion to \
                finish.
                """
            ) { situation in
                guard case .demote = situation.job, let job = situation.job else { return nil }
                return .endCycle(.jobInProgress(job))
            },
            Rule(
                "lease-valid",
                """
                If the DCS is unreachable but the leader lock has not expired, the primary keeps accepting writes \
                and the agent retries. No other member can have become the leader yet.
                """
            ) {
                situation in
                guard risksSplitBrain(situation), case .unreachable(let failure) = situation.observation.dcs else {
                    return nil
                }
                return situation.decisionToWaitForDCS(
                    because: .dcsUnreachableLeaseValid(left: situation.remainingLease, failure), again: .seconds(1))
            },
            Rule(
                "free-the-hands",
                """
                If the DCS is unreachable and the leader lock is about to expire, the agent cancels the running \
                background job, which could delay the demotion.
                """
            ) { situation in
                guard risksSplitBrain(situation), situation.job != nil else { return nil }
                return .act(.cancelJob, because: .demotedDCSUnreachable)
            },
            Rule(
                "lease-ends",
                """
                If the DCS is unreachable and the leader lock is about to expire, the agent demotes the primary, \
                because another member can take over once the lock has expired (HA-041). A primary that reaches no member \
                and has no synchronous standby is demoted loop_wait plus retry_timeout after its last renewal, because the \
                failover would lose its further commits.
                """
            ) {
                situation in
                risksSplitBrain(situation)
                    ? .act(.startJob(.demote(.withoutDCS)), because: .demotedDCSUnreachable) : nil
            },
            Rule(
                "excluded",
                """
                If this member has missed a credential rotation, the agent keeps PostgreSQL stopped, because that server \
                would accept the old credentials and serve stale data.
                """
            ) { situation in
                guard case .unreachable(let failure) = situation.observation.dcs, failure.kind == .excluded,
                    situation.job == nil
                else { return nil }
                return situation.server == .stopped
                    ? .endCycle(.dcsUnreachable(failure), again: .seconds(1))
                    : .act(.startJob(.demote(.withoutDCS)), because: .dcsUnreachable(failure))
            },
            Rule(
                "demoted",
                """
                If the DCS is unreachable and PostgreSQL is stopped, the agent starts PostgreSQL read-only. This \
                applies only if PostgreSQL was stopped by a demotion or was already down when the agent started \
                (HA-140). A primary with unlogged tables that was shut down cleanly first waits ttl for the DCS, because \
                a read-only start empties them.
                """
            ) { situation in
                guard situation.server == .stopped,
                    situation.ruleState.role == .demoted || wasPostgresStoppedAtAgentStart(situation),
                    situation.job == nil,
                    situation.ruleState.startFailure.flatMap(situation.remainingBackoff) == nil,
                    situation.controlData != nil, !mightContinueAsPrimary(situation)
                else { return nil }
                return .act(.startJob(.start(.standby(.nobody))), because: .startingReadOnlyWithoutDCS)
            },
            StartingServerRules.endIsolation,
            Rule(
                "wait",
                """
                If the DCS is unreachable and this member is not a primary, the agent changes nothing and retries \
                (HA-042).
                """
            ) { situation in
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

    /// See ``CleanRestart``. After a reboot, the DCS can start later than the agent.
    private static func mightContinueAsPrimary(_ situation: Situation) -> Bool {
        CleanRestart.isWorthwhile(situation)
            && situation.hasElapsed(lessThan: situation.settings.ttl, since: situation.ruleState.stoppedSince)
    }

    /// Whether PostgreSQL accepts writes or is about to. A cluster that is being bootstrapped is exempt, because no
    /// other member has its data yet.
    private static func risksSplitBrain(_ situation: Situation) -> Bool {
        situation.ruleState.bootstrap == .inactive && (situation.mayBeWritable || situation.isJobCreatingPrimary)
    }
}
