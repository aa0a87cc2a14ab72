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
    private struct Board {
        var order: WatchdogOrder
        var problem: WatchdogProblem?
        /// The time until which activation is not retried, so that lease renewals have no effect. It is nil during an
        /// update.
        var restsUntil: Moment?
    }

    private nonisolated let executor = ThreadExecutor()
    nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }
    /// The desired state and the latest result, which can be accessed without waiting for the device.
    private nonisolated let board: Mutex<Board>
    private nonisolated let time: any TimeSource
    private nonisolated let log: Logger
    private var keeper: WatchdogKeeper
    private var alarm: Alarm?
    private var alarmNumber = 0

    /// Creates the guard. This call blocks while it checks the device file.
    init(_ settings: WatchdogSettings, _ cluster: ClusterSettings, time: any TimeSource, log: Logger) {
        let order = WatchdogOrder(settings, cluster)
        board = Mutex(Board(order: order, problem: order.problem))
        keeper = WatchdogKeeper(log: log)
        self.time = time
        self.log = log
    }

    nonisolated func leads(until end: Moment?) {
        let isWaiting = board.withLock { board in
            defer { board.order.leadsUntil = end }
            // If the leader requires a watchdog, every renewal must verify that the device is still available.
            if board.order.settings.mode == .required { return false }
            if let rest = board.restsUntil, time.now < rest { return true }
            return end == nil && board.order.leadsUntil == nil
        }
        if !isWaiting { tendSoon() }
    }

    nonisolated func follow(_ watchdog: WatchdogSettings, _ settings: ClusterSettings) {
        board.withLock { $0.order = WatchdogOrder(watchdog, settings, leadsUntil: $0.order.leadsUntil) }
        tendSoon()
    }

    /// Schedules an update. Each task applies the target that is current when it runs, so their order does not matter.
    private nonisolated func tendSoon() { Task { await tend() } }

    private func tend() {
        alarm?.callOff()
        alarmNumber += 1
        let order = board.withLock { board in
            board.restsUntil = nil
            return board.order
        }
        let next = keeper.tend(order, at: time.now)
        let problem = keeper.problem(order, at: time.now)
        let rest = keeper.nextStart(order)
        board.withLock { ($0.problem, $0.restsUntil) = (problem, rest) }
        alarm = next.map { [alarmNumber] at in
            time.alarm(at: at) { [weak self] in Task { await self?.rings(alarmNumber) } }
        }
    }

    /// Runs an update unless the timer is stale. A cancelled timer can still fire.
    private func rings(_ number: Int) {
        if number == alarmNumber { tend() }
    }

    /// Activates the device if necessary. The value is the reason why a required device could not be activated
    /// (HA-127).
    nonisolated var obstacle: String? {
        get async {
            await tend()
            return board.withLock { board in
                board.order.leadsUntil == nil || board.order.settings.mode != .required
                    ? nil : board.problem.map { "Not promoting self because watchdog could not be activated: \($0)" }
            }
        }
    }

    nonisolated var defect: String? {
        board.withLock { $0.order.settings.mode == .required ? $0.problem?.description : nil }
    }

    /// The reason why the watchdog provides no protection, or nil if it does.
    nonisolated var gap: String? { board.withLock { $0.problem?.saw } }

    /// Updates the device one last time. Call this before the agent exits.
    func finish() {
        tend()
        alarm?.callOff()
        keeper.finish()
        guard keeper.isCounting else { return }
        log.error("Leaving watchdog running: PostgreSQL could not be stopped, so this machine will be reset")
    }
}
