// The Kubernetes resources that the DCS client uses, and their API paths (DCS-158).

import PatroniSupport

/// A resource of the API.
enum KubernetesResource: String, Sendable, Hashable {
    case pods
    case configmaps
    case endpoints
    case services
    case leases
    case endpointslices

    /// The API group as written in RBAC rules. It is empty for the core group.
    var apiGroup: String {
        switch self {
        case .pods, .configmaps, .endpoints, .services: ""
        case .leases: "coordination.k8s.io"
        case .endpointslices: "discovery.k8s.io"
        }
    }

    func path(_ namespace: String, _ name: String? = nil) -> String {
        let prefix = apiGroup.isEmpty ? "/api/v1" : "/apis/\(apiGroup)/v1"
        return "\(prefix)/namespaces/\(namespace)/\(rawValue)" + (name.map { "/\($0)" } ?? "")
    }
}

/// A URL query string with escaped values.
struct KubernetesQuery: Sendable, Hashable {
    private(set) var text = ""

    init(_ parts: (name: String, value: String)...) {
        for part in parts { add(part.name, part.value) }
    }

    mutating func add(_ name: String, _ value: String) {
        text += "\(text.isEmpty ? "?" : "&")\(name)=\(value.urlEscaped(keepingSlashes: false))"
    }
}
