// The command line of patroni-simulator.

import ArgumentParser
import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

package struct SimulatorCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "patroni-simulator",
        abstract: "Simulate clusters of real agents in virtual time and check safety invariants.",
        subcommands: [RunCommand.self, ReplaySimulationCommand.self, ScenarioCommand.self, MutationsCommand.self])

    package init() {}

    package static func start() { main() }
}

extension SimulationMode: ExpressibleByArgument {}

struct ReplaySimulationCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replay", abstract: "Replay one history (simulation run) and print its trace.")

    @Argument(help: "Seed of the history to replay.") var seed: UInt64
    @Option(name: .customLong("mode"), help: "Simulation mode, which selects the cluster configuration and the faults.")
    var mode = SimulationMode.mixed

    func run() throws {
        let plan = SimulationPlan(seed: seed, mode: mode)
        Output.line("\(plan.members.count) members, \(plan.mode.rawValue), \(plan.dynamicConfiguration.text())")
        let begin = Moment(nanoseconds: 1_000_000_000_000)
        let result = SimulationRun.run(plan, configurations: SimulatedConfigurationCache()) { at, actor, text in
            Output.line(TraceFormat.line(at - begin, actor, text))
        }
        if let violation = result.violation {
            Output.line("\nInvariant \(violation.invariant.rawValue) is violated: \(violation.explanation)")
            throw ExitCode(1)
        }
        Output.line("\nNo invariant was violated. \(result.statistics.summaryLine(elapsedSeconds: 0, cpuSeconds: 0))")
    }
}

enum TraceFormat {
    static func line(_ at: Duration, _ actor: TraceSource, _ text: String) -> String {
        let millis = at.inNanoseconds / 1_000_000
        let fraction = String(1000 + millis % 1000).dropFirst()
        let time = "\(millis / 1000).\(fraction)"
        let who =
            switch actor {
            case .member(let index): SimulatedMember.name(index).text
            case .dcs: "store"
            case .fault: "FAULT"
            case .operatorCommand: "OPERATOR"
            case .simulator: "world"
            }
        return String(repeating: " ", count: max(0, 9 - time.count)) + time + " "
            + who + String(repeating: " ", count: max(1, 10 - who.count)) + text
    }
}

extension SimulationStatistics {
    func summaryLine(elapsedSeconds: Double, cpuSeconds: Double) -> String {
        let hours = simulatedTime.inSeconds / 3600
        let rate = cpuSeconds > 0 ? hours / (cpuSeconds / 60) : 0
        let operations =
            operationSteps == 0
            ? ""
            : "\(operationSteps) operation steps, \(committedPlans) committed plans, \(dcsRollbacks) DCS rollbacks, "
        return """
            \(runCount) histories, \((hours * 10).rounded() / 10) cluster-hours, \(haCycleCount) HA cycles, \
            \(events) events, \(executorJobs) jobs, \(faults) faults, \(operatorCommandCount) commands, \
            \(promotions) promotions, \(baseBackups) base backups, \(fencings) fencings, \(agentHalts) agent halts, \
            \(operations)longest recovery \(longestRecovery.inSeconds.rounded()) s; \((elapsedSeconds * 10).rounded() / 10) s, \
            \((cpuSeconds * 10).rounded() / 10) CPU seconds, \(rate.rounded()) cluster-hours per CPU minute; \
            trace \(String(traceHash, radix: 16))
            """
    }
}

extension Output {
    static func line(_ text: String) { write(text + "\n", to: 1) }
}
