// Runs a simulation without agents, for tests of a single simulated component such as the DCS client.

import CSimulation
import PatroniDCSCore
import PatroniPorts
import PatroniSupport
import Synchronization

extension World {
    /// Opens a DCS client for a member. An earlier client of the same member dies without closing its session.
    func openDCS(_ member: Int, ttl: Duration, loopWait: Duration) -> PathDCS {
        if let earlier = members[member].incarnation { earlier.die(at: now) }
        let incarnation = Incarnation(number: incarnations.count, member: member)
        incarnations.append(incarnation)
        members[member].incarnation = incarnation
        return makeDCS(incarnation, DCSTimings(ttl: ttl, loopWait: loopWait, retryTimeout: .seconds(5)))
    }

    func makeDCS(_ incarnation: Incarnation, _ timings: DCSTimings) -> PathDCS {
        incarnation.timings = timings
        let keys = LeasedKeys(
            SimulatedKeyServer(world: self, incarnationID: incarnation.number), timings: timings,
            time: SimulatedTime(world: self, incarnationID: incarnation.number), logger: logger(incarnation.member))
        let dcs = PathDCS(keys, member: members[incarnation.member].name)
        incarnation.use(dcs)
        return dcs
    }

    /// Runs `work` on the calling thread and processes events until it finishes. Returns nil if it waits for an event
    /// that never occurs.
    func perform<Value: Sendable>(_ work: @escaping @Sendable () async -> Value) -> Value? {
        csimulation_enter()
        defer { csimulation_leave() }
        let outcome = Outcome<Value>()
        Task { @Sendable in
            let value = await work()
            outcome.value.withLock { $0 = value }
        }
        settle()
        while outcome.value.withLock({ $0 == nil }), takeStep(by: now + .seconds(600)) {}
        return outcome.value.withLock { $0 }
    }

    /// Advances the simulation by `time`.
    func advanceTime(_ time: Duration) {
        csimulation_enter()
        defer { csimulation_leave() }
        let end = now + time
        at(end) {}
        while takeStep(by: end), now < end {}
        settle()
    }

    private final class Outcome<Value: Sendable>: Sendable {
        let value = Mutex<Value?>(nil)
    }
}
