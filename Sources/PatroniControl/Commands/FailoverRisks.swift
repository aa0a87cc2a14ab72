// The warnings that `patronictl failover` prints, because a manual failover overrides the checks of an election.

import PatroniClusterModel
import PatroniHA
import PatroniSupport

/// What a manual failover to one member can lose, according to the DCS.
struct FailoverRisks {
    private let candidate: Member
    private let cluster: Cluster
    private let settings: ClusterSettings

    init(promoting candidate: Member, in cluster: Cluster) {
        self.candidate = candidate
        self.cluster = cluster
        settings = cluster.settings
    }

    var warnings: [String] {
        settings.isStandbyCluster
            ? [] : [splitBrain, olderTimeline ?? missingWAL, unconfirmedCommits].compactMap(\.self)
    }

    private var splitBrain: String? {
        guard cluster.isLeaderLockFree else { return nil }
        if PromotionEligibility(cluster, settings).isMissingFromFailsafeKey(candidate.name) {
            return """
                WARNING: The /failsafe key does not list "\(candidate.name)". If the former primary is running in failsafe \
                mode, a failover causes split-brain and can lose committed transactions.
                HINT: Make sure that PostgreSQL is stopped on the former primary before you fail over.
                """
        }
        guard candidate.replicationState == "streaming" else {
            guard cluster.configuration == nil else { return nil }
            return """
                WARNING: The DCS has lost the cluster's keys. If the former primary is still running, a failover causes \
                split-brain. Nothing shows whether "\(candidate.name)" has all committed transactions.
                HINT: Make sure that PostgreSQL is stopped on the former primary before you fail over.
                """
        }
        return """
            WARNING: The cluster has no leader, but "\(candidate.name)" is still streaming. If the former primary is \
            running without its agent, a failover causes split-brain and can lose committed transactions.
            HINT: Start the agent on the former primary, or stop PostgreSQL on that node before you fail over.
            """
    }

    private var olderTimeline: String? {
        guard let own = candidate.timeline, let recorded = cluster.timeline, own < recorded else { return nil }
        return """
            WARNING: "\(candidate.name)" is on timeline \(own), but the cluster has reached timeline \(recorded). A \
            failover can lose all transactions that were committed after timeline \(own).
            """
    }

    /// While there is a leader, a small lag is normal, and the leader sends its remaining WAL before it steps down.
    private var missingWAL: String? {
        guard let own = candidate.position else { return nil }
        let peers = cluster.members.filter { $0.timeline == candidate.timeline }.compactMap(\.position)
        let lag = own.lag(behind: peers.reduce(cluster.status.leaderLSN ?? .zero, max))
        guard lag > (cluster.isLeaderLockFree ? ByteCount(0) : settings.maximumLagOnFailover) else { return nil }
        return """
            WARNING: "\(candidate.name)" is \(lag.humanReadable) behind the highest known LSN. A failover can lose the \
            transactions in that WAL.
            """
    }

    /// A member whose data was replaced publishes the tag `nosync` for as long as `/sync` lists it.
    private var unconfirmedCommits: String? {
        guard cluster.isLeaderLockFree, settings.isSynchronous, !cluster.sync.isEmpty,
            !cluster.sync.contains(candidate.name) || cluster.sync.quorum > 0 && cluster.sync.hasStandby(candidate.name)
                || candidate.tags.syncPriority == 0
        else { return nil }
        return """
            WARNING: "\(candidate.name)" is not known to have all synchronous commits. A failover can lose transactions \
            that were acknowledged to clients.
            """
    }
}
