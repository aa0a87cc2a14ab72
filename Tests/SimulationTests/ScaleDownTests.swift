// Clusters in failsafe mode that are reduced to one member, whose agent has just restarted.

import PatroniConfiguration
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
        plan.dynamicConfiguration = [
            "ttl": 30, "loop_wait": 3, "retry_timeout": 10, "failsafe_mode": true,
            "postgresql": ["use_pg_rewind": true],
        ]
        (plan.hasFencer, plan.usesTypicalDurations, plan.startsAgentsSimultaneously) = (true, true, false)
        (plan.totalDuration, plan.faultsEnd, plan.recoveryDeadline) = (.seconds(300), .seconds(800), .seconds(801))
        plan.commands = commands.map { PlannedCommand(command: $0.0, at: .seconds($0.at)) }
        plan.faults = faults
        return await plan.events(of: 1)
    }

    private func remove(_ member: Int) -> OperatorCommand { .stopAgent(member, startAfter: .seconds(100)) }
    /// After a crash, the agent cannot rule out a promise.
    private func crash(at start: Int) -> PlannedFault {
        PlannedFault(fault: .agentCrash(1), start: .seconds(start), duration: .seconds(1))
    }

    @Test func `the agent does not wait for a member that has shut down since the restart`() async {
        let log = await events([(remove(2), 70), (remove(0), 73)], faults: [crash(at: 60)])
        #expect(log.contains("is a primary on timeline"))
        #expect(!log.contains(Self.wait))
    }

    @Test func `the agent does not wait for a member that the chart removed before the restart`() async {
        let chart = OperatorCommand.configure(["helm_chart": ["members": ["beta"]]])
        let log = await events(
            [(chart, 55), (remove(2), 60), (remove(0), 63)],
            faults: [PlannedFault(fault: .nodeCrash(1), start: .seconds(105), duration: .seconds(1))])
        #expect(log.contains("is a primary on timeline"))
        #expect(!log.contains(Self.wait))
    }

    @Test func `the agent does not wait for members that have shut down while it was restarting`() async {
        let log = await events([(.stopAgent(1, startAfter: .seconds(10)), 60), (remove(2), 62), (remove(0), 63)])
        #expect(log.contains("is a primary on timeline"))
        #expect(!log.contains(Self.wait))
    }

    @Test func `a promise outlasts a clean restart`() async {
        let faults = [
            PlannedFault(fault: .dcsPartition(0), start: .seconds(50), duration: .seconds(100)),
            PlannedFault(fault: .networkIsolation(0), start: .seconds(90), duration: .seconds(60)),
        ]
        #expect(await events([(.stopAgent(1, startAfter: .seconds(1)), 91)], faults: faults).contains(Self.wait))
    }

    @Test func `the agent waits for a member that has become unreachable`() async {
        let isolation = PlannedFault(fault: .networkIsolation(2), start: .seconds(70), duration: .seconds(100))
        #expect(await events([(remove(0), 73)], faults: [crash(at: 60), isolation]).contains(Self.wait))
    }
}
