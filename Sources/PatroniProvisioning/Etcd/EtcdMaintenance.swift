// Performs the maintenance tasks of this node's etcd member.

import PatroniClusterModel
import PatroniDiagnostics
import PatroniSupport

struct EtcdMaintenance: Sendable {
    let admin: EtcdAdmin
    let host: Host

    /// Performs a task and returns a description of it. Returns nil if another node holds the maintenance lock or a
    /// member has become unhealthy.
    func perform(_ task: EtcdMaintenanceTask, _ health: EtcdHealth) async throws(NodeError) -> String? {
        guard let own = health.localMember, let url = own.clientURL else { return nil }
        // Clear the NOSPACE alarm without the maintenance lock. The lock needs an etcd lease, and a full etcd grants
        // none. Skipping the lock is safe because a full etcd accepts no writes anyway.
        if task == .clearNoSpaceAlarm { return try await compactAndDefragmentAll(health, etcdURL: url) }
        var summary: String?
        _ = try await admin.withMaintenanceLock(holder: own.name, etcdURL: url) { () throws(NodeError) in
            let current = try await admin.clusterStatus()
            guard current.isFullyHealthy, let own = current.member(at: health.localAddress) else { return }
            if task == .defragment, let obstacle = health.defragmentationSpaceProblem(for: own) {
                throw NodeError(obstacle.text)
            }
            try await admin.transferLeadership(from: own, in: current)
            if task == .restartWithNewBinary {
                try await EtcdSnapshots(host: host).take(from: url, before: "upgrade")
                try await host.services.restart(Services.etcd)
                summary =
                    "restarted etcd to run the newly installed version \(health.newlyInstalledBinaryVersion ?? "")"
            } else {
                try await admin.post(to: url, path: "maintenance/defragment", within: .seconds(120))
                summary = "defragmented etcd"
            }
            try await retrying(within: .seconds(60)) { () throws(NodeError) in
                guard try await admin.clusterStatus().isFullyHealthy else {
                    throw NodeError("not all etcd members are healthy after maintenance")
                }
            }
        }
        return summary
    }

    /// Compacts etcd and defragments all members, not only the local one. A member that stayed full would raise the
    /// NOSPACE alarm again, possibly before the maintenance service on its node has detected the problem.
    private func compactAndDefragmentAll(_ health: EtcdHealth, etcdURL url: String) async throws(NodeError) -> String {
        // The error is ignored, because the call fails if another node has already compacted to this revision.
        let compaction: JSONObject = ["revision": JSON(health.localMember?.status?.revision), "physical": true]
        _ = try? await admin.post(to: url, path: "kv/compaction", body: compaction, within: .seconds(120))
        var problems: [String] = []
        for var member in health.clusterStatus.members where member.isHealthy {
            guard let url = member.clientURL else { continue }
            // Query the member's size again, because the compaction has reduced the amount of data that defragmentation
            // has to copy.
            member.status = EtcdClusterStatus.Status(try await admin.post(to: url, path: "maintenance/status"))
            if member.status?.databaseSize ?? 0 < health.backendQuotaBytes / 2 { continue }
            if let obstacle = health.defragmentationSpaceProblem(for: member) {
                problems.append(obstacle.text)
                continue
            }
            // Retry the defragmentation, because each member compacts independently and can finish later than the
            // member that received the compaction request.
            try await retrying(within: .seconds(10)) { () throws(NodeError) in
                if try await fetchDatabaseSize(at: url) < health.backendQuotaBytes / 2 { return }
                try await admin.post(to: url, path: "maintenance/defragment", within: .seconds(120))
                let size = try await fetchDatabaseSize(at: url)
                guard size < health.backendQuotaBytes / 10 * 9 else {
                    throw NodeError(
                        """
                        etcd is still full: its database uses \(ByteCount(size).humanReadable) after compaction and \
                        defragmentation
                        """)
                }
            }
        }
        guard problems.isEmpty else { throw NodeError("etcd is still full. " + problems.joined(separator: " ")) }
        for alarm in try await admin.post(to: url, path: "maintenance/alarm", body: ["action": "GET"])["alarms"]?.array
            ?? []
        where alarm["alarm"] == "NOSPACE" {
            let deactivation: JSONObject = [
                "action": "DEACTIVATE", "alarm": "NOSPACE", "memberID": alarm["memberID"] ?? "0",
            ]
            try await admin.post(to: url, path: "maintenance/alarm", body: deactivation)
        }
        return "compacted and defragmented etcd, and cleared its NOSPACE alarm"
    }

    private func fetchDatabaseSize(at url: String) async throws(NodeError) -> Int64 {
        EtcdClusterStatus.Status(try await admin.post(to: url, path: "maintenance/status")).databaseSize
    }
}
