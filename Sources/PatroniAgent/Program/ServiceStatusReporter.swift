// Reports the agent's state to the service manager through systemd's `Type=notify` protocol (TOOL-071, TOOL-072,
// CFG-284).

import PatroniLoop
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Reports the agent's phase to systemd, extends systemd's timeout during startup and shutdown, and sends systemd
/// watchdog notifications while the HA loop is running.
final class ServiceStatusReporter: Sendable {
    private let systemdNotifier: SystemdNotifier
    private let time: any TimeSource
    private let phase = Mutex(ServicePhase.starting)

    /// Fails if no service manager expects notifications.
    init?(_ systemdNotifier: SystemdNotifier?, time: any TimeSource) {
        guard let systemdNotifier else { return nil }
        self.systemdNotifier = systemdNotifier
        self.time = time
    }

    func enter(_ new: ServicePhase) {
        let isAccepted = phase.withLock { phase in
            switch (phase, new) {
            // Ignore every phase change after `stopping`, and ignore a reload during startup.
            case (.stopping, _), (.starting, .reloading): return false
            default:
                phase = new
                return true
            }
        }
        guard isAccepted else { return }
        switch new {
        case .starting: break
        case .running: systemdNotifier.notify("READY=1")
        case .reloading: systemdNotifier.notify("RELOADING=1\nMONOTONIC_USEC=\(SystemdNotifier.monotonicMicroseconds)")
        case .stopping: systemdNotifier.notify("STOPPING=1")
        }
    }

    /// The time by which each notification extends the systemd timeout, so that an unavailable DCS or a long shutdown
    /// checkpoint does not make systemd kill the agent.
    private static let timeoutExtension: Duration = .seconds(30)

    /// Sends periodic notifications until the task is cancelled.
    func reportPeriodically(for agent: Agent) async {
        let pause = min(systemdNotifier.watchdogTimeout.map { $0 / 3 } ?? .seconds(5), .seconds(5))
        var jobs = 0
        while !Task.isCancelled {
            let phase = phase.withLock { $0 }
            let liveness = await agent.loopActivity
            switch phase {
            case .starting, .stopping:
                systemdNotifier.notify("EXTEND_TIMEOUT_USEC=\(Self.timeoutExtension.inNanoseconds / 1000)")
            case .running, .reloading:
                if systemdNotifier.watchdogTimeout != nil, liveness.isCycling { systemdNotifier.notify("WATCHDOG=1") }
                // Send READY=1 again after each background job. The job might have stopped a postmaster from the
                // previous agent process. Such a postmaster sends STOPPING=1 to systemd, which marks this whole service
                // as stopping.
                if liveness.startedJobs != jobs, phase == .running { systemdNotifier.notify("READY=1") }
            }
            jobs = liveness.startedJobs
            await time.sleep(until: time.now + pause)
        }
    }
}
