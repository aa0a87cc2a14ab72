// Fixed fault sequences that expose timing-sensitive deliberate bugs (mutations). Only about one in thousands of random
// simulation runs has the required timing.

extension Mutation {
    /// The fault chain that exposes each timing-sensitive mutation, by mutation name. Every run of that mutation uses
    /// the chain, so that detection survives changes to the agent's timing.
    static var targetedFaults: [String: [FaultChain.Link]] {
        typealias Link = FaultChain.Link
        let long = Duration.seconds(100)
        return [
            "promises-without-quorum": [Link(.nodeCrash(0), for: long * 2), Link(.nodeCrash(1), for: long * 2)],
            // The lock returns to the member that has released it, which is then isolated while its lease is valid.
            "stray-release": [
                Link(.switchoverRequest(to: 1), for: .seconds(1)),
                Link(.switchoverRequest(to: 0), after: .seconds(15), for: .seconds(1)),
                Link(.networkIsolation(0), after: .seconds(5), for: .seconds(40)),
            ],
            // In this fault chain, the election winner's agent freezes until another member is the leader. It then
            // starts its late promotion and freezes again before it can undo it.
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
            // The leader reaches the DCS again and replaces the list, after a slow successor has read it.
            "succeeds-on-any-list": [
                Link(.slowNetwork(1, .milliseconds(500)), for: long), Link(.networkIsolation(0), for: .seconds(8)),
                Link(.peerPartition(0), for: long), Link(.nodeCrash(2), for: long),
            ],
            // The standby returns only after the primary, which has continued without it, has failed.
            "forgets-to-shrink": [
                Link(.nodeCrash(1), for: .seconds(50)), Link(.nodeCrash(0), after: .seconds(40), for: long),
            ],
            // The only remaining replica is the one that is lagging.
            "one-seal-too-few": [
                Link(.oneWayPartition(from: 0, to: 1), for: long), Link(.nodeCrash(0), after: .seconds(1), for: long),
                Link(.nodeCrash(2), for: long),
            ],
        ]
    }
}
