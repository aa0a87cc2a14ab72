// Predicts the effect of losing a Kubernetes node that runs several members.

import PatroniClusterModel
import PatroniSupport

extension LiveCluster {
    /// A copy in which no member fails together with another one.
    package var ignoringSharedNodes: LiveCluster {
        var copy = self
        for index in cluster.members.indices { copy.cluster.members[index].pod?.node = nil }
        return copy
    }

    /// Returns nil unless another member runs on the same node.
    func sharedNode(of name: MemberName) -> SharedNode? {
        guard let member = cluster.member(name), let node = member.pod?.node else { return nil }
        let names = cluster.members.filter { $0.sharesNode(with: member) }.map(\.name)
        return names.count > 1 ? SharedNode(name: node, members: names) : nil
    }

    func forecastLoss(of node: SharedNode, _ event: WhatIf) -> Forecast {
        var forecast = forecastLoss(ofMembers: node.members, event)
        forecast.remarks.insert("The failure includes every member on the node: \(node.description)", at: 0)
        return forecast
    }
}

struct SharedNode {
    var name: String
    var members: [MemberName]

    var description: String { "\(members.map(\.text).joinedAsList("and")) share the Kubernetes node \(name)" }

    /// Returns `problem`, which the failure of this node would cause, with the placement as its cause.
    func explaining(_ problem: FailureReadiness.Problem) -> FailureReadiness.Problem {
        .init(
            cause: problem.cause, text: "\(problem.text) (\(description))",
            advice: "Move a member to another node, or add a member there.")
    }
}
