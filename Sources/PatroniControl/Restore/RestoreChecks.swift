// The checks and the texts that are specific to a restore.

import PatroniClusterModel
import PatroniPlatform
import PatroniSupport

extension ReplacementPrecheck {
    /// See ``ClusterRestore/maximumBytes``. Nil without replicas, and if an earlier release has not reported its space.
    var maximumRestoredBytes: Int64? {
        let sizes = memberReports.filter { $0.report.hasSpaceForBothClusters == true }.map(\.report.restoredBytes)
        return sizes.contains(nil) ? nil : sizes.compactMap(\.self).max()
    }

    mutating func checkRestore(_ request: RestoreRequest) async {
        guard hasPassed else { return }
        let cluster = view.cluster
        var check = MemberRestoreRequest(.check, request)
        memberReports = await session.requestReports(check, from: cluster.members.filter { $0.name == view.leaderName })
        check.restoredBytes = memberReports.first?.report.restoredBytes
        memberReports += await session.requestReports(
            check, from: cluster.members.filter { $0.name != view.leaderName })
        memberReports.sort { $0.name < $1.name }
        if lacksSpaceOnAllReplicas {
            clusterReport.addFinding(
                .blocking, "no replica can keep its current data next to the restored data",
                hint: "Fix the problem on one replica. "
                    + (request.target == nil
                        ? "Do not delete the leader's previous data, because the undo needs it."
                        : "\"patronictl restore --list-previous\" shows the data that earlier restores have kept."))
        }
        if let last = cluster.currentRestore?.switches.last, last.request == request {
            clusterReport.addFinding(
                .notice, "the cluster was already restored to this target at \(LocalTime.timestamp(last.time))")
        }
        let present = Set(cluster.members.map(\.name.slotName))
        let slots = view.settings.useSlots ? cluster.status.retainedSlots ?? [] : []
        for name in await session.fetchAbsentMemberSlots(of: cluster) where slots.contains(name) {
            clusterReport.addFinding(
                .notice,
                "\(name) is down and was not checked. When it returns, it keeps a copy of its current data and is reinitialized",
                hint: "Before you start it, make sure that it runs this release of the agent.")
        }
        let others = (cluster.status.slots ?? [:]).keys.filter { !present.contains($0) && !slots.contains($0) }
        if others.isEmpty { return }
        clusterReport.addFinding(
            .notice, "the consumers of these replication slots cannot follow the restore: \(Set(others).listText)",
            hint: """
                Stop each standby cluster first, or it will try to rewind its data. Afterwards, re-create it. \
                Resynchronize each subscriber, and create its slot again.
                """)
    }
}

extension ControlSession {
    func requestReports(_ request: MemberRestoreRequest, from members: [Member]) async -> [(
        name: MemberName, report: PrecheckReport
    )] {
        await requestReports(
            about: .restore, body: (try? JSON(encoding: request))?.object, from: members,
            within: MemberRestoreRequest.timeout)
    }
}

extension ClusterRestore: MonitoredPlan {
    static let unchangedState = "the cluster keeps its data"

    var successMessage: String {
        let undo =
            request.target == nil ? "--undo --timeline \(switches.last?.previousTimeline ?? Timeline(1))" : "--undo"
        return """
            \(progress.map { $0 + "\n" } ?? "")The cluster was restored to \(request).
            To return to the previous data, run "patronictl restore \(undo)". To free its disk space, run \
            "patronictl restore --delete-previous".
            """
    }

    var abortRefusal: Finding {
        Finding(
            .blocking, "cannot abort the restore: the cluster has already switched to the restored data",
            hint: "Run \"patronictl restore --undo\" once the primary is running.")
    }
}
