// Runs a simulation without agents, for tests of a single port.

import CSimulation
import PatroniDCSCore
import PatroniPorts
import PatroniSupport
import Synchronization

extension World {
    /// Opens a DCS client for a member. An earlier client of the same member dies without closing its session.
    func openStore(_ member: Int, ttl: Duration, loopWait: Duration) -> PathStore {
        if let earlier = members[member].life { earlier.die(at: now) }
        let life = Incarnation(number: lives.count, member: member)
        lives.append(life)
        members[member].life = life
        return makeStore(life, StoreTimings(ttl: ttl, loopWait: loopWait, retryTimeout: .seconds(5)))
    }

    func makeStore(_ life: Incarnation, _ timings: StoreTimings) -> PathStore {
        life.timings = timings
        let keys = LeasedKeys(
            SimulatedKeys(world: self, life: life.number), timings: timings,
            time: SimulatedTime(world: self, life: life.number), logger: logger(life.member))
        let store = PathStore(keys, member: members[life.member].name)
        life.use(store)
        return store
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
    func pass(_ time: Duration) {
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
