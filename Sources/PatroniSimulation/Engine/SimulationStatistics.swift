// Counts the events in simulation runs, as a measure of their coverage.

struct SimulationStatistics {
    var runCount = 0
    var simulatedTime: Duration = .zero
    var haCycleCount = 0
    var events = 0
    var executorJobs = 0
    var faults = 0
    var operatorCommandCount = 0
    var agentHalts = 0
    var baseBackups = 0
    var fencings = 0
    var promotions = 0
    var operationSteps = 0
    var committedPlans = 0
    var dcsRollbacks = 0
    var traceHash: UInt64 = 0
    /// The longest time from the end of all faults until the cluster had a leader that all other members followed.
    var longestRecovery: Duration = .zero

    mutating func add(_ other: SimulationStatistics) {
        runCount += other.runCount
        simulatedTime += other.simulatedTime
        haCycleCount += other.haCycleCount
        events += other.events
        executorJobs += other.executorJobs
        faults += other.faults
        operatorCommandCount += other.operatorCommandCount
        agentHalts += other.agentHalts
        baseBackups += other.baseBackups
        fencings += other.fencings
        promotions += other.promotions
        operationSteps += other.operationSteps
        committedPlans += other.committedPlans
        dcsRollbacks += other.dcsRollbacks
        traceHash ^= other.traceHash
        longestRecovery = max(longestRecovery, other.longestRecovery)
    }
}
