// Activates, feeds and disables the watchdog device (HA-291 to HA-296). A device that cannot be disabled is fed for as
// long as the agent runs.

import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// The state of the watchdog device. Any method can block on the hardware.
struct WatchdogKeeper {
    /// The delay before a failed activation is retried, unless the settings change.
    static let retryPause: Duration = .seconds(60)

    private var device: WatchdogDevice?
    /// The target that was most recently applied to the device.
    private var told: WatchdogOrder?
    /// The time of the next keepalive, unless the lease is renewed earlier.
    private var due: Moment?
    private var failure: (problem: WatchdogProblem, order: WatchdogOrder, at: Moment)?
    /// Devices that are no longer needed but cannot be disabled. Without keepalives they would reset a healthy node.
    private var idle: [WatchdogDevice] = []
    private var idleDue: Moment?
    private let log: Logger
    private let open: Opening

    typealias Opening = @Sendable (FilePath, WatchdogDevice.Driver) throws(FileError) -> WatchdogDevice

    init(
        log: Logger,
        open: @escaping Opening = { (path, driver) throws(FileError) in try WatchdogDevice(opening: path, as: driver) }
    ) {
        self.log = log
        self.open = open
    }

    /// Whether the device is armed and will reset the node when the lease expires.
    var isCounting: Bool { device != nil }

    /// Performs the work that is due. Returns the time of the next required call, assuming that the target does not
    /// change.
    mutating func tend(_ order: WatchdogOrder, at now: Moment) -> Moment? {
        let next = guardLease(order, at: now)
        return [next, feedIdle(at: now)].compactMap(\.self).min()
    }

    /// Prepares for the agent's exit. A device that cannot be disabled gets a final keepalive, to give the next agent
    /// as much time as possible.
    mutating func finish() {
        for device in idle {
            try? device.keepAlive()
            log.warning(
                "Watchdog implementation can't be disabled. System will reboot after \(device.timeout) seconds when watchdog times out."
            )
            try? device.stop()
        }
        idle = []
    }

    private mutating func feedIdle(at now: Moment) -> Moment? {
        guard let shortest = idle.map(\.timeout).min() else { return nil }
        if let idleDue, now < idleDue { return idleDue }
        for device in idle {
            do throws(FileError) { try device.keepAlive() } catch { log.error("This machine will be reset: \(error)") }
        }
        idleDue = now + .seconds(Int64(shortest)) / 3
        return idleDue
    }

    private mutating func guardLease(_ order: WatchdogOrder, at now: Moment) -> Moment? {
        if let told, told.settings.device != order.settings.device || told.settings.driver != order.settings.driver {
            stop()
        }
        guard let end = order.leadsUntil, order.settings.mode != .off, let driver = order.driver else {
            stop()
            return nil
        }
        // The lease is about to expire. The next leader relies on the timeout that was last set on the device.
        guard order.timeout(at: now, until: end) >= 1 else { return nil }
        if isWaiting(order, now) { return nil }
        do throws(WatchdogProblem) {
            if device == nil { device = try start(order, driver) }
            return try feed(order, until: end, now)
        } catch {
            report(error, order, now)
            stop()
            return nil
        }
    }

    /// Returns the reason why no device protects or can protect the lease, or nil if there is no problem.
    func problem(_ order: WatchdogOrder, at now: Moment) -> WatchdogProblem? {
        if device != nil { return nil }
        return isWaiting(order, now) ? failure?.problem : order.problem
    }

    /// Returns the time at which a failed activation is retried, or nil if the device is active or has not failed with
    /// these settings.
    func nextStart(_ order: WatchdogOrder) -> Moment? {
        guard device == nil, let failure, failure.order.isLike(order) else { return nil }
        return failure.at + Self.retryPause
    }

    private func isWaiting(_ order: WatchdogOrder, _ now: Moment) -> Bool { nextStart(order).map { now < $0 } ?? false }

    private mutating func start(_ order: WatchdogOrder, _ driver: WatchdogDevice.Driver) throws(WatchdogProblem)
        -> WatchdogDevice
    {
        if let problem = order.problem { throw problem }
        var device: WatchdogDevice
        if let place = idle.firstIndex(where: { $0.path == order.settings.device }) {
            device = idle.remove(at: place)
        } else {
            device = try Self.trying(order) { [open] () throws(FileError) in try open(order.settings.device, driver) }
        }
        do throws(WatchdogProblem) {
            if device.takesTimeout {
                try Self.trying(order) { () throws(FileError) in try device.setTimeout(order.timeout) }
            }
            try judge(device, order)
        } catch {
            retire(device)
            throw error
        }
        if !device.canBeStopped {
            log.warning("Watchdog implementation can't be disabled. Watchdog will trigger after Patroni has ended.")
        }
        log.info(
            "\(device.name) activated with \(device.timeout) second timeout, timing slack \(order.slack) seconds")
        return device
    }

    /// Checks the device's actual timeout, because a driver can impose its own (HA-295).
    private func judge(_ device: WatchdogDevice, _ order: WatchdogOrder) throws(WatchdogProblem) {
        if device.timeout < order.loopWait {
            throw WatchdogProblem(
                saw: "\(device.path) waits for \(device.timeout) s only, less than loop_wait (\(order.loopWait) s)",
                remedy: "lower loop_wait, or use a device whose timeout can be set")
        }
        guard device.timeout > order.timeout else { return }
        if order.settings.mode == .required {
            throw WatchdogProblem(
                saw: "\(device.path) waits for \(device.timeout) s, too long for a lease of \(order.ttl) s",
                remedy: "raise ttl, or use a device whose timeout can be set")
        }
        log.warning(
            "Watchdog timeout \(device.timeout) seconds does not ensure safe termination within \(order.timeout) seconds"
        )
    }

    private mutating func feed(
        _ order: WatchdogOrder, until end: Moment, _ now: Moment
    ) throws(WatchdogProblem) -> Moment? {
        guard var device else { return nil }
        let isRenewed = told?.leadsUntil != end
        if !isRenewed, due.map({ now < $0 }) ?? true { return due }
        let seconds = order.timeout(at: now, until: end)
        // New settings take effect at the next renewal, as they do for the lease (HA-296).
        if isRenewed, device.takesTimeout, seconds != device.timeout {
            try Self.trying(order) { () throws(FileError) in try device.setTimeout(seconds) }
            self.device = device
        }
        // A renewal always sends a keepalive, because the timeout is either short enough or cannot be changed.
        if isRenewed || KeepaliveTiming.isSafe(at: now, timeout: device.timeout, until: end) {
            try Self.trying(order) { () throws(FileError) in try device.keepAlive() }
        }
        if isRenewed {
            if let told, !told.isLike(order) {
                log.info(
                    "\(device.name) updated with \(device.timeout) second timeout, timing slack \(order.slack) seconds"
                )
            }
            told = order
        }
        due = KeepaliveTiming.next(after: now, timeout: device.timeout, until: end)
        return due
    }

    /// Disables the device, because this node no longer accepts writes or the watchdog was turned off (HA-293, HA-294).
    private mutating func stop() {
        guard let device else { return }
        (self.device, told) = (nil, nil)
        retire(device)
    }

    private mutating func retire(_ device: WatchdogDevice) {
        guard device.endsCounting() else {
            log.warning("\(device.path) can't be stopped: it is fed as long as this agent runs")
            idle.append(device)
            idleDue = nil
            return
        }
        do throws(FileError) { try device.stop() } catch { log.error("Error while disabling watchdog: \(error)") }
    }

    /// Logs each problem once. The absence of an optional device is logged at debug level (HA-299).
    private mutating func report(_ problem: WatchdogProblem, _ order: WatchdogOrder, _ now: Moment) {
        let isNews = failure?.problem != problem
        failure = (problem, order, now)
        if !isNews { return }
        let level: Logger.Level = order.settings.mode == .required ? .error : isCounting ? .warning : .debug
        log.log(level: level, "Could not activate watchdog: \(problem)")
    }

    private static func trying<Value>(
        _ order: WatchdogOrder, _ body: () throws(FileError) -> Value
    ) throws(WatchdogProblem) -> Value {
        do throws(FileError) { return try body() } catch {
            throw WatchdogProblem(
                saw: "\(error)",
                remedy: "see whether another program uses \(order.settings.device), or name another device")
        }
    }
}

extension WatchdogOrder {
    /// Returns whether the targets are equal except for the lease.
    func isLike(_ other: WatchdogOrder) -> Bool {
        settings == other.settings && ttl == other.ttl && loopWait == other.loopWait
    }
}
