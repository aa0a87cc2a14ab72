// The leader's agent is stopped, and the shutdown checkpoint takes three times as long as `ttl`.

import TestSupport
import Testing

@testable import PatroniHA
@testable import PatroniSimulation
@testable import PatroniSupport

@Suite("Slow shutdowns", .fewAtATime) struct SlowShutdownTests {
    /// Returns the number of promotions until 10 s before the end of the checkpoint.
    private func promotions(mode: JSON, during command: OperatorCommand, faults: [Fault] = []) async -> Int {
        var plan = SimulationPlan(seed: 1, mode: .noFaults)
        plan.members = Array(repeating: SimulationPlan.MemberPlan(), count: 3)
        plan.dynamicConfiguration = ["ttl": 30, "loop_wait": 10, "retry_timeout": 10, "synchronous_mode": mode]
        (plan.hasFencer, plan.usesTypicalDurations, plan.startsAgentsSimultaneously) = (true, true, false)
        (plan.totalDuration, plan.faultsEnd, plan.recoveryDeadline) = (.seconds(140), .seconds(800), .seconds(801))
        plan.slowness = .init(shutdownCheckpoint: .seconds(90), crashRecovery: .seconds(5), archiveCalls: .zero)
        plan.commands = [PlannedCommand(command: command, at: .seconds(60))]
        plan.faults = faults.map { PlannedFault(fault: $0, start: .seconds(58), duration: .seconds(3600)) }
        let result = await simulate(plan)
        // The run ends during the shutdown, so only the check of the final state is allowed to fail.
        #expect(result.violation?.invariant == .clusterRecovers, "\(result.violation?.explanation ?? "")")
        return result.statistics.promotions
    }

    @Test(arguments: [false, true, "quorum"] as [JSON])
    func `a replica that has all WAL takes over from an exiting agent`(mode: JSON) async {
        #expect(await promotions(mode: mode, during: .stopAgent(0, startAfter: .seconds(600))) == 1)
    }

    @Test func `an exiting agent keeps the lock while the replicas lack commits`() async {
        let lag = [1, 2].map { Fault.slowReception($0, bytesPerSecond: 1) }
        #expect(await promotions(mode: false, during: .stopAgent(0, startAfter: .seconds(600)), faults: lag) == 0)
    }

    @Test func `a restart keeps the lock`() async {
        #expect(await promotions(mode: true, during: .restart(0)) == 0)
    }
}
