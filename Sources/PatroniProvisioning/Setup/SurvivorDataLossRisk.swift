// Assesses which commits might be lost if the cluster continues with one surviving node.

import PatroniClusterModel

/// The risk of data loss if the cluster continues with only this node. The assessment uses this node's copy of the etcd
/// data, which cannot show what other nodes did during a network partition. Some data loss is therefore possible in
/// every case.
enum SurvivorDataLossRisk: Sendable, Equatable {
    case wasLeader
    /// This node was a synchronous standby, and the other nodes could not form an etcd quorum without it. The primary
    /// therefore had to keep waiting for this standby.
    case wasSynchronousStandby
    /// This node was a synchronous standby, but the other nodes might have had an etcd quorum without it. The primary
    /// might then have removed this node from `/sync` and continued to commit.
    case mightHaveLostSynchronousStatus
    case wasAsynchronousReplica
    /// The local etcd member has not had quorum since it started, so this node's data might be arbitrarily old.
    case hadNoQuorumSinceEtcdStart

    /// Assesses the risk. `cluster` is the survivor's copy of the cluster's keys, or nil if its etcd has not had a
    /// leader since it started.
    init(name: MemberName, cluster: Cluster?, settings: ClusterSettings, voters: Int) {
        guard let cluster else {
            self = .hadNoQuorumSinceEtcdStart
            return
        }
        let sync = cluster.sync
        if cluster.leaderName ?? (settings.isSynchronous ? sync.leader : nil) == name {
            self = .wasLeader
        } else if settings.isSynchronous, sync.hasStandby(name), sync.quorum == 0 {
            self = voters > 2 ? .mightHaveLostSynchronousStatus : .wasSynchronousStandby
        } else {
            self = .wasAsynchronousReplica
        }
    }

    var requiresAcceptDataLossFlag: Bool { self != .wasLeader && self != .wasSynchronousStandby }

    func warning(for name: String) -> String {
        let partition =
            """
            If the other nodes kept running without \(name), as in a network partition, their later commits will be \
            lost.
            """
        return switch self {
        case .wasLeader: "\(name) was the leader when etcd lost quorum. \(partition)"
        case .wasSynchronousStandby, .mightHaveLostSynchronousStatus:
            "\(name) was a synchronous standby when etcd lost quorum. \(partition)"
        case .wasAsynchronousReplica:
            """
            Commits did not have to wait for \(name) to confirm them. All commits that \(name) has not received will \
            be lost.
            """
        case .hadNoQuorumSinceEtcdStart:
            """
            etcd on \(name) is down or has not had quorum since it started, so the PostgreSQL data on \(name) might be \
            stale. All commits that the other nodes made in the meantime will be lost.
            """
        }
    }
}
