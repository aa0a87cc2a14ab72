// Deliberate bugs (mutations) that prolong an outage, or let worse data win the election after it.

extension Mutation {
    static let outageMutations: [Mutation] = [
        Mutation(
            "waits-for-snapshot", "A replica without a snapshot and without an upstream takes no part in the election.",
            .outages, [.primaryReturns, .clusterRecovers], within: 200,
            .injectedBug(.reportsSnapshotWaitOnlyIfStreaming)),
        Mutation(
            "ignores-recovering-leader", "A replica is promoted while the rebooted leader is in crash recovery.",
            .outages,
            [.rebootLosesNoCommit], within: 200, .injectedBug(.rebootedLeaderLosesLock)),
        Mutation(
            "crashes-slow-shutdown", "A primary is crashed if its shutdown checkpoint outlasts the lease.",
            .asynchronous, [.shutdownCompletes], within: 500, .injectedBug(.crashesSlowShutdown)),
        Mutation(
            "trusts-rebuilt-leader",
            "A leader that was rebuilt from an old backup still counts as the leader in /sync.",
            .outages, [.backupNeverReplacesNewerCopy], within: 200, .injectedBug(.trustsRebuiltLeader)),
        Mutation(
            "waits-for-member-without-dcs", "The election is left to a member that has rebooted without the DCS.",
            .outages, [.primaryReturns], within: 1000, .injectedBug(.waitsForMemberWithoutDCS)),
        Mutation(
            "promises-without-quorum", "The status message promises a promotion, although too few voters are left.",
            .quorum, [.promisedPromotionHappens], within: 200, .injectedBug(.promisesWithoutQuorum)),
    ]
}
