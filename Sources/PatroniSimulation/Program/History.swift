// Runs one history, which is a complete simulation determined by a seed.

import PatroniSupport

/// The result of one seed.
package struct HistoryResult {
    var plan: HistoryPlan
    var violation: Violation?
    var statistics: Statistics
}

enum History {
    /// Runs one simulation on the calling thread, which must not be running any other task.
    static func run(
        _ plan: HistoryPlan, configurations: SimulatedConfigurationCache,
        output: ((Moment, TraceSource, String) -> Void)? = nil
    ) -> HistoryResult {
        let world = World(plan, configurations: configurations)
        world.trace.output = output
        world.run()
        world.statistics.histories = 1
        return HistoryResult(plan: plan, violation: world.violation, statistics: world.statistics)
    }
}
