// Counts what happened in the histories, as a measure of their coverage.

struct Statistics {
    var histories = 0
    var simulated: Duration = .zero
    var cycles = 0
    var events = 0
    var jobs = 0
    var faults = 0
    var commands = 0
    var halts = 0
    var copies = 0
    var fencings = 0
    var promotions = 0
    var hash: UInt64 = 0
    /// The longest time from the end of all faults until the cluster had a leader that all other members followed.
    var longestRecovery: Duration = .zero

    mutating func add(_ other: Statistics) {
        histories += other.histories
        simulated += other.simulated
        cycles += other.cycles
        events += other.events
        jobs += other.jobs
        faults += other.faults
        commands += other.commands
        halts += other.halts
        copies += other.copies
        fencings += other.fencings
        promotions += other.promotions
        hash ^= other.hash
        longestRecovery = max(longestRecovery, other.longestRecovery)
    }
}
