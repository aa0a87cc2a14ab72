// Keeps a member whose data was replaced from using the entry in `/sync` that its previous data has earned.

import PatroniClusterModel
import PatroniPlatform
import PatroniPorts
import PatroniSupport

/// While `/sync` lists a new clone, the member publishes the tag `nosync`, so that the leader removes it. The leader adds
/// the member again only after it has caught up. This works with a leader that runs Patroni, too.
final class CloneGuard {
    private let config: ActiveConfiguration
    private let cluster: ClusterCache
    private let postgres: PostgresStateCache
    private let bootstrapper: any Bootstrapping
    private let time: any TimeSource

    init(
        config: ActiveConfiguration, cluster: ClusterCache, postgres: PostgresStateCache,
        bootstrapper: any Bootstrapping, time: any TimeSource
    ) {
        self.config = config
        self.cluster = cluster
        self.postgres = postgres
        self.bootstrapper = bootstrapper
        self.time = time
    }

    /// Whether `/sync` lists, or might list, this member for data that it no longer has.
    var isListedForPreviousData: Bool {
        postgres.latest.isUnconfirmedClone && config.settings.isSynchronous && !postgres.status.isPrimary
            && cluster.current.map { $0.sync.includingFallback.contains(config.memberName) } ?? true
    }

    /// With asynchronous replication, a clone stays unconfirmed until the cluster has a leader again.
    var wasRestoredWithoutLeader: Bool {
        postgres.latest.isUnconfirmedClone && !config.settings.isSynchronous && !config.settings.isStandbyCluster
            && !postgres.status.isPrimary
            && [nil, config.memberName].contains(cluster.current?.leaderName)
    }

    /// Confirms a running clone if `/sync` does not list it. Any later entry then refers to the new data.
    func confirmIfUnlisted() async {
        guard postgres.latest.isUnconfirmedClone, let server = postgres.status.running, let state = cluster.current,
            server.isPrimary || !state.sync.includingFallback.contains(config.memberName), !wasRestoredWithoutLeader
        else { return }
        if await bootstrapper.confirmClone(by: time.now + .seconds(1)) { postgres.recordCloneConfirmed() }
    }
}
