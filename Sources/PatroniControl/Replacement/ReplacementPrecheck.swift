// Collects the obstacles and notices for a restore or a major upgrade from all members.

import PatroniClusterModel
import PatroniConfiguration
import PatroniDCSCore
import PatroniHTTP
import PatroniPlatform
import PatroniSupport

struct ReplacementPrecheck {
    let view: ClusterView
    let session: ControlSession
    var clusterReport = PrecheckReport()
    var memberReports: [(name: MemberName, report: PrecheckReport)] = []
    private let kind: ClusterOperation.Kind

    /// Checks the conditions that apply to both kinds of plan.
    init(_ kind: ClusterOperation.Kind, _ view: ClusterView, _ dcs: OperationDCS, _ session: ControlSession) async {
        (self.kind, self.view, self.session) = (kind, view, session)
        do { try await dcs.requireAvailability(for: kind) { session.terminal.printLine($0) } } catch {
            clusterReport.findings.append(error)
        }
        if view.leaderName == nil || view.cluster.systemIdentifier == nil {
            let lastResort =
                " If the data is lost on all members, create a new cluster with \"patroni init --restore-from\"."
            clusterReport.addFinding(
                .blocking, "the cluster has no leader",
                hint: "Run \"patronictl why\"." + (kind == .restore ? lastResort : ""))
        }
        if view.settings.isPaused {
            clusterReport.addFinding(
                .blocking, "the cluster is in maintenance mode", hint: "Run \"patronictl resume\".")
        }
        if view.isCitus {
            clusterReport.addFinding(
                .blocking, "Citus clusters are not supported, because all groups must change at the same time")
        }
        if view.settings.isStandbyCluster {
            clusterReport.addFinding(
                .blocking, "cannot \(kind.rawValue) a standby cluster",
                hint: "Run the command on the primary cluster, and then re-create the standby cluster.")
        }
        guard hasPassed, let leader = view.cluster.leaderMember else { return }
        if RotationRecord(dynamicConfiguration: view.cluster.configuration?.values).inProgress != nil {
            clusterReport.addFinding(
                .notice, "a credential rotation has not finished, and the agent's roles keep their current passwords",
                hint: "Repeat or cancel \"patroni rotate\" after the \(kind.rawValue).")
        }
        if commitsWillWaitForReplica {
            clusterReport.addFinding(
                .notice,
                "synchronous_mode_strict is enabled, so commits will block until the first replica has the new data"
            )
        }
        if await session.fetchJSON("why", from: leader, within: .seconds(3))?["backup"]?["running"] == true {
            clusterReport.addFinding(
                .notice, "the \(kind.rawValue) cancels the backup that is running on \(leader.name)")
        }
    }

    var hasPassed: Bool { clusterReport.hasPassed && memberReports.allSatisfy(\.report.hasPassed) }
    var commitsWillWaitForReplica: Bool { view.settings.isSynchronous && view.settings.isSynchronousModeStrict }

    /// Whether the cluster has replicas, but none of them has disk space for both the previous and the new data.
    var lacksSpaceOnAllReplicas: Bool {
        let space = memberReports.compactMap(\.report.hasSpaceForBothClusters)
        return !space.isEmpty && !space.contains(true)
    }

    /// Prints the findings, and fails the command if one of them is an obstacle.
    func printResult(ifPassed conclusion: String) throws(ControlError) {
        clusterReport.printLines(of: "cluster", on: session.terminal)
        for (name, report) in memberReports { report.printLines(of: name.text, on: session.terminal) }
        let refusal = "Not ready to \(kind.rawValue): see the lines marked NO. Nothing was changed."
        session.terminal.printLine("\n" + (hasPassed ? conclusion : refusal))
        if !hasPassed { throw .exitWithoutMessage(1) }
    }
}

extension PrecheckReport {
    /// Prints one line for each finding. Obstacles are marked so that they stand out in a long list.
    func printLines(of name: String, on terminal: any Terminal) {
        for finding in findings {
            let mark = finding.severity == .blocking ? "NO" : finding.severity.rawValue
            terminal.printLine("\(name)  \(mark.padded(6)) \(finding.text)")
        }
    }
}

extension ControlSession {
    /// Sends `POST /restore` or `POST /upgrade` to the members concurrently. A member that returns no report gets a
    /// blocking finding.
    func requestReports(
        about kind: ClusterOperation.Kind, body: JSONObject?, from members: [Member], within timeout: Duration
    ) async -> [(name: MemberName, report: PrecheckReport)] {
        let reports = await members.queryAll { member -> PrecheckReport in
            var failure = PrecheckReport()
            do throws(HTTPFailure) {
                // The request can take minutes, so a short one detects a node that is down.
                _ = try await self.send(.get, "liveness", to: member, within: .seconds(10))
                let response = try await self.send(.post, kind.rawValue, to: member, body: body, within: timeout)
                if response.isSuccess, let report = response.json.flatMap(PrecheckReport.init(json:)) { return report }
                guard response.status == 501 || response.status == 404 else {
                    return PrecheckReport(
                        blockedBy: "the agent returned HTTP status \(response.status): \(response.text.prefix(200))")
                }
                failure.addFinding(
                    .blocking, "the agent does not support \(kind.name)s",
                    hint: "Install this release of patroni-swift on the member, and restart the agent.")
            } catch {
                failure.addFinding(
                    .blocking, "the agent is not responding: \(error)",
                    hint: "Start it, or wait until \"patronictl list\" omits it.")
            }
            return failure
        }
        return reports.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }
}
