// Collects the obstacles and notices for a major upgrade from all members.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct MajorUpgradePrecheck {
    let targetMajorVersion: Int
    let leader: MemberName?
    /// Whether commits will block after the upgrade until the first replica has been cloned, as they do with
    /// `synchronous_mode_strict`.
    private var commitsWillWaitForReplica = false
    private(set) var clusterReport = UpgradeReport()
    private(set) var memberReports: [(name: MemberName, report: UpgradeReport)] = []

    /// Asks all members concurrently to rehearse the upgrade, and collects their reports.
    init(_ view: ClusterView, _ request: UpgradeRequest, reinitializesManually: Bool, _ session: ControlSession) async {
        let members = view.cluster.outdatedAgentsMessage == nil ? view.cluster.members : []
        let answers = await members.queryAll { await Self.requestRehearsalReport($0, request, session) }
        self.init(
            view, targetMajorVersion: request.version, reinitializesManually: reinitializesManually,
            answers: answers.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
    }

    init(
        _ view: ClusterView, targetMajorVersion: Int, reinitializesManually: Bool = false,
        answers: [(name: MemberName, report: UpgradeReport)]
    ) {
        (self.targetMajorVersion, leader, memberReports) = (targetMajorVersion, view.leaderName, answers)
        checkCluster(view)
        checkNonMemberReplicationClients(view)
        checkReplicas(reinitializesManually: reinitializesManually)
    }

    var isUpgradePossible: Bool {
        clusterReport.isUpgradePossible && memberReports.allSatisfy { $0.report.isUpgradePossible }
    }
    var estimatedDowntime: Duration? { memberReports.first { $0.name == leader }?.report.estimatedDowntime }

    private mutating func checkCluster(_ view: ClusterView) {
        if let obstacle = view.cluster.outdatedAgentsMessage { clusterReport.addFinding(.blocking, obstacle) }
        if leader == nil { clusterReport.addFinding(.blocking, "no member leads: patronictl why tells more") }
        if view.settings.isPaused {
            clusterReport.addFinding(.blocking, "the cluster is in maintenance mode: patronictl resume")
        }
        if view.isCitus {
            clusterReport.addFinding(.blocking, "the groups of a Citus cluster are upgraded by hand, all at once")
        }
        if let remote = view.settings.standbyCluster {
            let place = remote.hosts.map { " of \($0)" } ?? ""
            clusterReport.addFinding(
                .blocking,
                "this is a standby cluster\(place): upgrade that one first, then remove this one and let it copy anew")
        }
        if view.settings.isSynchronous, view.settings.isSynchronousModeStrict, view.cluster.members.count > 1 {
            commitsWillWaitForReplica = true
            clusterReport.addFinding(
                .notice, "synchronous_mode_strict: commits wait until the first replica has been copied")
        }
    }

    private mutating func checkReplicas(reinitializesManually: Bool) {
        if Set(memberReports.compactMap(\.report.oldVersion)).count > 1 {
            clusterReport.addFinding(
                .blocking, "the members are running different major versions. Wait for the last upgrade to finish")
        }
        let space = memberReports.compactMap(\.report.hasSpaceForBothClusters)
        guard !space.isEmpty, !space.contains(true) else { return }
        let fact = "no replica has space for the old and the new cluster, so none would follow the upgraded primary"
        if reinitializesManually {
            clusterReport.addFinding(.notice, "\(fact). Run patronictl reinit on one replica after the upgrade")
        } else {
            clusterReport.addFinding(.blocking, "\(fact). Free space on one replica, or use --manual-reinit")
        }
    }

    /// Warns about replication clients that are not members, such as the leader of a standby cluster. These clients
    /// cannot continue to replicate after the major upgrade.
    private mutating func checkNonMemberReplicationClients(_ view: ClusterView) {
        let names = Set(view.cluster.members.map(\.name.text))
        for (name, report) in memberReports {
            let others = Set(report.replicationClientNames).subtracting(names).sorted()
            if others.isEmpty { continue }
            clusterReport.addFinding(
                .notice,
                "\(others.joined(separator: ", ")) stream\(others.count == 1 ? "s" : "") from \(name) and is no member. "
                    + "A standby cluster has to be upgraded after this one, and copied anew")
        }
    }

    private static func requestRehearsalReport(
        _ member: Member, _ request: UpgradeRequest, _ session: ControlSession
    ) async -> UpgradeReport {
        func obstacle(_ text: String) -> UpgradeReport { UpgradeReport([UpgradeFinding(.blocking, text)]) }
        do throws(HTTPFailure) {
            let answer = try await session.send(
                .post, "upgrade", to: member, body: request.json,
                within: UpgradeRequest.rehearsalTimeout + .seconds(60))
            if answer.status == 501 || answer.status == 404 {
                return obstacle("the agent does not support upgrades. Install this release on the member")
            }
            guard answer.isSuccess, let report = answer.json.flatMap(UpgradeReport.init(json:))
            else {
                return obstacle("the agent returned status \(answer.status): \(answer.text.prefix(200))")
            }
            return report
        } catch { return obstacle("the agent is not responding: \(error)") }
    }

    /// The report as text. Obstacles are marked so that they stand out in a long list.
    var lines: [String] {
        var lines: [String] = []
        for (name, report) in [("cluster", clusterReport)] + memberReports.map({ ($0.name.text, $0.report) }) {
            for finding in report.findings {
                let mark = finding.severity == .blocking ? "NO" : finding.severity.rawValue
                lines.append("\(name)  \(mark.padded(max(6, mark.count))) \(finding.text)")
            }
        }
        if !isUpgradePossible {
            return lines + ["", "The upgrade cannot begin: see the lines marked NO. Nothing has changed."]
        }
        var downtime = estimatedDowntime.map { "\($0.wholeSeconds) s" } ?? "unknown"
        if commitsWillWaitForReplica { downtime += ", plus the time of a full base backup" }
        return lines + [
            "", "The upgrade to PostgreSQL \(targetMajorVersion) can begin. Estimated write downtime: \(downtime).",
        ]
    }
}
