// The watchdog device as a guard of the lease: fed on a thread of its own, as hardware may be slow.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport
import Synchronization

/// Resets the machine when neither the agent nor the fencer has stopped a primary in time.
actor WatchdogGuard {
    private struct Board {
        var order: WatchdogOrder
        var problem: WatchdogProblem?
        /// Until then no device is started, so a renewed lease changes nothing. Nil while the device is tended.
        var restsUntil: Moment?
    }

    private nonisolated let executor = ThreadExecutor()
    nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }
    /// The order to the device and its result, read and written without waiting for the device.
    private nonisolated let board: Mutex<Board>
    private nonisolated let time: any TimeSource
    private nonisolated let log: Logger
    private var keeper: WatchdogKeeper
    private var alarm: Alarm?
    private var alarmNumber = 0

    /// Blocking, for as long as a look at the device's file takes.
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
            // When a device is required to lead, the agent has to know whether it is still there.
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

    /// Each task carries out the order as it is when the task runs, so the tasks' sequence doesn't matter.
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

    /// An alarm that was called off may ring all the same.
    private func rings(_ number: Int) {
        if number == alarmNumber { tend() }
    }

    /// When this returns the device has been started, or it is known why it can't be (HA-127).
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

    /// Why the device guards nothing.
    nonisolated var gap: String? { board.withLock { $0.problem?.saw } }

    /// Called when the agent ends: the device must be told before the process is gone.
    func finish() {
        tend()
        alarm?.callOff()
        keeper.finish()
        guard keeper.isCounting else { return }
        log.error("Leaving watchdog running: PostgreSQL could not be stopped, so this machine will be reset")
    }
}
