// Logs recovery advice when the DCS describes a cluster for which no member has data.

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class MissingDataWarning {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let jobs: JobStatus
    private let requests: RequestQueue
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, jobs: JobStatus,
        requests: RequestQueue, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.jobs = jobs
        self.requests = requests
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Checks periodically for as long as this member's data directory is empty.
    func startChecking(isolation: isolated any Actor = #isolation) {
        Task { [firstDelay = settings.loopWait] in
            _ = isolation
            var nextDelay: Duration? = firstDelay
            while let delay = nextDelay {
                await time.sleep(until: now + delay)
                nextDelay = warnIfNoMemberHasData()
            }
        }
    }

    /// Returns the delay until the next check, or nil to stop checking.
    private func warnIfNoMemberHasData() -> Duration? {
        if requests.isShuttingDown || requests.isClosed || postgres.latest.directory != .empty { return nil }
        guard jobs.isIdle, !postgres.canCloneWithoutLeader, let state = cluster.current,
            let advice = ClusterDCSLocation.messageIfAllMembersLostData(state, clusterName: config.local.scope, me: me)
        else { return settings.loopWait }
        log.warning("\(advice)")
        return .seconds(600)
    }
}
