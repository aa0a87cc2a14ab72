// The write that transfers the leader lock in a sealed failover.

import Logging
import PatroniClusterModel
import PatroniHA
import PatroniPorts
import PatroniSupport

/// The DCS write of a sealed failover: the new content of `/sync` or `successors`, which is written atomically with the
/// leader lock, and the version of the key that the write replaces.
enum Takeover: Sendable {
    /// A takeover that writes `/sync`. `sealed` is the old `/sync`, reduced to the standbys that have sealed.
    case viaSyncKey(SyncState, sealed: SyncState, version: KeyVersion)
    case viaSuccessorsKey(TakeoverList, leader: MemberName, version: KeyVersion)

    /// Returns nil if the DCS has no takeover list (`/sync` or `successors`) to replace.
    init?(_ cluster: Cluster?, me: MemberName, settings: ClusterSettings, isFirstCommitSynchronous: Bool) {
        guard let cluster, let version = cluster.takeoverList(settings).version else { return nil }
        if settings.takeoverListKey == .successors {
            guard let leader = cluster.leader else { return nil }
            let list = TakeoverList(of: me, [], after: settings.effectiveSealedFailoverSilence)
            self = .viaSuccessorsKey(list, leader: leader.name, version: version)
        } else if cluster.sync.leader?.matches(me) == true {
            self = .viaSyncKey(cluster.sync.unversioned, sealed: cluster.sync, version: version)
        } else {
            let old = cluster.syncStateReducedToSealedStandbys(and: me)
            let sealed = old.safeToPublish(isFirstCommitSynchronous: isFirstCommitSynchronous)
            let terms = Promotion.SynchronousReplicationInputs(
                me: me, site: cluster.member(me)?.site, members: cluster.members, settings: settings, sync: sealed,
                supportsQuorumCommit: true)
            var value = terms.syncValueToWrite.recording(settings.crossSiteMode)
            // `pre_promote` can still fail. The promotion replaces this fallback before the first commit.
            if value.standbys.isEmpty { value.fallback = SyncFallback(replacing: old, with: me) }
            self = .viaSyncKey(value, sealed: sealed, version: version)
        }
    }

    /// The new content of `/sync` or `successors` as JSON, for the log.
    var keyContentAsJSON: String {
        switch self {
        case .viaSyncKey(let state, _, _): state.json.text()
        case .viaSuccessorsKey(let list, _, _): list.json.text()
        }
    }

    func send(to dcs: any DCSClient, by deadline: Moment) async -> LeaderLockResponse {
        switch self {
        case .viaSyncKey(let state, _, let version): await dcs.takeOver(state, ifVersion: version, by: deadline)
        case .viaSuccessorsKey(let list, let leader, let version):
            await dcs.takeOver(from: leader, writing: list, ifVersion: version, by: deadline)
        }
    }
}
