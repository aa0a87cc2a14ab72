// Clusters in failsafe mode that are reduced to one member, whose agent has just restarted.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniSimulation

@Suite(.fewAtATime) struct ScaleDownTests {
    private static let wait = "might be running as the primary in failsafe mode"

    /// Returns the events of beta, which remains. Alpha is the first leader.
    private func events(_ commands: [(OperatorCommand, at: Int)], faults: [PlannedFault] = []) async -> String {
        var plan = SimulationPlan(seed: 1, mode: .noFaults)
        plan.members = Array(repeating: SimulationPlan.MemberPlan(), count: 3)
        plan.dynamicConfiguration = ["ttl": 30, "loop_wait": 3, "retry_timeout": 10, "failsafe_mode": true]
        (plan.hasFencer, plan.usesTypicalDurations, plan.startsAgentsSimultaneously) = (true, true, false)
        (plan.totalDuration, plan.faultsEnd, plan.recoveryDeadline) = (.seconds(300), .seconds(800), .seconds(801))
        plan.commands = commands.map { PlannedCommand(command: $0.0, at: .seconds($0.at)) }
        plan.faults = faults
        return await withCheckedContinuation { [plan] continuation in
            let code = DedicatedThread.start(name: "scale-down", stackBytes: 16 << 20) {
                var lines: [String] = []
                let result = SimulationRun.run(plan, configurations: SimulatedConfigurationCache()) { _, actor, text in
                    if case .member(1) = actor { lines.append(text) }
                }
                #expect(result.violation == nil)
                continuation.resume(returning: lines.joined(separator: "\n"))
            }
            precondition(code == 0, "could not start a thread")
        }
    }

    private func remove(_ member: Int) -> OperatorCommand { .stopAgent(member, startAfter: .seconds(100)) }
    private let restart = OperatorCommand.stopAgent(1, startAfter: .seconds(1))

    @Test func `the agent does not wait for a member that has shut down since the restart`() async {
        let log = await events([(restart, 60), (remove(2), 70), (remove(0), 73)])
        #expect(log.contains("is a primary on timeline"))
        #expect(!log.contains(Self.wait))
    }

    @Test func `the agent does not wait for a member that the chart removed before the restart`() async {
        let chart = OperatorCommand.configure(["helm_chart": ["members": ["beta"]]])
        let log = await events([(chart, 55), (remove(2), 60), (remove(0), 63), (restart, 105)])
        #expect(log.contains("is a primary on timeline"))
        #expect(!log.contains(Self.wait))
    }

    @Test func `the agent waits for a member that has become unreachable`() async {
        let isolation = PlannedFault(fault: .networkIsolation(2), start: .seconds(70), duration: .seconds(100))
        #expect(await events([(restart, 60), (remove(0), 73)], faults: [isolation]).contains(Self.wait))
    }
}
