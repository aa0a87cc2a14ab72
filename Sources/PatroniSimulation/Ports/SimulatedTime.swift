// A member's clocks and timers, in virtual time.

import PatroniPlatform
import PatroniSupport

struct SimulatedTime: TimeSource {
    let world: SimulationWorld
    let incarnationID: Int

    private var incarnation: SimulatedAgentProcess { world.incarnations[incarnationID] }

    var now: Moment {
        let own = incarnation
        return own.isDead ? own.timeAfterDeath : world.members[own.memberIndex].clock.localTime(atGlobal: world.now)
    }

    var wallTime: WallTime { world.members[incarnation.memberIndex].clock.wallTime(atGlobal: world.now) }

    func alarm(at deadline: Moment, _ ring: @escaping @Sendable () -> Void) -> Alarm {
        let own = incarnation
        // A dead agent's clock advances only while it waits.
        if own.isDead {
            let task = Task {
                await sleep(until: deadline)
                ring()
            }
            return Alarm { task.cancel() }
        }
        let number = world.setAlarm(own, at: world.members[own.memberIndex].clock.globalTime(atLocal: deadline), ring)
        return Alarm { [world, incarnationID] in _ = world.incarnations[incarnationID].takeWait(ticket: number) }
    }

    func sleep(until deadline: Moment) async {
        let own = incarnation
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
