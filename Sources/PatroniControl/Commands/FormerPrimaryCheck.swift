// Checks whether `patronictl resume` could cause split-brain when the leader is missing or unreachable.

import PatroniAssessment
import PatroniClusterModel
import PatroniDiagnostics
import PatroniPlatform
import PatroniPorts

/// Checks whether ending maintenance mode could cause split-brain. Ending it is safe if the former primary's agent
/// responds and reports that PostgreSQL is not running as a primary.
enum FormerPrimaryCheck {
    /// Returns a description of the split-brain risk, or nil if there is none. The risk is that a former primary is
    /// still running and does not detect the end of maintenance mode.
    static func splitBrainRisk(in view: ClusterView, _ session: ControlSession) async -> (
        problem: String, isElectionPostponed: Bool
    )? {
        if view.settings.isStandbyCluster { return nil }
        let reports = await view.cluster.members.queryAll { member in
            await session.fetchJSON("patroni", from: member, within: .seconds(3)).flatMap(
                MemberReport.init(statusPage:))
        }
        // While the replicas stream from a primary without an agent, they elect no leader.
        let replicas = view.cluster.members.filter { $0.role != .primary }.map { reports[$0.name] ?? nil }
        let areAllStreaming = replicas.allSatisfy {
            if case .standby(_, isStreaming: true)? = $0?.server { true } else { false }
        }
        return splitBrainRisk(in: view.cluster, reports: reports.compactMapValues(\.self)).map {
            ($0, !replicas.isEmpty && areAllStreaming)
        }
    }

    static func splitBrainRisk(in cluster: Cluster, reports: [MemberName: MemberReport]) -> String? {
        if let leader = cluster.leaderName { return "the leader \"\(leader)\" did not respond to the request" }
        // Query the agents instead of trusting the DCS, because the role in a member's key stays `primary` after the
        // operator has stopped PostgreSQL.
        let byRole = cluster.members.filter { $0.role == .primary || $0.role == .demoted }.map(\.name)
        let candidates = [cluster.sync.leader ?? cluster.history?.rows.last?.newLeader].compactMap(\.self) + byRole
        if candidates.isEmpty { return "the cluster has no leader, and the former primary could not be identified" }
        for name in candidates {
            guard let report = reports.first(where: { $0.key.matches(name) })?.value else {
                return "the former primary \"\(name)\" is unreachable"
            }
            if case .primary = report.server { return "\"\(name)\" is running as a primary without the leader lock" }
        }
        return nil
    }
}
