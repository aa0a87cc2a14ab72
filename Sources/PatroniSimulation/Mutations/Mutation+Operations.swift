// Deliberate bugs (mutations) in cluster operations, one for each of their invariants.

extension Mutation {
    static let operationMutations: [Mutation] = [
        Mutation(
            "separate-claims", "A command does not see the claims of other commands.", .operations, [.oneOperation],
            within: 200, .injectedBug(.keepsClaimsPrivate)),
        Mutation(
            "promotes-replaced-data", "Only the member that executes a plan reads it.", .operations,
            [.replacedDataNeverLeads], within: 1000, .injectedBug(.ignoresPlansOfOtherMembers)),
        Mutation(
            "revives-cancelled-plan", "Members do not detect that the DCS has an older version of a plan.", .operations,
            [.endedOperationNeverCommits], within: 2000, .injectedBug(.ignoresPlanVersions)),
        Mutation(
            "never-activates", "A leader that was interrupted after the commit does not complete the restore.",
            .operations, [.operationsEnd], within: 2000, .withoutRules(["restoring/activate"])),
    ]
}
