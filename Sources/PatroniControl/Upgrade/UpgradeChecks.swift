// The checks and the texts that are specific to a major upgrade.

import PatroniClusterModel
import PatroniSupport

extension ReplacementPrecheck {
    /// Has all members rehearse the upgrade. Returns nil if all replicas will take a base backup.
    mutating func checkUpgrade(_ request: UpgradeRequest, replicas method: ReplicaMethod, reinitializesManually: Bool)
        async -> ReplicaLinkPlan?
    {
        if let obstacle = view.cluster.outdatedAgents { clusterReport.findings.append(obstacle) }
        guard hasPassed else { return nil }
        memberReports = await session.requestReports(
            about: .upgrade, body: request.json, from: view.cluster.members,
            within: UpgradeRequest.rehearsalTimeout + .seconds(60))
        for (name, report) in memberReports {
            let others = Set(report.replicationClientNames).subtracting(view.cluster.members.map(\.name.text))
            if others.isEmpty { continue }
            clusterReport.addFinding(
                .notice, "\(name) has replication clients that are not cluster members: \(others.listText)",
                hint: "If one of them is a standby cluster, re-create it from a new base backup after the upgrade.")
        }
        if Set(memberReports.compactMap(\.report.oldVersion)).count > 1 {
            clusterReport.addFinding(
                .blocking, "the members are running different major versions of PostgreSQL",
                hint: "Wait for the previous upgrade to finish.")
        }
        let linking = planLinks(method)
        guard lacksSpaceOnAllReplicas else { return linking }
        let shortage =
            "no replica has enough disk space for both the old and the new data directory, so the upgraded primary would have no replica"
        if linking != nil {
            // A refusal would rule out the large clusters that gain the most from linking. A failed link loses no data.
            clusterReport.addFinding(
                .notice, "\(shortage) if linking fails on all of them",
                hint: "Free up disk space on one replica, or run \"patronictl reinit\" for one replica in that case.")
            return linking
        }
        clusterReport.addFinding(
            reinitializesManually ? .notice : .blocking, shortage,
            hint: reinitializesManually
                ? "After the upgrade, run \"patronictl reinit\" for one replica."
                : "Free up disk space on one replica, or use --manual-reinit.")
        return nil
    }

    /// The leader's estimate of the write downtime.
    func downtimeText(isLinking: Bool) -> String {
        let estimate = memberReports.first { $0.name == view.leaderName }?.report.estimatedDowntime
        return (estimate.map { "\($0.wholeSeconds) s" } ?? "unknown")
            + (commitsWillWaitForReplica && !isLinking ? ", plus the time of a full base backup" : "")
    }
}

extension MajorUpgrade: MonitoredPlan {
    static let unchangedState = "the cluster remains on the old version"

    var successMessage: String {
        (postUpgradeAdvice ?? []).map { "NOTICE: \($0)\n" }.joined()
            + "The primary is running \(target). Run \"patronictl list\" to check that every replica is streaming."
    }

    var abortRefusal: Finding {
        Finding(
            .blocking,
            "cannot abort the upgrade: the cluster has already switched to \(target) and might have accepted writes")
    }
}
