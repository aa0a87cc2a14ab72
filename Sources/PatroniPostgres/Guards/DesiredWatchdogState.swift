// The desired state of the watchdog device, and the calculation of its timeout (HA-290).

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// A problem with the watchdog, and how to fix it.
package struct WatchdogProblem: Error, Sendable, Hashable, CustomStringConvertible {
    package var finding: String
    package var remedy: String

    package var description: String { "\(finding); \(remedy)" }
}

/// The expiry of this member's lease, and the watchdog settings that apply until then.
struct DesiredWatchdogState: Sendable, Equatable {
    var settings: WatchdogSettings
    var ttl: Int
    var loopWait: Int
    /// The expiry of the lease, or nil if this node does not accept writes and needs no watchdog.
    var leaseExpiry: Moment?

    init(_ settings: WatchdogSettings, _ cluster: ClusterSettings, leaseExpiry: Moment? = nil) {
        self.settings = settings
        ttl = Int(cluster.ttl.wholeSeconds)
        loopWait = Int(cluster.loopWait.wholeSeconds)
        self.leaseExpiry = leaseExpiry
    }

    /// The number of seconds without a keepalive after which the device resets the node.
    var timeout: Int { settings.safetyMargin.map { ttl - $0 } ?? ttl / 2 }
    /// The number of seconds by which an HA cycle can exceed `loop_wait` before the node is reset.
    var slackSeconds: Int { timeout - loopWait }

    /// The device driver, or nil if the configured driver is unknown.
    var driver: WatchdogDevice.Driver? {
        switch settings.driver {
        case .linux: .linux
        case .testing: .testPipe
        case .unknown: nil
        }
    }

    /// The reason why the device is unusable, as far as that can be determined without activating it (HA-298).
    var problem: WatchdogProblem? {
        if settings.mode == .off {
            return WatchdogProblem(finding: "watchdog.mode is off", remedy: "set it to automatic")
        }
        guard driver != nil else {
            return WatchdogProblem(finding: "there is no such watchdog.driver", remedy: "remove the setting")
        }
        if slackSeconds < 0 {
            return WatchdogProblem(
                finding: "the watchdog's timeout would be \(timeout) s, less than loop_wait (\(loopWait) s)",
                remedy: "raise ttl (\(ttl) s), or lower loop_wait or watchdog.safety_margin")
        }
        return WatchdogDevice.reasonCannotOpen(settings.device).map { problem in
            WatchdogProblem(
                finding: problem,
                remedy: "load a driver (modprobe softdog) and make this user the owner of \(settings.device)")
        }
    }

    /// Returns the device timeout in seconds, shortened if necessary so that the node is reset before the lease
    /// expires, regardless of DCS latency and the safety margin. The configured timeout can be too long, because the
    /// device's timer starts at a keepalive, whereas the lease starts earlier, before the renewal request is sent.
    func timeout(at now: Moment, until end: Moment) -> Int { min(timeout, Int((end - now).wholeSeconds)) }
}

/// Schedules keepalives between two lease renewals.
enum KeepaliveTiming {
    /// How long before the lease expires the node is reset.
    static let resetMargin: Duration = .milliseconds(500)
    /// The delay with which a timer is allowed to fire.
    private static let timerTolerance: Duration = .milliseconds(250)

    /// Returns the time of the last safe keepalive. A later one would keep the node running after the lease has
    /// expired.
    static func lastSafeKeepalive(timeout: Int, until end: Moment) -> Moment {
        end - .seconds(Int64(timeout)) - resetMargin
    }

    static func isSafe(at now: Moment, timeout: Int, until end: Moment) -> Bool {
        now <= lastSafeKeepalive(timeout: timeout, until: end) + timerTolerance
    }

    /// Returns the time of the next keepalive if the lease is not renewed first, or nil if no keepalive is safe.
    /// Keepalives are sent every half timeout and at the last safe moment, so that the agent has its whole lease to
    /// stop PostgreSQL.
    static func next(after now: Moment, timeout: Int, until end: Moment) -> Moment? {
        let latest = lastSafeKeepalive(timeout: timeout, until: end)
        return now < latest ? min(latest, now + .seconds(Int64(timeout)) / 2) : nil
    }
}
