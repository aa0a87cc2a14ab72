// Removes this member from the synchronous standbys before a planned stop, which would otherwise block commits (HA-155, HA-393).

import Logging
import PatroniClusterModel
import PatroniConfiguration
import PatroniHA
import PatroniPlatform
import PatroniPorts
import PatroniSupport

final class SyncStandbyOptOut {
    /// While this is true, the member key carries the tag `nosync`.
    private(set) var isRequested = false

    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let requests: RequestQueue
    private let dcs: any DCSClient
    private let time: any TimeSource
    private let log: Logger

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache, requests: RequestQueue,
        dcs: any DCSClient, time: any TimeSource, log: Logger
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.requests = requests
        self.dcs = dcs
        self.time = time
        self.log = log
    }

    private var me: MemberName { config.memberName }
    private var settings: ClusterSettings { config.settings }
    private var now: Moment { time.now }

    /// Publishes the `nosync` tag by calling `publishMember`, and waits up to twice `loop_wait` for the leader to
    /// choose another synchronous standby. Has no effect if the agent is exiting in maintenance mode, because
    /// PostgreSQL keeps running.
    func request(publishMember: (_ deadline: Moment) async -> WriteOutcome) async {
        guard settings.managesSynchronousStandbys, !(settings.isPaused && requests.isShuttingDown),
            config.local.tags.canBeSynchronous, postgres.status.running != nil,
            isSynchronousStandby(in: cluster.current), !isLastStandbyInStrictMode(in: cluster.current)
        else { return }
        isRequested = true
        let deadline = now + settings.loopWait * 2
        log.info("waiting for the leader to choose another synchronous standby before stopping PostgreSQL")
        while now < deadline {
            let outcome = await publishMember(now + settings.retryTimeout)
            guard outcome.isWritten, let state = try? await dcs.readCluster(by: now + settings.retryTimeout)
            else {
                return log.warning(
                    """
                    could not confirm that this member is no longer a synchronous standby: the DCS is not responding. \
                    Stopping PostgreSQL anyway
                    """
                )
            }
            if !isSynchronousStandby(in: state) || isLastStandbyInStrictMode(in: state) { return }
            await time.sleep(until: now + .milliseconds(500))
        }
        log.warning("the leader has not chosen another synchronous standby in time. Stopping PostgreSQL anyway")
    }

    /// Makes this member eligible as a synchronous standby again.
    func withdraw() { isRequested = false }

    /// Commits block without such a standby anyway, and it can be promoted later only if it stays in `/sync` (V5-041).
    private func isLastStandbyInStrictMode(in state: Cluster?) -> Bool {
        guard settings.isSynchronousModeStrict, !settings.usesWildcardInStrictMode, let state else { return false }
        let policy = CrossSitePolicy(settings.crossSiteMode, primarySite: state.leaderMember?.site)
        return !state.members.contains {
            $0.name != me && $0.name != state.leaderName && $0.tags.canBeSynchronous && policy.allows($0.site)
                && $0.replicationState == "streaming"
        }
    }

    private func isSynchronousStandby(in state: Cluster?) -> Bool {
        state?.sync.commitsWait(for: me, onLeader: state?.leader?.name) == true
    }
}
