// The agent before this one has died with the leader key, and its PostgreSQL is a standby.

/// PostgreSQL removes the `promote` file before it opens as a primary, and from then on the order can be neither seen nor taken
/// back. Left running, the standby could open after this agent has lost or released the key. After a restart it is certain to
/// have no order, and is promoted in the usual way.
enum InheritedPromotion {
    static let table = RuleTable(
        "inherited-promotion", "This agent has just begun, and the one before it held the leader key.",
        when: { $0.memory.mayInheritPromotion == true },
        [
            Rule("stop", "A standby may have an order to promote that this agent knows nothing of: stop it first.") {
                now in
                guard now.job == nil, now.running?.isPrimary == false else { return nil }
                return .act(.begin(.demote(.offline)), because: .inheritedPromotion)
            }
        ])
}
