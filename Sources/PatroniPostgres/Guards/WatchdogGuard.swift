// Enforces the lease with the watchdog device. Keepalives are sent from a dedicated thread, because the hardware can be
// slow.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Resets the node if neither the agent nor the fencer has stopped a primary in time.
actor WatchdogGuard {
    private struct SharedState {
        var target: DesiredWatchdogState
        var problem: WatchdogProblem?
        /// When to retry a failed activation of the watchdog device. Until then, lease renewals skip the device. Nil if
        /// no retry is scheduled or while the device is being updated.
        var activationRetryTime: Moment?
    }

    private nonisolated let executor = ThreadExecutor()
    nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }
    /// The desired state of the device and the result of the latest update. A mutex protects them, so that they can be
    /// accessed while the actor is blocked on the device.
    private nonisolated let sharedState: Mutex<SharedState>
    private nonisolated let time: any TimeSource
    private nonisolated let log: Logger
    private var controller: WatchdogController
    private var alarm: Alarm?
    private var timerGeneration = 0

    /// Creates the guard. This call blocks while it checks the device file.
    init(_ settings: WatchdogSettings, _ cluster: ClusterSettings, time: any TimeSource, log: Logger) {
        let target = DesiredWatchdogState(settings, cluster)
        sharedState = Mutex(SharedState(target: target, problem: target.problem))
        controller = WatchdogController(log: log)
        self.time = time
        self.log = log
    }

    nonisolated func setLeaseExpiry(_ end: Moment?) {
        let skipsUpdate = sharedState.withLock { state in
            defer { state.target.leaseExpiry = end }
            // If the leader requires a watchdog, every renewal must verify that the device is still available.
            if state.target.settings.mode == .required { return false }
            if let retryTime = state.activationRetryTime, time.now < retryTime { return true }
            return end == nil && state.target.leaseExpiry == nil
        }
        if !skipsUpdate { scheduleUpdate() }
    }

    nonisolated func applySettings(_ watchdog: WatchdogSettings, _ settings: ClusterSettings) {
        sharedState.withLock {
            $0.target = DesiredWatchdogState(watchdog, settings, leaseExpiry: $0.target.leaseExpiry)
        }
        scheduleUpdate()
    }

    /// Schedules an update of the watchdog device. The order of the scheduled tasks does not matter, because each task
    /// applies the desired state that is current when it runs.
    private nonisolated func scheduleUpdate() { Task { await update() } }

    private func update() {
        alarm?.cancel()
        timerGeneration += 1
        let target = sharedState.withLock { state in
            state.activationRetryTime = nil
            return state.target
        }
        let next = controller.update(target, at: time.now)
        let problem = controller.problem(target, at: time.now)
        let retryTime = controller.nextActivationRetryTime(target)
        sharedState.withLock { ($0.problem, $0.activationRetryTime) = (problem, retryTime) }
        alarm = next.map { [timerGeneration] at in
            time.alarm(at: at) { [weak self] in Task { await self?.handleTimer(timerGeneration) } }
        }
    }

    /// Runs an update unless the timer is stale. A cancelled timer can still fire.
    private func handleTimer(_ number: Int) {
        if number == timerGeneration { update() }
    }

    /// The reason why a required watchdog device could not be activated, or nil if it was activated or is not required
    /// (HA-127). Reading this property activates the device if necessary.
    nonisolated var activationFailure: String? {
        get async {
            await update()
            return sharedState.withLock { state in
                state.target.leaseExpiry == nil || state.target.settings.mode != .required
                    ? nil : state.problem.map { "Not promoting self because watchdog could not be activated: \($0)" }
            }
        }
    }

    nonisolated var failureReason: String? {
        sharedState.withLock { $0.target.settings.mode == .required ? $0.problem?.description : nil }
    }

    /// The reason why the watchdog provides no protection, or nil if it does.
    nonisolated var unavailabilityReason: String? { sharedState.withLock { $0.problem?.finding } }

    /// Call before the agent exits. The watchdog stays armed, and resets the node, if PostgreSQL could not be stopped.
    func prepareForAgentExit() {
        update()
        alarm?.cancel()
        controller.prepareForAgentExit()
        guard controller.isArmed else { return }
        log.error("Leaving watchdog running: could not stop PostgreSQL, so this node will be reset")
    }
}
