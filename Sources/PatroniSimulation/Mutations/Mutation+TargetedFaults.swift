// Targeted fault sequences for deliberate bugs (mutations) that need a timing that only one in thousands of random
// simulation runs has.

extension Mutation {
    /// The fault chain for each of these mutations, by mutation name. Every simulation run for the mutation uses its
    /// chain, so that the bug is still detected after the agent's timing changes.
    static var targetedFaults: [String: [FaultChain.Link]] {
        typealias Link = FaultChain.Link
        let long = Duration.seconds(100)
        return [
            // The winner of an election freezes until another member is the leader, and again before it can undo its
            // promotion.
            "promotes-late": [
                Link(.nodeCrash(0), for: long),
                Link(
                    startCondition: .afterEvent(.leaderLockAcquired(1), .seconds(1)), fault: .agentFreeze(1),
                    duration: .seconds(95)),
                Link(
                    startCondition: .afterEvent(.promotionSignalled(1), .zero), fault: .agentFreeze(1),
                    duration: .seconds(10)),
            ],
            // The primary reconnects to a standby that has sealed (promised to receive no more WAL from it), while the
            // other standby takes over.
            "seal-leaks": [
                Link(.agentFreeze(0), for: long), Link(.oneWayPartition(from: 0, to: 1), for: long),
                Link(.networkIsolation(0), for: .milliseconds(2600)),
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
