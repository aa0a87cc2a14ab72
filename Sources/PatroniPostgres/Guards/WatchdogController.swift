// Activates the watchdog device, sends it keepalives and disables it (HA-291 to HA-296). A device that cannot be
// disabled receives keepalives for as long as the agent runs.

import Logging
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport
import SystemPackage

/// Operates the watchdog device and tracks its state. Any method can block on the hardware.
struct WatchdogController {
    /// The delay before a failed activation is retried, unless the settings change.
    static let activationRetryDelay: Duration = .seconds(60)

    private var device: WatchdogDevice?
    /// The desired state (settings and lease expiry) that was most recently applied to the device.
    private var appliedTarget: DesiredWatchdogState?
    /// The time of the next keepalive, unless the lease is renewed earlier.
    private var nextKeepalive: Moment?
    private var failure: (problem: WatchdogProblem, order: DesiredWatchdogState, at: Moment)?
    /// Watchdog devices that are no longer needed but cannot be disabled. They still receive keepalives, because they
    /// would otherwise reset a healthy node.
    private var unstoppableDevices: [WatchdogDevice] = []
    private var nextUnstoppableDeviceKeepalive: Moment?
    private let log: Logger
    private let open: DeviceOpener

    typealias DeviceOpener = @Sendable (FilePath, WatchdogDevice.Driver) throws(FileError) -> WatchdogDevice

    init(
        log: Logger,
        open: @escaping DeviceOpener = { (path, driver) throws(FileError) in
            try WatchdogDevice(opening: path, as: driver)
        }
    ) {
        self.log = log
        self.open = open
    }

    /// Whether the device is armed and will reset the node when the lease expires.
    var isArmed: Bool { device != nil }

    /// Activates the device, sends a keepalive or disables the device, as `target` requires. Returns the time at which
    /// this method must be called again if `target` does not change.
    mutating func update(_ target: DesiredWatchdogState, at now: Moment) -> Moment? {
        let next = updateActiveDevice(target, at: now)
        return [next, sendKeepalivesToUnstoppableDevices(at: now)].compactMap(\.self).min()
    }

    /// Prepares for the agent's exit. A device that cannot be disabled gets a final keepalive, so that the agent has as
    /// much time as possible to restart before the node is reset.
    mutating func prepareForAgentExit() {
        for device in unstoppableDevices {
            try? device.keepAlive()
            log.warning(
                "Watchdog implementation can't be disabled. System will reboot after \(device.timeoutSeconds) seconds when watchdog times out."
            )
            try? device.stop()
        }
        unstoppableDevices = []
    }

    private mutating func sendKeepalivesToUnstoppableDevices(at now: Moment) -> Moment? {
        guard let shortest = unstoppableDevices.map(\.timeoutSeconds).min() else { return nil }
        if let nextUnstoppableDeviceKeepalive, now < nextUnstoppableDeviceKeepalive {
            return nextUnstoppableDeviceKeepalive
        }
        for device in unstoppableDevices {
            do throws(FileError) { try device.keepAlive() } catch {
                log.error("could not send a watchdog keepalive, so this node will be reset: \(error)")
            }
        }
        nextUnstoppableDeviceKeepalive = now + .seconds(Int64(shortest)) / 3
        return nextUnstoppableDeviceKeepalive
    }

    private mutating func updateActiveDevice(_ target: DesiredWatchdogState, at now: Moment) -> Moment? {
        if let appliedTarget,
            appliedTarget.settings.device != target.settings.device
                || appliedTarget.settings.driver != target.settings.driver
        {
            stop()
        }
        guard let end = target.leaseExpiry, target.settings.mode != .off, let driver = target.driver else {
            stop()
            return nil
        }
        // If the lease expires in less than a second, stop sending keepalives and let the watchdog reset the node. The
        // next leader relies on that reset.
        guard end - now >= .seconds(1) else { return nil }
        if isAwaitingRetry(target, now) { return nil }
        do throws(WatchdogProblem) {
            // A reload can make the timeout too short for a device that is already armed.
            if target.slackSeconds < 0, let problem = target.problem { throw problem }
            if device == nil { device = try start(target, driver) }
            return try sendKeepaliveIfDue(target, until: end, now)
        } catch {
            report(error, target, now)
            stop()
            return nil
        }
    }

    /// Returns the reason why the watchdog device is unusable, or nil if it is armed or can be armed.
    func problem(_ target: DesiredWatchdogState, at now: Moment) -> WatchdogProblem? {
        if device != nil { return nil }
        return isAwaitingRetry(target, now) ? failure?.problem : target.problem
    }

    /// Returns the time at which a failed activation is retried, or nil if the device is active or has not failed with
    /// these settings.
    func nextActivationRetryTime(_ target: DesiredWatchdogState) -> Moment? {
        guard device == nil, let failure, failure.order.hasSameSettings(as: target) else { return nil }
        return failure.at + Self.activationRetryDelay
    }

    private func isAwaitingRetry(_ target: DesiredWatchdogState, _ now: Moment) -> Bool {
        nextActivationRetryTime(target).map { now < $0 } ?? false
    }

    private mutating func start(_ target: DesiredWatchdogState, _ driver: WatchdogDevice.Driver) throws(WatchdogProblem)
        -> WatchdogDevice
    {
        if let problem = target.problem { throw problem }
        var device: WatchdogDevice
        if let index = unstoppableDevices.firstIndex(where: { $0.path == target.settings.device }) {
            device = unstoppableDevices.remove(at: index)
        } else {
            device = try Self.mappingDeviceErrors(target) { [open] () throws(FileError) in
                try open(target.settings.device, driver)
            }
        }
        do throws(WatchdogProblem) {
            if device.supportsSettingTimeout {
                try Self.mappingDeviceErrors(target) { () throws(FileError) in try device.setTimeout(target.timeout) }
            }
            try validateTimeout(device, target)
        } catch {
            disarmOrKeepFeeding(device)
            throw error
        }
        if !device.canBeStopped {
            log.warning("Watchdog implementation can't be disabled. Watchdog will trigger after Patroni exits.")
        }
        log.info(
            "\(device.name) activated with \(device.timeoutSeconds) second timeout, timing slack \(target.slackSeconds) seconds"
        )
        return device
    }

    /// Checks the device's actual timeout, because a driver can impose its own (HA-295).
    private func validateTimeout(_ device: WatchdogDevice, _ target: DesiredWatchdogState) throws(WatchdogProblem) {
        if device.timeoutSeconds < target.loopWait {
            throw WatchdogProblem(
                finding:
                    """
                    the timeout of watchdog device "\(device.path)" (\(device.timeoutSeconds) s) is shorter than \
                    loop_wait (\(target.loopWait) s)
                    """,
                remedy: "Decrease \"loop_wait\", or use a device with a configurable timeout.")
        }
        guard device.timeoutSeconds > target.timeout else { return }
        if target.settings.mode == .required {
            throw WatchdogProblem(
                finding:
                    """
                    the timeout of watchdog device "\(device.path)" (\(device.timeoutSeconds) s) is too long for ttl \
                    (\(target.ttl) s)
                    """,
                remedy: "Increase \"ttl\", or use a device with a configurable timeout.")
        }
        log.warning(
            "Watchdog timeout \(device.timeoutSeconds) seconds does not ensure safe termination within \(target.timeout) seconds"
        )
    }

    private mutating func sendKeepaliveIfDue(
        _ target: DesiredWatchdogState, until end: Moment, _ now: Moment
    ) throws(WatchdogProblem) -> Moment? {
        guard var device else { return nil }
        let isRenewed = appliedTarget?.leaseExpiry != end
        if !isRenewed, nextKeepalive.map({ now < $0 }) ?? true { return nextKeepalive }
        let seconds = target.timeout(at: now, until: end)
        // Change the watchdog timeout only when the lease is renewed, because a new `ttl` also applies to the lease
        // only from its next renewal (HA-296).
        if isRenewed, device.supportsSettingTimeout, seconds != device.timeoutSeconds {
            try Self.mappingDeviceErrors(target) { () throws(FileError) in try device.setTimeout(seconds) }
            self.device = device
        }
        // Always send a keepalive after a lease renewal, because the watchdog timeout has just been fitted to the lease
        // if the device allows that. Between renewals, send one only if the reset would still precede the lease expiry.
        if isRenewed || KeepaliveTiming.isSafe(at: now, timeout: device.timeoutSeconds, until: end) {
            try Self.mappingDeviceErrors(target) { () throws(FileError) in try device.keepAlive() }
        }
        if isRenewed {
            if let appliedTarget, !appliedTarget.hasSameSettings(as: target) {
                log.info(
                    "\(device.name) updated with \(device.timeoutSeconds) second timeout, timing slack \(target.slackSeconds) seconds"
                )
            }
            appliedTarget = target
        }
        nextKeepalive = KeepaliveTiming.next(after: now, timeout: device.timeoutSeconds, until: end)
        return nextKeepalive
    }

    /// Disables the device, because this node no longer accepts writes or the watchdog was turned off (HA-293, HA-294).
    private mutating func stop() {
        guard let device else { return }
        (self.device, appliedTarget) = (nil, nil)
        disarmOrKeepFeeding(device)
    }

    private mutating func disarmOrKeepFeeding(_ device: WatchdogDevice) {
        guard device.disarm() else {
            log.warning(
                "could not disable watchdog device \"\(device.path)\"; sending keepalives until the agent exits")
            unstoppableDevices.append(device)
            nextUnstoppableDeviceKeepalive = nil
            return
        }
        do throws(FileError) { try device.stop() } catch { log.error("Error while disabling watchdog: \(error)") }
    }

    /// Logs each problem once. The absence of an optional device is logged at debug level (HA-299).
    private mutating func report(_ problem: WatchdogProblem, _ target: DesiredWatchdogState, _ now: Moment) {
        let isNewProblem = failure?.problem != problem
        failure = (problem, target, now)
        if !isNewProblem { return }
        let level: Logger.Level = target.settings.mode == .required ? .error : isArmed ? .warning : .debug
        log.log(level: level, "Could not activate watchdog: \(problem)")
    }

    private static func mappingDeviceErrors<Value>(
        _ target: DesiredWatchdogState, _ body: () throws(FileError) -> Value
    ) throws(WatchdogProblem) -> Value {
        do throws(FileError) { return try body() } catch {
            throw WatchdogProblem(
                finding: "\(error)",
                remedy:
                    """
                    Check whether another process is using "\(target.settings.device)", or change "watchdog.device".
                    """
            )
        }
    }
}

extension DesiredWatchdogState {
    /// Returns whether the two states have the same watchdog settings, `ttl` and `loop_wait`. The lease expiry is
    /// ignored.
    func hasSameSettings(as other: DesiredWatchdogState) -> Bool {
        settings == other.settings && ttl == other.ttl && loopWait == other.loopWait
    }
}
