// The invariants and their violations.

/// The invariants, numbered as in docs/dev/simulator.md.
enum Invariant: Int, CaseIterable {
    case oneWriter = 1
    case noLostCommits
    case noTimelineForks
    case clusterRecovers
    case maintenanceModeRespected
    case consistentDCSKeys
    case frozenLeaderStepsDown
    case standbyLeaderGetsPromoted
    case noMixedWAL
    case boundedDataLoss
    case primarySurvivesDCSRestore
    case commitsSurviveSiteLoss
    case switchoverLosesNoCommit
    case oneOperation
    case replacedDataNeverLeads
    case endedOperationNeverCommits
    case operationsEnd
    case failoverHasCandidate
    case primaryReturns
    case rebootLosesNoCommit
    case backupNeverReplacesNewerCopy
    case promisedPromotionHappens
    case shutdownCompletes
}

struct InvariantViolation {
    var seed: UInt64
    var at: Duration
    var invariant: Invariant
    var explanation: String
}
