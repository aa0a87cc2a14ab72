// Recognizes the environment variables that Kubernetes sets in a pod for each Service of its namespace.

/// For a Service whose name begins with `patroni`, these variables look like settings (CFG-531). With `X` for the Service:
///
///     X_SERVICE_HOST  X_SERVICE_PORT  X_SERVICE_PORT_<name>  X_PORT=tcp://<address>:<port>
///     X_PORT_<port>_TCP  X_PORT_<port>_TCP_PROTO  X_PORT_<port>_TCP_PORT  X_PORT_<port>_TCP_ADDR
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
