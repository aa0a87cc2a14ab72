// The standby might act on a promotion request that no job of this agent supervises.

import PatroniClusterModel

/// PostgreSQL removes the `promote` file before it opens as a primary, and from then on the order can be neither seen nor taken
/// back. Left running, the standby could open after this agent has lost or released the key. After a restart it is certain to
/// have no order, and is promoted in the usual way.
///
/// The agent records each request in the data directory. Older versions do not, so a leader lock or lease from an earlier agent
/// counts as a possible request, too.
enum InheritedPromotion {
    static let table = RuleTable(
        "inherited-promotion",
        "A promotion request is pending, or this agent has just begun and the one before it held the leader key.",
        when: { $0.memory.mayInheritPromotion == true || hasUnsupervisedRequest($0) },
        [
            Rule("stop", "A standby may have an order to promote that this agent knows nothing of: stop it first.") {
                now in
                guard now.job == nil, now.running?.isPrimary == false else { return nil }
                return .act(.begin(.demote(.offline)), because: .inheritedPromotion)
            }
        ])

    /// After a job was cancelled, the observation is out of date. In maintenance mode the operator's failover continues for as
    /// long as this member holds the leader lock.
    private static func hasUnsupervisedRequest(_ now: Situation) -> Bool {
        now.observation.hasPromotionRequest == true && !now.did(.cancelJob) && !(now.isPaused && now.holdsLeaderKey)
    }
}
