// The maintenance service's metrics, in Prometheus text format.

import PatroniSupport

/// The metrics of one node's maintenance service. Label values are not escaped, because they are valid node and cluster
/// names.
struct MaintenanceMetrics: Sendable {
    let node: NodeRecord
    var updatedAt: WallTime
    var failingJobCount = 0
    /// The certificate expiry of each node, keyed by name. A witness has no agent, so the other nodes report its
    /// expiry.
    var certificateExpiryByNode: [String: WallTime] = [:]
    /// The number of etcd voters, or nil with an external DCS.
    var etcdVoterCounts: (total: Int, healthy: Int)?

    var prometheusText: String {
        var text = gauge(
            "maintenance_last_run_timestamp_seconds", "Time when patroni-care last updated these metrics.",
            [("", updatedAt.secondsSince1970)])
        text += gauge(
            "maintenance_failing_jobs", "Number of failing patroni-care jobs.", [("", Int64(failingJobCount))])
        text += gauge(
            "certificate_expiry_timestamp_seconds", "Earliest expiry time of a node's certificates.",
            certificateExpiryByNode.sorted { $0.key < $1.key }.map {
                (",node=\"\($0.key)\"", $0.value.secondsSince1970)
            })
        guard let etcdVoterCounts else { return text }
        text += gauge("etcd_voters", "Number of voting etcd members.", [("", Int64(etcdVoterCounts.total))])
        text += gauge(
            "etcd_healthy_voters", "Number of voting etcd members that respond and have a leader.",
            [("", Int64(etcdVoterCounts.healthy))])
        text += gauge(
            "etcd_has_quorum", "Value is 1 if a majority of the etcd voters is healthy, 0 otherwise.",
            [("", etcdVoterCounts.healthy > etcdVoterCounts.total / 2 ? 1 : 0)])
        return text
    }

    private func gauge(_ name: String, _ help: String, _ samples: [(labels: String, value: Int64)]) -> String {
        "# HELP patroni_\(name) \(help)\n# TYPE patroni_\(name) gauge\n"
            + samples.map { "patroni_\(name){scope=\"\(node.scope)\",name=\"\(node.name)\"\($0.labels)} \($0.value)\n" }
            .joined()
    }
}
