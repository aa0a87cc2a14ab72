// Warns before an external etcd reaches its quota. It then rejects writes, so no member can acquire the leader lock.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDCS
import PatroniDiagnostics
import PatroniPlatform
import PatroniSupport

extension EtcdStorage {
    var summary: String {
        "\(ByteCount(usedBytes).humanReadable) of its quota of \(ByteCount(quotaBytes).humanReadable)"
    }

    /// Without compaction, the data only grows, so the warning starts earlier.
    var problem: ClusterProblem? {
        guard usedBytes >= (hasBeenCompacted ? quotaBytes / 5 * 4 : quotaBytes / 4) else { return nil }
        return ClusterProblem(
            .dcsFilling,
            message: """
                etcd has used \(summary)\(hasBeenCompacted ? "" : ", and has never been compacted"). At the quota, it \
                rejects writes, and no failover is possible.
                """,
            advice: """
                Set --auto-compaction-retention=1h on every etcd server, and restart one at a time. If that is \
                already set, run "etcdctl defrag" on each server, or increase --quota-backend-bytes.
                """)
    }

    static func problem(of configuration: AgentConfiguration, time: any TimeSource) async -> ClusterProblem? {
        await DCSProbe.externalEtcdStorage(configuration, time: time, by: time.now + .seconds(5))?.problem
    }
}
