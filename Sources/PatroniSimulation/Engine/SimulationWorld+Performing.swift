// Runs a simulation without agents, for tests of a single simulated component such as the DCS client.

import CSimulation
import PatroniDCSCore
import PatroniPorts
import PatroniSupport
import Synchronization

extension SimulationWorld {
    /// Opens a DCS client for a member. Any previous client of that member is killed, leaving its DCS session to
    /// expire.
    func openDCS(_ member: Int, ttl: Duration, loopWait: Duration) -> PathBasedDCSClient {
        if let earlier = members[member].incarnation { earlier.die(at: now) }
        let incarnation = SimulatedAgentProcess(number: incarnations.count, memberIndex: member)
        incarnations.append(incarnation)
        members[member].incarnation = incarnation
        return makeDCS(incarnation, DCSTimings(ttl: ttl, loopWait: loopWait, retryTimeout: .seconds(5)))
    }

    func makeDCS(_ incarnation: SimulatedAgentProcess, _ timings: DCSTimings) -> PathBasedDCSClient {
        incarnation.dcsTimings = timings
        let keys = SessionKeyBackend(
            SimulatedKeyServer(world: self, incarnationID: incarnation.number), timings: timings,
            time: SimulatedTime(world: self, incarnationID: incarnation.number), logger: logger(incarnation.memberIndex)
        )
        let dcs = PathBasedDCSClient(keys, member: members[incarnation.memberIndex].name)
        incarnation.use(dcs)
        return dcs
    }

    /// Runs `work` on the calling thread, processing simulation events until `work` returns. Returns nil if `work`
    /// blocks on an event that never occurs.
    func runUntilComplete<Value: Sendable>(_ work: @escaping @Sendable () async -> Value) -> Value? {
        csimulation_enter()
        defer { csimulation_leave() }
        let outcome = TaskResultBox<Value>()
        Task { @Sendable in
            let value = await work()
            outcome.value.withLock { $0 = value }
        }
        runReadyTasksAndCheckInvariants()
        while outcome.value.withLock({ $0 == nil }), processNextEvent(notAfter: now + .seconds(600)) {}
        return outcome.value.withLock { $0 }
    }

    /// Advances the simulation by `time`.
    func advanceTime(_ time: Duration) {
        csimulation_enter()
        defer { csimulation_leave() }
        let end = now + time
        schedule(at: end) {}
        while processNextEvent(notAfter: end), now < end {}
        runReadyTasksAndCheckInvariants()
    }

    private final class TaskResultBox<Value: Sendable>: Sendable {
        let value = Mutex<Value?>(nil)
    }
}
