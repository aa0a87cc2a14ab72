// All guards of this member's lease, as one guard.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// The fencer ends PostgreSQL, the watchdog device resets the machine. Both get the same deadline.
package struct LeaseGuards: LeaseGuard {
    let fencer: FencerGuard
    private let watchdog: WatchdogGuard

    /// The fencer learns of a server that an earlier agent has left running as soon as it starts.
    package init(_ configuration: AgentConfiguration, _ cluster: ClusterSettings, time: any TimeSource) async {
        let postgres = configuration.postgres
        let search = await Postmaster.find(
            dataDirectory: postgres.dataDirectory,
            programs: PostgresPrograms(binDirectory: postgres.binDirectory, programNames: postgres.programNames),
            by: time.now + .seconds(2), time: time)
        (fencer, watchdog) = await offPool {
            (
                FencerGuard(
                    configuration.fencer, dataDirectory: postgres.dataDirectory, search: search,
                    log: Logger(label: "patroni.fencer")),
                WatchdogGuard(configuration.watchdog, cluster, time: time, log: Logger(label: "patroni.watchdog"))
            )
        }
    }

    /// Why the agent must not even start; nil: it may.
    package var obstacleToStart: String? { get async { await fencer.obstacle } }

    /// Called when the agent ends.
    package func finish() async { await watchdog.finish() }

    package func allowWrites(until end: Moment?) { fencer.allowWrites(until: end) }
    package func leads(until end: Moment?) { watchdog.leads(until: end) }
    package func holdsWrites(from moment: Moment?) { fencer.holdsWrites(from: moment) }
    package var hasFencer: Bool { fencer.gap == nil }

    package var obstacle: String? {
        get async {
            if let obstacle = await fencer.obstacle { return obstacle }
            return await watchdog.obstacle
        }
    }

    package var defect: String? { watchdog.defect ?? fencer.defect }
    package func newStrike() -> GuardStrike? { fencer.newStrike() }
    package func follow(_ settings: WatchdogSettings, _ cluster: ClusterSettings) { watchdog.follow(settings, cluster) }

    package var summary: String? {
        Self.summary(fencer: fencer.gap, watchdog: watchdog.gap)
    }

    /// Why the watchdog device couldn't be used, as far as that can be told without starting it.
    package static func problem(with watchdog: WatchdogSettings, _ cluster: ClusterSettings) -> WatchdogProblem? {
        WatchdogOrder(watchdog, cluster).problem
    }

    /// `fencer`, `watchdog`: why that guard doesn't work; nil: it does.
    package static func summary(fencer: String?, watchdog: String?) -> String {
        let names = [fencer == nil ? "fencer" : nil, watchdog == nil ? "watchdog" : nil].compactMap(\.self)
        if !names.isEmpty { return names.joined(separator: ", ") }
        return "none: \([fencer, watchdog].compactMap(\.self).joined(separator: "; "))"
    }
}
