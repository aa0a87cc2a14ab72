// A member's clocks and timers, in virtual time.

import PatroniPlatform
import PatroniSupport

struct SimulatedTime: TimeSource {
    let world: SimulationWorld
    let agentProcessID: Int

    private var agentProcess: SimulatedAgentProcess { world.agentProcesses[agentProcessID] }

    var now: Moment {
        let own = agentProcess
        return own.isDead ? own.timeAfterDeath : world.members[own.memberIndex].clock.localTime(atGlobal: world.now)
    }

    var wallTime: WallTime { world.members[agentProcess.memberIndex].clock.wallTime(atGlobal: world.now) }

    func alarm(at deadline: Moment, _ ring: @escaping @Sendable () -> Void) -> Alarm {
        let own = agentProcess
        // A dead agent's clock advances only while it waits.
        if own.isDead {
            let task = Task {
                await sleep(until: deadline)
                ring()
            }
            return Alarm { task.cancel() }
        }
        let number = world.setAlarm(own, at: world.members[own.memberIndex].clock.globalTime(atLocal: deadline), ring)
        return Alarm { [world, agentProcessID] in _ = world.agentProcesses[agentProcessID].takeWait(waitID: number) }
    }

    func sleep(until deadline: Moment) async {
        let own = agentProcess
        if own.isDead {
            own.timeAfterDeath = max(
                own.timeAfterDeath + .milliseconds(1), min(deadline, own.timeAfterDeath + .seconds(3600)))
            await world.yieldInDeadAgent(own)
            return
        }
        let end = world.members[own.memberIndex].clock.globalTime(atLocal: deadline)
        if end <= world.now { return }
        await world.sleep(own, until: end)
    }
}
