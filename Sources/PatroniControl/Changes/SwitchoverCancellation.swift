// The change that `flush switchover` plans: cancelling a scheduled switchover.

import PatroniClusterModel
import PatroniHTTP
import PatroniSupport

/// Any member can cancel a switchover. If none does, the request is removed from the DCS directly.
struct SwitchoverCancellation: ClusterChange {
    let view: ClusterView

    var recipients: [Member] { view.membersWithAPILeaderFirst }

    func firstStep(for member: Member, _ session: ControlSession) -> ChangeStep {
        .send(MemberRequest(method: .delete, endpoint: "switchover"))
    }

    func step(after reply: Reply, _ session: ControlSession) -> ChangeStep {
        guard let result = [200: "Success", 404: "Failed"][reply.status] else {
            return .report("Failed: member=\(reply.member.name), status_code=\(reply.status), (\(reply.text))")
        }
        session.terminal.printLine("\(result): \(reply.text)")
        return .finish
    }

    func handle(_ failure: HTTPFailure, from member: Member, _ session: ControlSession) {
        session.warnAboutUnreachable(member, failure)
    }

    func conclude(_ session: ControlSession) async throws(ControlError) {
        try await session.writeFailoverKey(
            nil, ifVersion: view.cluster.failover?.version, in: view,
            notice: "Could not find any accessible member of cluster \(view.scope)")
    }
}
