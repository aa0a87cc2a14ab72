// Rolling updates of pods, which return with new addresses within one HA cycle of the leader.

import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import TestSupport
import Testing

@testable import PatroniSimulation

@Suite(.fewAtATime) struct RolloutTests {
    /// The start times cover every phase of the leader's HA cycle.
    @Test(arguments: [60, 62, 64, 66, 68])
    func `a stopping leader hands over to a replica that has just restarted`(start: Int) async {
        var plan = SimulationPlan(seed: 1, mode: .noFaults)
        plan.members = Array(repeating: SimulationPlan.MemberPlan(), count: 2)
        plan.dynamicConfiguration = ["ttl": 30, "loop_wait": 10, "retry_timeout": 10, "failsafe_mode": true]
        (plan.usesTypicalDurations, plan.startsAgentsSimultaneously, plan.changesAddresses) = (true, false, true)
        (plan.faultsEnd, plan.recoveryDeadline) = (.seconds(800), .seconds(801))
        plan.totalDuration = .seconds(200)
        // The leader returns before its lock can expire.
        plan.commands = [
            PlannedCommand(command: .stopAgent(1, startAfter: .seconds(2)), at: .seconds(start)),
            PlannedCommand(command: .stopAgent(0, startAfter: .seconds(10)), at: .seconds(start + 6)),
        ]
        #expect(await plan.events(of: 1).contains("is a primary on timeline"))
    }
}

extension SimulationPlan {
    /// Runs the plan, which must not violate an invariant, and returns the trace of one member.
    func events(of member: Int) async -> String {
        await timedEvents(of: member).map(\.text).joined(separator: "\n")
    }

    /// The same trace as ``events(of:)``, with the time of each line.
    func timedEvents(of member: Int) async -> [(time: Moment, text: String)] {
        await withCheckedContinuation { continuation in
            let code = DedicatedThread.start(name: "simulation", stackBytes: 16 << 20) {
                var lines: [(time: Moment, text: String)] = []
                let result = SimulationRun.run(self, configurations: SimulatedConfigurationCache()) {
                    if case .member(member) = $1 { lines.append(($0, $2)) }
                }
                #expect(result.violation == nil)
                continuation.resume(returning: lines)
            }
            precondition(code == 0, "could not start a thread")
        }
    }
}
