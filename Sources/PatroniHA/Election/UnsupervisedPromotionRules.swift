// Rules for a replica that might have a leftover promotion request, for example from before the agent restarted. Such a
// replica could become a primary without the agent's supervision.

import PatroniClusterModel

/// Restarts a replica that might have a pending promotion request. The restart discards the request, and the replica
/// can then be promoted in the usual way.
///
/// PostgreSQL removes the `promote` file before it accepts writes, and from then on the request can be neither detected
/// nor withdrawn. If the replica kept running, it could become a primary after this agent has lost or released the
/// leader lock.
///
/// The agent records each promotion request in the data directory. Older versions do not, so a leader lock or lease
/// left by the previous agent process is also treated as a possible request.
enum UnsupervisedPromotionRules {
    static let table = RuleTable(
        "inherited-promotion",
        """
        PostgreSQL might have a pending promotion request. A newly started agent assumes this if the previous agent \
        process held the leader lock.
        """,
        when: { $0.ruleState.mayHavePromotionRequestFromPreviousAgent == true || hasUnsupervisedPromotionRequest($0) },
        [
            Rule(
                "stop",
                """
                If a replica might have a pending promotion request, for example from a previous agent process, the \
                agent restarts PostgreSQL to discard the request. A leftover request could make the replica a primary \
                without the leader lock.
                """
            ) {
                situation in
                guard situation.job == nil, situation.runningServer?.isPrimary == false else { return nil }
                return .act(.startJob(.demote(.withoutDCS)), because: .restartingToDiscardPromotionRequest)
            }
        ])

    /// Whether PostgreSQL has a pending promotion request that must be discarded. The result is false if this HA cycle
    /// cancelled a job, because PostgreSQL was observed before the cancellation. The result is also false if this
    /// member holds the leader lock in maintenance mode, so that a manual failover can finish.
    private static func hasUnsupervisedPromotionRequest(_ situation: Situation) -> Bool {
        situation.observation.hasPendingPromotionRequest == true && !situation.hasPerformed(.cancelJob)
            && !(situation.isPaused && situation.holdsLeaderLock)
    }
}
