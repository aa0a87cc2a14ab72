// The desired state of the watchdog device, and the calculation of its timeout (HA-290).

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// A problem with the watchdog, and how to fix it.
package struct WatchdogProblem: Error, Sendable, Hashable, CustomStringConvertible {
    package var finding: String
    /// The advice for the administrator, in full sentences.
    package var remedy: String

    package var description: String { "\(finding). HINT: \(remedy)" }
}

/// The input for controlling the watchdog device: the watchdog settings and the expiry time of this member's leader
/// lock.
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
    var timeout: Int { settings.safetyMarginSeconds.map { ttl - $0 } ?? ttl / 2 }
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
            return WatchdogProblem(finding: "watchdog.mode is off", remedy: "Set \"watchdog.mode\" to \"automatic\".")
        }
        guard driver != nil else {
            return WatchdogProblem(
                finding: "the configured watchdog.driver is not supported",
                remedy: "Remove the setting \"watchdog.driver\".")
        }
        if slackSeconds < 0 {
            return WatchdogProblem(
                finding: "the watchdog timeout (\(timeout) s) would be shorter than loop_wait (\(loopWait) s)",
                remedy:
                    "Increase \"ttl\" (currently \(ttl) s), or decrease \"loop_wait\" or \"watchdog.safety_margin\"."
            )
        }
        return WatchdogDevice.reasonCannotOpen(settings.device).map { problem in
            WatchdogProblem(
                finding: problem,
                remedy:
                    """
                    Load a watchdog driver ("modprobe softdog") and make the agent's user the owner of \
                    "\(settings.device)".
                    """
            )
        }
    }

    /// Returns the watchdog timeout in seconds, capped at the time left on the lease so that the node is reset before
    /// the lease expires. The cap is needed because the lease starts before the renewal request is sent, whereas the
    /// device's timer starts only at the following keepalive. DCS latency could otherwise exceed the safety margin.
    func timeout(at now: Moment, until end: Moment) -> Int { min(timeout, Int((end - now).wholeSeconds)) }
}

/// Computes when to send watchdog keepalives between two renewals of the leader lock.
enum KeepaliveTiming {
    /// The watchdog must reset the node at least this long before the lease expires.
    static let resetMargin: Duration = .milliseconds(500)
    /// How late the keepalive timer can fire and still send its keepalive.
    private static let timerTolerance: Duration = .milliseconds(250)

    /// Returns the time of the last safe keepalive. A later one would keep the node running after the lease has
    /// expired.
    static func lastSafeKeepalive(timeout: Int, until end: Moment) -> Moment {
        end - .seconds(Int64(timeout)) - resetMargin
    }

    static func isSafe(at now: Moment, timeout: Int, until end: Moment) -> Bool {
        now <= lastSafeKeepalive(timeout: timeout, until: end) + timerTolerance
    }

    /// Returns when to send the next keepalive if the lease is not renewed first, or nil if no more keepalives are
    /// safe. Keepalives are sent at half the watchdog timeout, with a final one at the last safe moment. This gives the
    /// agent its whole lease to stop PostgreSQL.
    static func next(after now: Moment, timeout: Int, until end: Moment) -> Moment? {
        let latest = lastSafeKeepalive(timeout: timeout, until: end)
        return now < latest ? min(latest, now + .seconds(Int64(timeout)) / 2) : nil
    }
}
