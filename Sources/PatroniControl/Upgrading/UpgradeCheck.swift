// Collects the obstacles and notices for a major upgrade from all members.

import PatroniClusterModel
import PatroniConfiguration
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct UpgradeCheck {
    let version: Int
    let leader: MemberName?
    /// Whether commits will block until a replica has been cloned.
    private var awaitsReplica = false
    private(set) var cluster = UpgradeReport()
    private(set) var members: [(name: MemberName, report: UpgradeReport)] = []

    /// Runs the rehearsal on all members concurrently.
    init(_ view: ClusterView, _ question: UpgradeQuestion, reinitializesManually: Bool, _ session: ControlSession) async
    {
        let members = view.cluster.outdatedAgentsObstacle == nil ? view.cluster.members : []
        let answers = await members.askAll { await Self.ask($0, question, session) }
        self.init(
            view, version: question.version, reinitializesManually: reinitializesManually,
            answers: answers.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
    }

    init(
        _ view: ClusterView, version: Int, reinitializesManually: Bool = false,
        answers: [(name: MemberName, report: UpgradeReport)]
    ) {
        (self.version, leader, members) = (version, view.leaderName, answers)
        lookAtCluster(view)
        lookAtReceivers(view)
        checkReplicas(reinitializesManually: reinitializesManually)
    }

    var isPossible: Bool { cluster.isPossible && members.allSatisfy { $0.report.isPossible } }
    var pause: Duration? { members.first { $0.name == leader }?.report.pause }

    private mutating func lookAtCluster(_ view: ClusterView) {
        if let obstacle = view.cluster.outdatedAgentsObstacle { cluster.note(.obstacle, obstacle) }
        if leader == nil { cluster.note(.obstacle, "no member leads: patronictl why tells more") }
        if view.settings.isPaused { cluster.note(.obstacle, "the cluster is in maintenance mode: patronictl resume") }
        if view.isCitus { cluster.note(.obstacle, "the groups of a Citus cluster are upgraded by hand, all at once") }
        if let remote = view.settings.standbyCluster {
            let place = remote.hosts.map { " of \($0)" } ?? ""
            cluster.note(
                .obstacle,
                "this is a standby cluster\(place): upgrade that one first, then remove this one and let it copy anew")
        }
        if view.settings.isSynchronous, view.settings.isSynchronousModeStrict, view.cluster.members.count > 1 {
            awaitsReplica = true
            cluster.note(.notice, "synchronous_mode_strict: commits wait until the first replica has been copied")
        }
    }

    private mutating func checkReplicas(reinitializesManually: Bool) {
        if Set(members.compactMap(\.report.oldVersion)).count > 1 {
            cluster.note(
                .obstacle, "the members are running different major versions. Wait for the last upgrade to finish")
        }
        let space = members.compactMap(\.report.hasSpaceForBothClusters)
        guard !space.isEmpty, !space.contains(true) else { return }
        let fact = "no replica has space for the old and the new cluster, so none would follow the upgraded primary"
        if reinitializesManually {
            cluster.note(.notice, "\(fact). Run patronictl reinit on one replica after the upgrade")
        } else {
            cluster.note(.obstacle, "\(fact). Free space on one replica, or use --manual-reinit")
        }
    }

    /// Warns about replication clients that are not members, such as the leader of a standby cluster, because they
    /// cannot follow the new version.
    private mutating func lookAtReceivers(_ view: ClusterView) {
        let names = Set(view.cluster.members.map(\.name.text))
        for (name, report) in members {
            let others = Set(report.receivers).subtracting(names).sorted()
            if others.isEmpty { continue }
            cluster.note(
                .notice,
                "\(others.joined(separator: ", ")) stream\(others.count == 1 ? "s" : "") from \(name) and is no member. "
                    + "A standby cluster has to be upgraded after this one, and copied anew")
        }
    }

    private static func ask(
        _ member: Member, _ question: UpgradeQuestion, _ session: ControlSession
    ) async -> UpgradeReport {
        func obstacle(_ text: String) -> UpgradeReport { UpgradeReport([UpgradeFinding(.obstacle, text)]) }
        do throws(HTTPFailure) {
            let answer = try await session.send(
                .post, "upgrade", to: member, body: question.json,
                within: UpgradeQuestion.rehearsalTimeout + .seconds(60))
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
        for (name, report) in [("cluster", cluster)] + members.map({ ($0.name.text, $0.report) }) {
            for finding in report.findings {
                let mark = finding.weight == .obstacle ? "NO" : finding.weight.rawValue
                lines.append("\(name)  \(mark.padded(max(6, mark.count))) \(finding.text)")
            }
        }
        if !isPossible {
            return lines + ["", "The upgrade cannot begin: see the lines marked NO. Nothing has changed."]
        }
        var away = pause.map { "\($0.wholeSeconds) s" } ?? "unknown"
        if awaitsReplica { away += ", plus the time of a full base backup" }
        return lines + ["", "The upgrade to PostgreSQL \(version) can begin. Estimated write downtime: \(away)."]
    }
}
