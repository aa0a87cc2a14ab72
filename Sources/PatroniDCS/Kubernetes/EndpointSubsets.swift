// Computes the `subsets` of the Endpoints object that routes clients to the leader (DCS-166). Performs no I/O.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// The desired destination of the leader's Endpoints.
struct EndpointSubsets: Sendable {
    var namespace: String
    var podName: String
    var ip: String
    var ports: [KubernetesSettings.Port]
    /// This member's pod, if it is known.
    var pod: KubernetesObject?

    /// The fields of a subset that affect routing. The API server can reorder the ports and add the default protocol.
    private struct Route: Equatable {
        let readyIPs: [String?]
        let notReadyCount: Int
        let portCount: Int?
        let ports: Set<[JSON?]>

        init(_ subset: JSON) {
            readyIPs = (subset["addresses"]?.array ?? []).map { $0["ip"]?.string }
            notReadyCount = subset["notReadyAddresses"]?.array?.count ?? 0
            portCount = subset["ports"]?.array?.count
            ports = Set((subset["ports"]?.array ?? []).map { [$0["port"], $0["name"], $0["protocol"] ?? "TCP"] })
        }
    }

    /// Returns the subsets to write, or nil if `current` already routes clients to this pod only.
    func replacementIfOutdated(_ current: JSON?) -> JSON? {
        let portList = ports.map { port in
            Self.object(["port": .int(Int64(port.port)), "name": JSON(port.name), "protocol": JSON(port.protocolName)])
        }
        let desired: JSON = ["addresses": [address], "ports": .array(portList)]
        return current?.array?.map(Route.init) == [Route(desired)] ? nil : .array([desired])
    }

    private var address: JSON {
        guard let pod else { return ["ip": .string(ip)] }
        let reference: JSON = [
            "kind": "Pod", "uid": JSON(pod.uid), "namespace": .string(namespace), "name": .string(podName),
            "resourceVersion": .string(pod.version.text),
        ]
        return Self.object([
            "ip": .string(ip), "hostname": JSON(pod.hostname), "nodeName": JSON(pod.nodeName),
            "targetRef": reference,
        ])
    }

    /// Returns an object of the fields that are not null.
    private static func object(_ fields: KeyValuePairs<String, JSON>) -> JSON {
        .object(JSONObject(fields.filter { !$0.value.isNull }.map { ($0.key, $0.value) }))
    }
}
