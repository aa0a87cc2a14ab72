// Recognizes the environment variables that Kubernetes sets in a pod for each Service of its namespace.

/// Recognizes the environment variables that Kubernetes generates for a Service. If the Service name begins with
/// `patroni`, they could be mistaken for `PATRONI_*` settings (CFG-531). For a Service named `X`, they are
/// `X_SERVICE_HOST`, `X_SERVICE_PORT`, `X_SERVICE_PORT_<name>`, `X_PORT=tcp://<address>:<port>`, and
/// `X_PORT_<port>_TCP` with its `_PROTO`, `_PORT` and `_ADDR` variants.
enum KubernetesServiceVariable {
    private static let protocols = ["TCP", "UDP", "SCTP"]

    static func matches(name: String, value: String) -> Bool {
        if name.hasSuffix("_SERVICE_HOST") { return true }
        if name.hasSuffix("_PORT"), protocols.contains(where: { value.hasPrefix("\($0.lowercased())://") }) {
            return true
        }
        let words = name.split(separator: "_").map(String.init)
        return words.indices.dropFirst().contains { index in
            guard words[index] == "PORT" else { return false }
            if words[index - 1] == "SERVICE" { return true }
            return index + 2 < words.count && UInt16(words[index + 1]) != nil && protocols.contains(words[index + 2])
        }
    }
}
