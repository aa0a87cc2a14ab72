// The kinds of object that the store uses, and their paths in the API (DCS-158).

import PatroniSupport

/// A resource of the API.
enum KubernetesResource: String, Sendable, Hashable {
    case pods
    case configmaps
    case endpoints
    case services
    case leases
    case endpointslices

    /// The API group, as rules of roles name it; empty for the core group.
    var group: String {
        switch self {
        case .pods, .configmaps, .endpoints, .services: ""
        case .leases: "coordination.k8s.io"
        case .endpointslices: "discovery.k8s.io"
        }
    }

    func path(_ namespace: String, _ name: String? = nil) -> String {
        let prefix = group.isEmpty ? "/api/v1" : "/apis/\(group)/v1"
        return "\(prefix)/namespaces/\(namespace)/\(rawValue)" + (name.map { "/\($0)" } ?? "")
    }
}

/// Parts of a query, escaped where needed.
struct KubernetesQuery: Sendable, Hashable {
    private(set) var text = ""

    init(_ parts: (name: String, value: String)...) {
        for part in parts { add(part.name, part.value) }
    }

    mutating func add(_ name: String, _ value: String) {
        text += "\(text.isEmpty ? "?" : "&")\(name)=\(value.urlEscaped(keepingSlashes: false))"
    }
}
