// Deliberate bugs (mutations) that lose commits in a switchover, a restart or a rebuild of a standby.

extension Mutation {
    static let commitMutations: [Mutation] = [
        Mutation(
            "hands-over-without-checkpoint", "A switchover cuts off a slow candidate and releases the leader lock.",
            .commits, [.switchoverLosesNoCommit], within: 500, .injectedBug(.handsOverWithoutCheckpoint)),
        Mutation(
            "switchover-to-any-lsn", "If the candidate of a switchover fails, a replica that lacks WAL takes over.",
            .commits, [.switchoverLosesNoCommit], within: 2000, .withoutRules(["leader-race/too-far-behind"])),
        Mutation(
            "new-agent-clears-names", "A restarted agent writes the configuration without the synchronous standbys.",
            .commits, [.noLostCommits], within: 500, .injectedBug(.forgetsStandbyNamesAtAgentStart)),
        Mutation(
            "asynchronous-without-dcs", "A primary that starts during a DCS outage waits for no standby.", .commits,
            [.noLostCommits], within: 500, .injectedBug(.startsAsynchronouslyWithoutDCS)),
        Mutation(
            "follows-before-comparing",
            "A replica that is ahead of the new primary connects to it, and confirms its commits.",
            .commits, [.noLostCommits], within: 2000,
            .withoutRules(["following/not-ready-yet", "following/compare-first", "following/not-compared"])),
        Mutation(
            "trusts-replaced-data", "A standby that was restored from a backup still counts as listed in /sync.",
            .commits, [.noLostCommits], within: 500,
            .withoutRules(["leader-race/not-synchronous", "leader-race/too-few-votes"])),
    ]
}
