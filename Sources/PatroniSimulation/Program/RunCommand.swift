// `patroni-simulator run`: runs many simulations, in parallel if `--jobs` is greater than one.

import ArgumentParser
import PatroniPlatform
import PatroniSupport
import Synchronization

struct RunCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Run a batch of histories (simulation runs) with consecutive seeds.")

    @Option(
        name: .customLong("histories"), help: "Number of histories to run (default: 1000, or unlimited with --for).")
    var histories: Int?
    @Option(name: .customLong("for"), help: "Time limit, for example 90s, 8m or 2h.")
    var budget: TimeBudget?
    @Option(name: .customLong("from"), help: "Seed of the first history.") var from: UInt64 = 1
    @Option(name: .customLong("jobs"), help: "Number of histories to run in parallel.") var jobs = 1
    @Option(name: .customLong("mode"), help: "Simulation mode, which selects the cluster configuration and the faults.")
    var mode = SimulationMode.mixed
    @Flag(
        name: .customLong("once-failed"),
        help: "Run only the regression seeds, which violated an invariant in the past.") var onceFailed = false

    private static let runsPerProgressReport = 10_000

    func run() throws {
        let time = SystemClock()
        let began = time.now
        let batch = SimulationBatch(simulationAtIndex, until: budget.map { began + $0.duration })
        func report(_ total: SimulationStatistics) {
            let line = total.summaryLine(
                elapsedSeconds: (time.now - began).inSeconds, cpuSeconds: SystemClock.cpuTime.inSeconds)
            Output.line(line)
        }
        // Report progress during the run, so that an interrupted run still has a result.
        var reported = Self.runsPerProgressReport
        try SimulationThreads.run(jobs, { batch.runUntilDone() }) {
            let sofar = batch.statisticsAndViolationCount.0
            if sofar.runCount >= reported {
                reported += Self.runsPerProgressReport
                report(sofar)
            }
        }
        let (total, violations) = batch.statisticsAndViolationCount
        if budget != nil { Output.line("Seeds \(from) to \(from + UInt64(total.runCount) - 1):") }
        report(total)
        if violations > 0 { throw ExitCode(1) }
    }

    /// A function that returns the seed and mode of the n-th simulation run, or nil after the last run.
    private var simulationAtIndex: @Sendable (Int) -> SimulationID? {
        if onceFailed { return { $0 < RegressionSeeds.runs.count ? RegressionSeeds.runs[$0] : nil } }
        let (from, mode, count) = (from, mode, histories ?? (budget == nil ? 1000 : .max))
        return { $0 < count ? SimulationID(seed: from + UInt64($0), mode: mode) : nil }
    }
}

/// A queue of simulation runs that several threads share. Each run executes entirely on one thread.
final class SimulationBatch: Sendable {
    private struct State {
        var nextRunIndex = 0
        var total = SimulationStatistics()
        var violations = 0
    }

    private let simulationAtIndex: @Sendable (Int) -> SimulationID?
    private let deadline: Moment?
    private let state = Mutex(State())

    /// Creates a batch that starts no new simulation run after `end`. The first run always starts.
    init(_ simulationAtIndex: @escaping @Sendable (Int) -> SimulationID?, until deadline: Moment?) {
        self.simulationAtIndex = simulationAtIndex
        self.deadline = deadline
    }

    var statisticsAndViolationCount: (SimulationStatistics, Int) { state.withLock { ($0.total, $0.violations) } }

    func runUntilDone() {
        let blueprints = SimulatedConfigurationCache()
        while let name = takeNextSimulation() {
            let result = SimulationRun.run(SimulationPlan(seed: name.seed, mode: name.mode), configurations: blueprints)
            let isKnown = RegressionSeeds.knownFailures.contains(name)
            state.withLock { state in
                state.total.add(result.statistics)
                if result.violation != nil, !isKnown { state.violations += 1 }
            }
            guard let violation = result.violation else { continue }
            Output.line(isKnown ? "known failure: \(violation.text(name))" : violation.text(name))
        }
    }

    private func takeNextSimulation() -> SimulationID? {
        state.withLock { state in
            if state.nextRunIndex > 0, let deadline, SystemClock().now >= deadline { return nil }
            guard let name = simulationAtIndex(state.nextRunIndex) else { return nil }
            state.nextRunIndex += 1
            return name
        }
    }
}

extension InvariantViolation {
    func text(_ name: SimulationID) -> String {
        """
        seed \(seed): invariant \(invariant.rawValue) violated after \((at.inSeconds * 1000).rounded() / 1000) s: \
        \(explanation)
            to replay: \(CommandLine.arguments.first ?? "patroni-simulator") \(name.replayArguments)
        """
    }
}
