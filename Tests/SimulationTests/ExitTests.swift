// The time that an agent takes to exit is part of the outage when it is restarted.

import PatroniSupport
import TestSupport
import Testing

@testable import PatroniSimulation

@Suite(.fewAtATime) struct ExitTests {
    @Test func `an exiting leader sends no further request after the DCS has not answered its release`() async throws {
        var plan = SimulationPlan(seed: 1, mode: .noFaults)
        plan.members = Array(repeating: SimulationPlan.MemberPlan(), count: 2)
        plan.dynamicConfiguration = ["ttl": 30, "loop_wait": 10, "retry_timeout": 10, "failsafe_mode": true]
        (plan.usesTypicalDurations, plan.startsAgentsSimultaneously) = (true, false)
        (plan.totalDuration, plan.faultsEnd, plan.recoveryDeadline) = (.seconds(240), .seconds(800), .seconds(801))
        plan.faults = [PlannedFault(fault: .dcsPartition(0), start: .seconds(59), duration: .seconds(30))]
        plan.commands = [PlannedCommand(command: .stopAgent(0, startAfter: .seconds(40)), at: .seconds(60))]
        let events = await plan.timedEvents(of: 0)
        let failure = try #require(events.last { $0.text.contains("could not release the leader lock") })
        let exit = try #require(events.first { $0.text.contains("the agent has ended") })
        // The times are virtual. A request to the DCS would take its whole timeout.
        #expect(exit.time - failure.time < .seconds(1))
    }
}
