// Reports the agent's state to the service manager: systemd's `Type=notify` (TOOL-071, TOOL-072, CFG-284).

import PatroniLoop
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Reports each phase, asks for more time during a start or a stop, and shows that the loop turns.
final class ServiceReports: Sendable {
    private let manager: ServiceManager
    private let time: any TimeSource
    private let phase = Mutex(ServicePhase.starting)

    /// Nil without a service manager that wants reports.
    init?(_ manager: ServiceManager?, time: any TimeSource) {
        guard let manager else { return nil }
        self.manager = manager
        self.time = time
    }

    func enter(_ new: ServicePhase) {
        let isNews = phase.withLock { phase in
            switch (phase, new) {
            // Nothing follows the end, and an agent that is still starting is not reloading.
            case (.stopping, _), (.starting, .reloading): return false
            default:
                phase = new
                return true
            }
        }
        guard isNews else { return }
        switch new {
        case .starting: break
        case .running: manager.tell("READY=1")
        case .reloading: manager.tell("RELOADING=1\nMONOTONIC_USEC=\(ServiceManager.monotonicMicroseconds)")
        case .stopping: manager.tell("STOPPING=1")
        }
    }

    /// A store that is not there yet, or a long shutdown checkpoint, is no reason for systemd to kill the agent: each report
    /// extends the time limit by this.
    private static let respite: Duration = .seconds(30)

    /// Runs until its task is cancelled.
    func accompany(_ agent: Agent) async {
        let pause = min(manager.watchdog.map { $0 / 3 } ?? .seconds(5), .seconds(5))
        var jobs = 0
        while !Task.isCancelled {
            let phase = phase.withLock { $0 }
            let liveness = await agent.liveness
            switch phase {
            case .starting, .stopping:
                manager.tell("EXTEND_TIMEOUT_USEC=\(Self.respite.inNanoseconds / 1000)")
            case .running, .reloading:
                if manager.watchdog != nil, liveness.isCycling { manager.tell("WATCHDOG=1") }
                // A postmaster that an earlier agent has started reports its own end to systemd in this service's name.
                if liveness.startedJobs != jobs, phase == .running { manager.tell("READY=1") }
            }
            jobs = liveness.startedJobs
            await time.sleep(until: time.now + pause)
        }
    }
}
