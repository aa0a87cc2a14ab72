// Fault chains for mutations that cause harm only with timing that occurs in one of thousands of random histories.

extension Mutation {
    /// The chains by mutation name. Every history for such a mutation uses its chain, so that detection survives
    /// changes to the agent.
    static var targetedFaults: [String: [FaultChain.Link]] {
        typealias Link = FaultChain.Link
        let long = Duration.seconds(100)
        return [
            // The winner of an election freezes until another member is the leader, and again before it can undo its
            // promotion.
            "promotes-late": [
                Link(.nodeCrash(0), for: long),
                Link(wait: .until(.leaderLockAcquired(1), .seconds(1)), fault: .agentFreeze(1), duration: .seconds(95)),
                Link(wait: .until(.promotionSignalled(1), .zero), fault: .agentFreeze(1), duration: .seconds(10)),
            ],
            // The primary reconnects to one sealed standby while the other one takes over.
            "seal-leaks": [
                Link(.agentFreeze(0), for: long), Link(.oneWayPartition(from: 0, to: 1), for: long),
                Link(.isolation(0), for: .milliseconds(2600)),
                Link(.slowNetwork(1, .milliseconds(200)), for: .seconds(10)),
            ],
            // The only remaining replica is the one that is lagging.
            "one-seal-too-few": [
                Link(.oneWayPartition(from: 0, to: 1), for: long), Link(.nodeCrash(0), after: .seconds(1), for: long),
                Link(.nodeCrash(2), for: long),
            ],
        ]
    }
}
