// Faults for the mistakes that do harm only at a moment which one random history in thousands hits.

extension Mutation {
    /// By the mistake's name. The search for it begins each history with this chain, so that a change of the agent doesn't lose it.
    static var aimedFaults: [String: [FaultChain.Link]] {
        typealias Link = FaultChain.Link
        let long = Duration.seconds(100)
        return [
            // The winner of an election stands still until another member leads, and again before it can undo its promotion.
            "promotes-late": [
                Link(.nodeCrash(0), for: long),
                Link(wait: .until(.acquired(1), .seconds(1)), fault: .agentFreeze(1), lasts: .seconds(95)),
                Link(wait: .until(.promotionTold(1), .zero), fault: .agentFreeze(1), lasts: .seconds(10)),
            ],
            // The primary comes back to one sealed standby while the other one takes over.
            "seal-leaks": [
                Link(.agentFreeze(0), for: long), Link(.oneWay(from: 0, to: 1), for: long),
                Link(.isolation(0), for: .milliseconds(2600)),
                Link(.slowNetwork(1, .milliseconds(200)), for: .seconds(10)),
            ],
            // The only standby that is left is the one that is behind.
            "one-seal-too-few": [
                Link(.oneWay(from: 0, to: 1), for: long), Link(.nodeCrash(0), after: .seconds(1), for: long),
                Link(.nodeCrash(2), for: long),
            ],
        ]
    }
}
