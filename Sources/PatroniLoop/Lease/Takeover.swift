// The write that transfers the leader lock in a sealed failover.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport

/// The list that is written atomically with the leader lock, and the version of that list that the write replaces.
enum Takeover: Sendable {
    /// `sealed` contains the members of the old `/sync` that have sealed.
    case sync(SyncState, sealed: SyncState, version: KeyVersion)
    case successors(TakeoverList, leader: MemberName, version: KeyVersion)

    /// Returns nil if the cluster has no list to take over on. `hasStandbyNames` is true if this standby has already set
    /// `synchronous_standby_names`.
    init?(_ cluster: Cluster?, me: MemberName, settings: ClusterSettings, hasStandbyNames: Bool) {
        guard let cluster, let version = cluster.takeoverList(settings).version else { return nil }
        if settings.takeoverKey == .successors {
            guard let leader = cluster.leader else { return nil }
            let list = TakeoverList(of: me, [], after: settings.takeoverSilence)
            self = .successors(list, leader: leader.name, version: version)
        } else if cluster.sync.leader?.matches(me) == true {
            self = .sync(cluster.sync.unversioned, sealed: cluster.sync, version: version)
        } else {
            let sealed = cluster.sealedSyncState(including: me).publishable(isReady: hasStandbyNames)
            let terms = Promotion.SynchronousInputs(
                me: me, settings: settings, sync: sealed, supportsQuorumCommit: true)
            self = .sync(terms.nextSync, sealed: sealed, version: version)
        }
    }

    /// The new list as JSON, for the log.
    var text: String {
        switch self {
        case .sync(let state, _, _): state.json.text()
        case .successors(let list, _, _): list.json.text()
        }
    }

    func send(to dcs: any DCSClient, by deadline: Moment) async -> LeaderLockResponse {
        switch self {
        case .sync(let state, _, let version): await dcs.takeOver(state, ifVersion: version, by: deadline)
        case .successors(let list, let leader, let version):
            await dcs.takeOver(from: leader, writing: list, ifVersion: version, by: deadline)
        }
    }
}
