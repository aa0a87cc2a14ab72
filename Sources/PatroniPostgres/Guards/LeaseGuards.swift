// Combines the fencer and the watchdog, the two mechanisms that stop a primary when its lease expires.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// Passes the same deadline to the fencer, which kills PostgreSQL, and to the watchdog device, which resets the node.
package struct LeaseGuards: LeaseGuard {
    let fencer: FencerGuard
    private let watchdog: WatchdogGuard
    /// Removes the virtual IP at the fencer's deadline.
    package let virtualIP: VirtualIPGuard

    /// Sets up the fencer and the watchdog. If the previous agent process left PostgreSQL running, the fencer is given
    /// that postmaster immediately.
    package init(_ configuration: AgentConfiguration, _ cluster: ClusterSettings, time: any TimeSource) async {
        virtualIP = VirtualIPGuard(time: time, log: Logger(label: "patroni.vip"))
        let postgres = configuration.postgres
        let search = await Postmaster.find(
            dataDirectory: postgres.dataDirectory,
            binaries: PostgresBinaries(binDirectory: postgres.binDirectory, programNames: postgres.binaryNames),
            by: time.now + .seconds(2), time: time)
        (fencer, watchdog) = await offPool {
            (
                FencerGuard(
                    configuration.fencerMode, dataDirectory: postgres.dataDirectory, search: search,
                    log: Logger(label: "patroni.fencer")),
                WatchdogGuard(configuration.watchdog, cluster, time: time, log: Logger(label: "patroni.watchdog"))
            )
        }
    }

    /// The reason why the agent must not start, such as a required fencer that is not working. Nil if the agent can
    /// start.
    package var startupError: String? { get async { await fencer.requiredFencerProblem } }

    /// Call before the agent exits. The watchdog stays armed if PostgreSQL could not be stopped.
    package func prepareForAgentExit() async { await watchdog.prepareForAgentExit() }

    package func allowWrites(until end: Moment?) {
        fencer.allowWrites(until: end)
        virtualIP.allowWrites(until: end)
    }

    package func setWatchdogDeadline(_ end: Moment?) { watchdog.setLeaseExpiry(end) }
    package func setSuspensionDeadline(_ moment: Moment?) { fencer.expectSuspension(from: moment) }
    package func setKillDelay(_ delay: Duration) { fencer.setKillDelay(delay) }
    package func takeSuspension() -> Bool { fencer.takeSuspension() }
    package var hasFencer: Bool { fencer.unavailabilityReason == nil }
    package var fencerDeadline: Moment? { fencer.deadline }

    package var promotionObstacle: String? {
        get async {
            if let obstacle = await fencer.requiredFencerProblem { return obstacle }
            return await watchdog.activationFailure
        }
    }

    package var stepDownReason: String? { watchdog.failureReason ?? fencer.stepDownReason }
    package func takeFencingEvent() -> FencingEvent? { fencer.takeFencingEvent() }
    package func apply(_ settings: WatchdogSettings, _ cluster: ClusterSettings) {
        watchdog.applySettings(settings, cluster)
    }

    package var statusSummary: String? {
        Self.summary(fencer: fencer.unavailabilityReason, watchdog: watchdog.unavailabilityReason)
    }

    /// Returns the reason why the watchdog device is unusable, as far as that can be determined without activating it.
    package static func problem(with watchdog: WatchdogSettings, _ cluster: ClusterSettings) -> WatchdogProblem? {
        DesiredWatchdogState(watchdog, cluster).problem
    }

    /// Returns a status line that lists the working protections (fencer, watchdog), or the reasons why neither works.
    /// Each parameter is the reason why that protection is unavailable, or nil if it works.
    package static func summary(fencer: String?, watchdog: String?) -> String {
        let names = [fencer == nil ? "fencer" : nil, watchdog == nil ? "watchdog" : nil].compactMap(\.self)
        if !names.isEmpty { return names.joined(separator: ", ") }
        return "none: \([fencer, watchdog].compactMap(\.self).joined(separator: "; "))"
    }
}
