// Deliberate mistakes in sealed failover where commits don't wait for standbys.

extension Mutation {
    static let successors: [Mutation] = [
        Mutation(
            "drops-successors-alone", "A leader goes on without a silent successor that the store still lists.",
            .successors, [.oneWriter], within: 2000, .spoil(.dropsSuccessorsAlone)),
        Mutation(
            "succeeds-on-any-list", "A successor takes over although the leader has written a newer list.", .successors,
            [.oneWriter], within: 2000, .spoil(.succeedsOnAnyList)),
        Mutation(
            "fences-by-lease-alone", "The fencer lets a primary without an agent outlive its successors' promises.",
            .successors, [.oneWriter], within: 2000, .spoil(.fencesByLeaseAlone)),
        Mutation(
            "successor-far-behind", "A successor takes over whatever it lacks.", .successors, [.boundedLoss],
            within: 2000, .withoutRules(["sealed-failover/too-far-behind"])),
    ]
}
