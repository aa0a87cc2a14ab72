// Runs one complete simulation, which is determined by a seed.

import PatroniSupport

/// The result of one simulation run.
package struct SimulationResult {
    var plan: SimulationPlan
    var violation: InvariantViolation?
    var statistics: SimulationStatistics
}

enum SimulationRun {
    /// Runs one simulation on the calling thread, which must not be running any other task.
    static func run(
        _ plan: SimulationPlan, configurations: SimulatedConfigurationCache,
        output: ((Moment, TraceSource, String) -> Void)? = nil
    ) -> SimulationResult {
        let world = SimulationWorld(plan, configurationCache: configurations)
        world.trace.output = output
        world.run()
        world.statistics.runCount = 1
        return SimulationResult(plan: plan, violation: world.violation, statistics: world.statistics)
    }
}
