// The change that `demote-cluster` and `promote-cluster` plan: setting or removing `standby_cluster` (CTL-075).

import PatroniClusterModel
import PatroniHTTP
import PatroniSupport

struct ClusterRoleChange: ClusterChange {
    let view: ClusterView
    /// The new `standby_cluster` section of the dynamic configuration, which is null for a promotion.
    let section: JSON

    private var isDemotion: Bool { !section.isNull }
    private var leaderRole: MemberRole { isDemotion ? .standbyLeader : .primary }
    private var verb: String { isDemotion ? "demote" : "promote" }
    var recipients: [Member] { view.cluster.leaderMember.map { [$0] } ?? [] }

    init(of clusterName: String?, section: JSON, _ dialogue: Dialogue) async throws(ControlError) {
        let session = dialogue.session
        view = try await session.readCluster(scope: session.resolveScope(clusterName), group: nil)
        self.section = section
        let noun = isDemotion ? "demotion" : "promotion"
        if view.leaderName == nil { throw .failed("Cluster has no leader, \(noun) is not possible") }
        if view.cluster.leaderMember?.role == leaderRole { throw .failed("Cluster is already in the required state") }
        session.terminal.printLine("Current cluster topology")
        session.showMembers(view)
        try await dialogue.confirm(
            "Are you sure you want to \(verb) \(view.scope) cluster?", else: "Aborted cluster \(noun)")
    }

    func firstStep(for member: Member, _ session: ControlSession) -> ChangeStep {
        .send(MemberRequest(method: .patch, endpoint: "config", body: ["standby_cluster": section]))
    }

    func step(after reply: Reply, _ session: ControlSession) async throws(ControlError) -> ChangeStep {
        guard reply.status == 200 else { throw error(because: "/config PATCH \(reply.details)") }
        let last = try await session.poll(view) { cluster in
            let progress = progress(of: cluster)
            session.printTimestamped(progress ?? "cluster is successfully \(verb)d", digits: 0)
            return progress == nil
        }
        session.showMembers(last)
        return .finish
    }

    func handle(_ failure: HTTPFailure, from member: Member, _ session: ControlSession) throws(ControlError) {
        throw error(because: "\(failure)")
    }

    func conclude(_ session: ControlSession) throws(ControlError) {
        throw error(because: "the leader's REST API address is not in the DCS")
    }

    private func error(because reason: String) -> ControlError {
        .failed("Failed to \(verb) \(view.scope) cluster: \(reason)")
    }

    /// Describes the state of an incomplete change, and returns nil for a complete one. A demotion stops the former
    /// leader's PostgreSQL, so it is complete only when that member is running again.
    private func progress(of cluster: Cluster) -> String? {
        let (leader, former) = (cluster.leaderMember, cluster.member(view.leaderName))
        if leader?.role == leaderRole, leader?.state == .running, !isDemotion || former?.state == .running {
            return nil
        }
        var fields = [
            "cluster is unlocked: \(cluster.isLeaderLockFree ? "True" : "False")",
            "leader role: \(leader?.role?.rawValue ?? "None")", "leader state: \(leader?.state?.rawValue ?? "None")",
        ]
        if isDemotion, let leader, leader.name != view.leaderName, let state = former?.state {
            fields.append("previous leader state: '\(state.rawValue)'")
        }
        return fields.joined(separator: ", ")
    }
}
