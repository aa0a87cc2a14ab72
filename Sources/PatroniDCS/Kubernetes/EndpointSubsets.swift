// Computes the address to which the leader Service routes clients. The address is written to the Service's Endpoints
// (DCS-166), or to EndpointSlices if the leader lock is a Lease. Performs no I/O.

import PatroniClusterModel
import PatroniConfiguration
import PatroniSupport

/// The leader's address and ports, as they should appear in the `subsets` of its Kubernetes Endpoints.
struct EndpointSubsets: Sendable {
    var namespace: String
    var podName: String
    var ip: String
    var ports: [KubernetesSettings.Port]
    /// This member's pod, if it is known.
    var pod: KubernetesObject?

    /// Returns the subsets that replace `current`, or nil if `current` is already correct.
    func replacementIfOutdated(_ current: JSON?) -> JSON? {
        if isUpToDate(current) { return nil }
        var address: JSONObject = ["ip": .string(ip)]
        if let pod {
            address["hostname"] = pod.hostname.map(JSON.string)
            address["nodeName"] = pod.nodeName.map(JSON.string)
            address["targetRef"] = targetRef(pod, in: current)
        }
        return [["addresses": [.object(address)], "ports": .array(ports.map { .object(Self.json($0)) })]]
    }

    /// Returns whether `current` has exactly one subset, with only this address and the same ports.
    private func isUpToDate(_ current: JSON?) -> Bool {
        guard let subset = current?.array?.first, current?.array?.count == 1,
            let addresses = subset["addresses"]?.array, addresses.count == 1, addresses[0]["ip"]?.string == ip,
            subset["notReadyAddresses"]?.array?.isEmpty ?? true, let found = subset["ports"]?.array,
            found.count == ports.count
        else { return false }
        return ports.allSatisfy { port in found.contains { Self.isSamePort($0, as: port) } }
    }

    private static func isSamePort(_ found: JSON, as port: KubernetesSettings.Port) -> Bool {
        found["port"]?.int == Int64(port.port) && found["name"]?.string == port.name
            && (found["protocol"]?.string ?? "TCP") == (port.protocolName ?? "TCP")
    }

    /// Returns the `targetRef` for this member's pod. An existing reference to the pod is reused even if its resource
    /// version is old, because Kubernetes does not require the latest version.
    private func targetRef(_ pod: KubernetesObject, in current: JSON?) -> JSON {
        for subset in current?.array ?? [] {
            for address in subset["addresses"]?.array ?? []
            where address["ip"]?.string == ip && address["targetRef"]?["name"]?.string == podName {
                return address["targetRef"] ?? .null
            }
        }
        return [
            "kind": "Pod", "uid": JSON(pod.uid), "namespace": .string(namespace),
            "name": .string(podName), "resourceVersion": .string(pod.version.text),
        ]
    }

    static func json(_ port: KubernetesSettings.Port) -> JSONObject {
        var out: JSONObject = ["port": .int(Int64(port.port))]
        out["name"] = port.name.map(JSON.string)
        out["protocol"] = port.protocolName.map(JSON.string)
        return out
    }
}
