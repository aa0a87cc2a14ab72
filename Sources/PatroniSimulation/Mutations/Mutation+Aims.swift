// Faults for the mistakes that do harm only at a moment which one random history in thousands hits.

import PatroniCore

extension Mutation {
    /// By the mistake's name. The search for it begins each history with this chain, so that a change of the agent doesn't lose it.
    static var aimedFaults: [String: [FaultChain.Link]] {
        func link(_ fault: Fault, after delay: Duration = .zero, for span: Duration = .seconds(100)) -> FaultChain.Link
        {
            FaultChain.Link(wait: .delay(delay), fault: fault, lasts: span)
        }
        return [
            // The winner of an election stands still until another member leads, and again before it can undo its promotion.
            "promotes-late": [
                link(.nodeCrash(0)),
                FaultChain.Link(wait: .until(.acquired(1), .seconds(1)), fault: .agentFreeze(1), lasts: .seconds(95)),
                FaultChain.Link(wait: .until(.promotionTold(1), .zero), fault: .agentFreeze(1), lasts: .seconds(10)),
            ],
            // The primary comes back to one sealed standby while the other one takes over.
            "seal-leaks": [
                link(.agentFreeze(0)), link(.oneWay(from: 0, to: 1)), link(.isolation(0), for: .milliseconds(2600)),
                link(.slowNetwork(1, .milliseconds(200)), for: .seconds(10)),
            ],
            // The only standby that is left is the one that is behind.
            "one-seal-too-few": [
                link(.oneWay(from: 0, to: 1)), link(.nodeCrash(0), after: .seconds(1)), link(.nodeCrash(2)),
            ],
        ]
    }
}
