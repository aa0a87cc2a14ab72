// What Kubernetes reports about the pod of a member.

import PatroniSupport

/// The DCS client derives this value from the pod, so it also exists for members that run Patroni or an older release.
package struct MemberPod: Sendable, Hashable, Codable {
    package var node: String?
    /// Whether the kubelet of the node is not reporting. Kubernetes evicts the pod after a few minutes in this state.
    package var isNodeUnready: Bool
    /// The termination grace period, if the pod is being deleted.
    package var terminationGrace: Duration?
    /// `spec.terminationGracePeriodSeconds`. A deletion can specify another period.
    package var configuredGrace: Duration?

    private enum CodingKeys: String, CodingKey { case node, isNodeUnready, terminationGrace, configuredGrace }

    /// The field that carries the value from the DCS client to the parser of the member key. It is never stored.
    /// As a part of that key, a change of the pod is reported like any other change in the DCS.
    package static let fieldName = "pod"

    package init(
        node: String?, isNodeUnready: Bool = false, terminationGrace: Duration? = nil, configuredGrace: Duration? = nil
    ) {
        (self.node, self.isNodeUnready, self.terminationGrace) = (node, isNodeUnready, terminationGrace)
        self.configuredGrace = configuredGrace
    }

    init(_ fields: JSONObject) {
        self.init(
            node: fields["node"]?.string, isNodeUnready: fields["node_unready"] == true,
            terminationGrace: fields["grace"]?.int.map { .seconds($0) },
            configuredGrace: fields["configured_grace"]?.int.map { .seconds($0) })
    }

    /// The time between the kubelet's SIGTERM and its SIGKILL. Kubernetes' default is 30 s.
    package var expectedGrace: Duration { terminationGrace ?? configuredGrace ?? .seconds(30) }

    package var json: JSON {
        [
            "node": JSON(node), "node_unready": .bool(isNodeUnready),
            "grace": terminationGrace.map { .int($0.wholeSeconds) } ?? .null,
            "configured_grace": configuredGrace.map { .int($0.wholeSeconds) } ?? .null,
        ]
    }
}

extension Member {
    package var isPodTerminating: Bool { pod?.terminationGrace != nil }
    /// Whether Kubernetes is removing the member's pod, or will do so unless its node recovers.
    package var isPodDisrupted: Bool { isPodTerminating || pod?.isNodeUnready == true }

    /// Whether both members are known to run on the same Kubernetes node.
    package func sharesNode(with other: Member?) -> Bool { pod?.node != nil && pod?.node == other?.pod?.node }
}

extension [Member] {
    /// The member that stops last if all pods are terminating. A StatefulSet that is scaled down and updated at the same
    /// time re-creates only its lowest ordinals.
    package var lastToStop: MemberName? {
        guard allSatisfy(\.isPodTerminating) else { return nil }
        return filter(\.isEligibleForPromotion).map(\.name).min { ($0.text.count, $0) < ($1.text.count, $1) }
    }

    /// Whether the member's pod is terminating, and the cluster has to continue without it.
    package func isLeaving(_ member: Member) -> Bool { member.isPodTerminating && member.name != lastToStop }
}
