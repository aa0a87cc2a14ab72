// Deliberate bugs (mutations) that are detected only in operational incidents: a cloned host, a reused address, a
// restored DCS or a restart with unreplayed WAL.

extension Mutation {
    static let incidentMutations: [Mutation] = [
        Mutation(
            "clone-takes-the-lock", "An agent uses any leader lock that has its name.", .operationalIncidents,
            [.oneWriter],
            within: 200,
            .withoutRules(
                Set(["exit", "job", "stop-primary", "start-read-only", "wait"].map { "duplicate-member/\($0)" }))),
        Mutation(
            "trusts-any-address", "Whatever answers at a member's address counts as that member.",
            .operationalIncidents,
            [.oneWriter], within: 200, .injectedBug(.trustsAnyAddress)),
        Mutation(
            "believes-restored-lock", "A primary steps down for the holder of a restored leader lock.",
            .operationalIncidents,
            [.primarySurvivesDCSRestore], within: 1000, .withoutRules(["restored-dcs/reclaim"])),
        Mutation(
            "votes-with-replayed-lsn", "A restarted replica votes without the WAL that it has not replayed.",
            .operationalIncidents,
            [.noLostCommits], within: 200, .injectedBug(.votesWithReplayedLSN)),
    ]
}
