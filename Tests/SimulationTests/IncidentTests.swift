// Incidents that random histories do not reach, because their clones are powered off with the original's leader lock.

import TestSupport
import Testing

@testable import PatroniHA
@testable import PatroniSimulation
@testable import PatroniSupport

@Suite("Incidents", .fewAtATime) struct IncidentTests {
    private var cloneDuringFailsafe: SimulationPlan {
        var plan = SimulationPlan(seed: 1, mode: .noFaults)
        plan.members =
            Array(repeating: SimulationPlan.MemberPlan(), count: 3) + [
                SimulationPlan.MemberPlan(isReservedForClone: true)
            ]
        plan.dynamicConfiguration = ["ttl": 30, "loop_wait": 10, "retry_timeout": 10, "failsafe_mode": true]
        (plan.hasFencer, plan.usesTypicalDurations, plan.startsAgentsSimultaneously) = (true, true, false)
        (plan.isApplicationIdle, plan.keepsClonedHostRunning, plan.healthyTimeBeforeEarlyExit) = (
            true, true, .seconds(10)
        )
        plan.faults = [
            PlannedFault(fault: .clonedHost(0, offline: .seconds(60)), start: .seconds(60), duration: .seconds(170)),
            PlannedFault(fault: .dcsPartition(0), start: .seconds(61), duration: .seconds(120)),
        ]
        return plan
    }

    @Test func `a clone is not elected while the original continues in failsafe mode`() async {
        var plan = cloneDuringFailsafe
        let result = await simulate(plan)
        #expect(result.violation?.explanation == nil)
        #expect(result.statistics.promotions == 0 && result.statistics.agentHalts > 0)
        plan.rules = plan.rules.map { $0.removingRules(named: ["leader-race/primary-alive"]) }
        #expect(await simulate(plan).violation?.invariant == .oneWriter)
    }
}
