// What the watchdog device is wanted for, and the arithmetic of its timeout (HA-290).

import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniSupport

/// What is wrong with a watchdog, and what to do.
package struct WatchdogProblem: Error, Sendable, Hashable, CustomStringConvertible {
    package var saw: String
    package var remedy: String

    package var description: String { "\(saw); \(remedy)" }
}

/// Until when this member leads, and how the device is to be used until then.
struct WatchdogOrder: Sendable, Equatable {
    var settings: WatchdogSettings
    var ttl: Int
    var loopWait: Int
    /// Nil: nothing here accepts writes, so nothing has to reset the machine.
    var leadsUntil: Moment?

    init(_ settings: WatchdogSettings, _ cluster: ClusterSettings, leadsUntil: Moment? = nil) {
        self.settings = settings
        ttl = Int(cluster.ttl.wholeSeconds)
        loopWait = Int(cluster.loopWait.wholeSeconds)
        self.leadsUntil = leadsUntil
    }

    /// How long the device waits for a keepalive.
    var timeout: Int { settings.safetyMargin.map { ttl - $0 } ?? ttl / 2 }
    /// What a turn may take beyond `loop_wait` before the machine is reset.
    var slack: Int { timeout - loopWait }

    /// Nil: no such driver.
    var driver: WatchdogDevice.Driver? {
        switch settings.driver {
        case .linux: .linux
        case .testing: .testing
        case .unknown: nil
        }
    }

    /// Why the device can't be used, as far as that can be told without starting it (HA-298).
    var problem: WatchdogProblem? {
        if settings.mode == .off { return WatchdogProblem(saw: "watchdog.mode is off", remedy: "set it to automatic") }
        guard driver != nil else {
            return WatchdogProblem(saw: "there is no such watchdog.driver", remedy: "remove the setting")
        }
        if slack < 0 {
            return WatchdogProblem(
                saw: "the watchdog's timeout would be \(timeout) s, less than loop_wait (\(loopWait) s)",
                remedy: "raise ttl (\(ttl) s), or lower loop_wait or watchdog.safety_margin")
        }
        return WatchdogDevice.problem(with: settings.device).map { problem in
            WatchdogProblem(
                saw: problem,
                remedy: "load a driver (modprobe softdog) and make this user the owner of \(settings.device)")
        }
    }

    /// The device counts from a keepalive, the lease from before its renewal was sent. However long the store took to answer, and
    /// however small the margin is, the machine has to be reset before the lease ends.
    func timeout(at now: Moment, until end: Moment) -> Int { min(timeout, Int((end - now).wholeSeconds)) }
}

/// Keepalives between two renewals of the lease.
enum KeepaliveTiming {
    /// The machine is reset this long before the lease ends.
    static let reserve: Duration = .milliseconds(500)
    /// An alarm may ring this much too late.
    private static let patience: Duration = .milliseconds(250)

    /// After this moment a keepalive would let the machine outlive the lease.
    static func latest(timeout: Int, until end: Moment) -> Moment { end - .seconds(Int64(timeout)) - reserve }

    static func isSafe(at now: Moment, timeout: Int, until end: Moment) -> Bool {
        now <= latest(timeout: timeout, until: end) + patience
    }

    /// The next keepalive, if the lease is not renewed before: often enough for a short timeout, and at the last safe
    /// moment, so that the agent has all of its lease for stopping PostgreSQL. Nil: there is none.
    static func next(after now: Moment, timeout: Int, until end: Moment) -> Moment? {
        let latest = latest(timeout: timeout, until: end)
        return now < latest ? min(latest, now + .seconds(Int64(timeout)) / 2) : nil
    }
}
