// The member that has replaced a leader fails before it has a synchronous standby, and stays down.

import TestSupport
import Testing

@testable import PatroniHA
@testable import PatroniSimulation
@testable import PatroniSupport

@Suite("Failed successors", .fewAtATime) struct FailedSuccessorTests {
    /// Returns the number of promotions in a cluster whose preferred standby crashes at `event`.
    private func promotions(mode: JSON, failingAt event: TriggerEvent?, _ change: (inout SimulationPlan) -> Void) async
        -> Int
    {
        var plan = SimulationPlan(seed: 1, mode: .noFaults)
        plan.members = Array(repeating: SimulationPlan.MemberPlan(), count: 3)
        plan.members[1].tags = ["failover_priority": 2]
        plan.dynamicConfiguration = ["ttl": 30, "loop_wait": 10, "retry_timeout": 10, "synchronous_mode": mode]
        (plan.hasFencer, plan.usesTypicalDurations, plan.startsAgentsSimultaneously) = (true, true, false)
        (plan.totalDuration, plan.faultsEnd, plan.recoveryDeadline) = (.seconds(200), .seconds(800), .seconds(801))
        plan.isApplicationIdle = true
        plan.faults = [
            PlannedFault(fault: .nodeCrash(1), start: .seconds(60), duration: .seconds(3600), trigger: event)
        ]
        change(&plan)
        let result = await simulate(plan)
        // The run ends while that standby is still down, so only the check of the final state is allowed to fail.
        #expect(result.violation?.explanation == "beta's agent has exited")
        return result.statistics.promotions
    }

    @Test(arguments: [true, "quorum"] as [JSON])
    func `the others elect a leader if the winner of a sealed failover fails before its promotion`(mode: JSON) async {
        let count = await promotions(mode: mode, failingAt: .syncKeyWritten(1)) {
            $0.faults.append(PlannedFault(fault: .nodeCrash(0), start: .seconds(60), duration: .seconds(10)))
        }
        #expect(count == 1)
    }

    /// Without strict mode, the promotion has removed the former leader from `/sync` by then.
    @Test(arguments: [true, "quorum"] as [JSON], [8, 45])
    func `the former leader of a pair is elected if its successor's server crashes before it opens`(
        mode: JSON, pause: Int
    ) async {
        let count = await promotions(mode: mode, failingAt: .leaderLockReleased(1)) {
            $0.members.removeLast()
            $0.faults += [
                PlannedFault(fault: .nodeFreeze(0), start: .seconds(60), duration: .seconds(pause)),
                PlannedFault(fault: .longReplay(1, .seconds(3)), start: .seconds(60), duration: .seconds(60)),
                PlannedFault(
                    fault: .serverCrash(1), start: .seconds(60), duration: .seconds(1), trigger: .promotionSignalled(1)),
            ]
        }
        #expect(count == 1)
    }

    @Test func `a strict leader without a standby keeps the former leader listed across a restart of its agent`() async
    {
        let count = await promotions(mode: true, failingAt: nil) {
            $0.dynamicConfiguration["synchronous_mode_strict"] = true
            $0.totalDuration = .seconds(400)
            $0.faults = [
                PlannedFault(fault: .nodeCrash(2), start: .seconds(59), duration: .seconds(191)),
                PlannedFault(fault: .nodeCrash(0), start: .seconds(60), duration: .seconds(190)),
                PlannedFault(fault: .agentCrash(1), start: .seconds(150), duration: .seconds(2)),
                PlannedFault(fault: .nodeCrash(1), start: .seconds(200), duration: .seconds(3600)),
            ]
        }
        #expect(count == 2)
    }

    /// Beta leads after the switchover, and is the first to return from an outage of all nodes.
    @Test(arguments: [true, "quorum"] as [JSON])
    func `in strict mode, the others elect a leader if the leader has returned alone and failed again`(mode: JSON) async
    {
        let count = await promotions(mode: mode, failingAt: nil) {
            $0.dynamicConfiguration["synchronous_mode_strict"] = true
            $0.commands = [PlannedCommand(command: .switchover(to: 1), at: .seconds(40))]
            $0.totalDuration = .seconds(400)
            $0.faults = [(0, 80, 170), (2, 80, 170), (1, 80, 40), (1, 200, 3600)].map {
                PlannedFault(fault: .nodeCrash($0), start: .seconds($1), duration: .seconds($2))
            }
        }
        #expect(count == 3)
    }

    @Test func `the others elect a leader if the candidate of a switchover fails during its promotion`() async {
        let count = await promotions(mode: "quorum", failingAt: .promotionSignalled(1)) {
            $0.commands = [PlannedCommand(command: .switchover(to: 1), at: .seconds(60))]
        }
        #expect(count == 1)
    }
}
