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
        if let earlier = members[member].agentProcess { earlier.die(at: now) }
        let agentProcess = SimulatedAgentProcess(number: agentProcesses.count, memberIndex: member)
        agentProcesses.append(agentProcess)
        members[member].agentProcess = agentProcess
        return makeDCS(agentProcess, DCSTimings(ttl: ttl, loopWait: loopWait, retryTimeout: .seconds(5)))
    }

    func makeDCS(_ agentProcess: SimulatedAgentProcess, _ timings: DCSTimings) -> PathBasedDCSClient {
        agentProcess.dcsTimings = timings
        let keys = SessionKeyBackend(
            SimulatedKeyServer(world: self, agentProcessID: agentProcess.number), timings: timings,
            time: SimulatedTime(world: self, agentProcessID: agentProcess.number),
            logger: logger(agentProcess.memberIndex)
        )
        let dcs = PathBasedDCSClient(keys, member: members[agentProcess.memberIndex].name)
        agentProcess.use(dcs)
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
