// Collects the obstacles, notices and planned steps of a restore from all members.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct RestorePrecheck {
    private let request: RestoreRequest
    private var clusterReport = RestoreReport()
    private var memberReports: [(name: MemberName, report: RestoreReport)] = []

    init(_ view: ClusterView, _ request: RestoreRequest, dcsType: String, _ session: ControlSession) async {
        self.request = request
        for obstacle in Self.obstacles(view, dcsType: dcsType) { clusterReport.addFinding(.blocking, obstacle) }
        guard isRestorePossible else { return }
        memberReports = await session.send(MemberRestoreRequest(.check, request), to: view.cluster.members)
        let space = memberReports.compactMap(\.report.hasSpaceForBothClusters)
        if !space.isEmpty, !space.contains(true) {
            clusterReport.addFinding(
                .blocking,
                """
                no replica can keep its current data next to the restored data. HINT: Fix the problem on one replica. \
                "patronictl restore --list-previous" shows the data that earlier restores have kept.
                """)
        }
        for notice in notices(view) { clusterReport.addFinding(.notice, notice) }
    }

    var isRestorePossible: Bool {
        ([clusterReport] + memberReports.map(\.report)).allSatisfy { $0.firstBlockingProblem == nil }
    }

    static func obstacles(_ view: ClusterView, dcsType: String) -> [String] {
        let restore = view.cluster.currentRestore
        let conditions: [(Bool, String)] = [
            (
                restore?.isUncommitted == true || restore?.step == .activate,
                "another restore is in progress. HINT: Run \"patronictl restore --continue\" or \"--abort\"."
            ),
            (
                view.leaderName == nil || view.cluster.systemIdentifier == nil,
                """
                the cluster has no leader. HINT: Run "patronictl why". If the data is lost on all members, create a \
                new cluster with "patroni init --restore-from".
                """
            ),
            (view.settings.isPaused, "the cluster is in maintenance mode. HINT: Run \"patronictl resume\"."),
            (view.cluster.upgrade?.isInProgress == true, "a major upgrade is in progress"),
            (
                RotationRecord(dynamicConfiguration: view.cluster.configuration?.values).inProgress != nil,
                "a credential rotation is in progress. HINT: Repeat \"patroni rotate\" to complete it."
            ),
            (view.settings.isStandbyCluster, "cannot restore a standby cluster. HINT: Restore the primary cluster."),
            (view.isCitus, "Citus clusters are not supported, because their groups cannot be restored consistently"),
            (dcsType == "kubernetes", "restores are not supported with the Kubernetes DCS"),
        ]
        return conditions.filter(\.0).map(\.1) + [view.cluster.unreadablePlanMessage].compactMap(\.self)
    }

    private func notices(_ view: ClusterView) -> [String] {
        var notices: [String] = []
        let cluster = view.cluster
        if let last = cluster.currentRestore?.switches.last, last.request == request {
            notices.append("the cluster was already restored to this target at \(LocalTime.timestamp(last.time))")
        }
        if view.settings.isSynchronous, view.settings.isSynchronousModeStrict {
            notices.append(
                "synchronous_mode_strict is enabled, so commits will block until the first replica has been reinitialized"
            )
        }
        let present = Set(cluster.members.map(\.name.slotName))
        let slots = view.settings.useSlots ? cluster.status.retainedSlots ?? [] : []
        for name in slots where !present.contains(name) {
            notices.append(
                """
                \(name) is down and was not checked. When it returns, it keeps a copy of its current data and is \
                reinitialized. HINT: Before you start it, make sure that it runs this release of the agent.
                """)
        }
        let others = (cluster.status.slots ?? [:]).keys.filter { !present.contains($0) && !slots.contains($0) }
        if !others.isEmpty {
            notices.append(
                """
                the consumers of these replication slots cannot follow the restore: \(others.sorted().joinedAsList("and")). \
                HINT: Stop each standby cluster first, or it will try to rewind its data. Afterwards, re-create it and \
                resynchronize each subscriber.
                """)
        }
        return notices
    }

    var lines: [String] {
        let findings = RestoreReport.lines(
            of: [("cluster", clusterReport)] + memberReports.map { ($0.name.text, $0.report) })
        guard isRestorePossible else {
            return findings + ["", "Not ready to restore: see the lines marked NO. Nothing was changed."]
        }
        return findings + [
            "",
            """
            Ready to restore. All commits \(request.target == nil ? "after the time shown above" : "after the target") will be \
            removed from the cluster, including those made until the switch.
            """,
            "Writes are unavailable during the switch. Every member keeps its current data, so you can undo this step.",
        ]
    }
}

extension ControlSession {
    /// Sends the request to the members concurrently. A member that returns no report gets a blocking finding.
    func send(_ request: MemberRestoreRequest, to members: [Member]) async -> [(
        name: MemberName, report: RestoreReport
    )] {
        let body = (try? JSON(encoding: request))?.object
        let reports = await members.queryAll { member -> RestoreReport in
            func obstacle(_ text: String) -> RestoreReport { RestoreReport([UpgradeFinding(.blocking, text)]) }
            do throws(HTTPFailure) {
                // The request can take minutes, so a short one detects a node that is down.
                _ = try await self.send(.get, "liveness", to: member, within: .seconds(10))
                let response = try await self.send(
                    .post, "restore", to: member, body: body, within: MemberRestoreRequest.timeout)
                if response.status == 501 || response.status == 404 {
                    return obstacle(
                        """
                        the agent does not support restores. HINT: Install this release of patroni-swift on the member, \
                        and restart the agent.
                        """)
                }
                return (response.isSuccess ? response.json.flatMap(RestoreReport.init(json:)) : nil)
                    ?? obstacle("the agent returned HTTP status \(response.status): \(response.text.prefix(200))")
            } catch {
                return obstacle(
                    "the agent is not responding: \(error). HINT: Start it, or wait until \"patronictl list\" omits it."
                )
            }
        }
        return reports.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }
}
