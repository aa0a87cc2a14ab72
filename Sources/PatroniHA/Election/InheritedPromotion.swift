// Rules for a replica that might act on a promotion request that no job of this agent supervises.

import PatroniClusterModel

/// PostgreSQL removes the `promote` file before it accepts writes, and from then on the request can be neither detected
/// nor withdrawn. If the replica kept running, it could become a primary after this agent has lost or released the
/// leader lock. A restart discards any such request, and the replica is then promoted in the usual way.
///
/// The agent records each request in the data directory. Older versions do not, so a leader lock or lease from an
/// earlier agent is also treated as a possible request.
enum InheritedPromotion {
    static let table = RuleTable(
        "inherited-promotion",
        "A promotion request is pending, or this agent has just begun and the one before it held the leader key.",
        when: { $0.ruleState.mayInheritPromotion == true || hasUnsupervisedRequest($0) },
        [
            Rule("stop", "A standby may have an order to promote that this agent knows nothing of: stop it first.") {
                situation in
                guard situation.job == nil, situation.runningServer?.isPrimary == false else { return nil }
                return .act(.begin(.demote(.offline)), because: .inheritedPromotion)
            }
        ])

    /// After a job was cancelled, the observation is out of date. In maintenance mode the operator's failover continues for as
    /// long as this member holds the leader lock.
    private static func hasUnsupervisedRequest(_ situation: Situation) -> Bool {
        situation.observation.hasPromotionRequest == true && !situation.hasPerformed(.cancelJob) && !(situation.isPaused && situation.holdsLeaderLock)
    }
}
