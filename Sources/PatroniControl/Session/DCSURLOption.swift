// Parses the `--dcs-url` option (CTL-006 to CTL-008).

import PatroniSupport

enum DCSURLOption {
    private static let defaultPortsByScheme: [(scheme: String, port: Int)] = [
        ("zookeeper", 2181), ("exhibitor", 8181), ("consul", 8500), ("etcd", 2379), ("etcd3", 2379),
    ]

    /// Returns `tree` with its DCS sections replaced by the one in `url`, which has the form
    /// `[scheme://]host[:port][/namespace]`.
    static func apply(_ url: String, to tree: JSONObject) throws(ControlError) -> JSONObject {
        var rest = Substring(url)
        var scheme: String?
        if let mark = url.firstRange(of: "//") {
            let word = url[..<mark.lowerBound].filter { $0 != ":" }
            scheme = word.isEmpty ? nil : word
            rest = url[mark.upperBound...]
        }
        var namespace: Substring = ""
        if let slash = rest.firstIndex(of: "/") {
            namespace = rest[slash...]
            rest = rest[..<slash]
        }
        var host = rest
        var port: Int?
        if let colon = rest.lastIndex(of: ":"), !rest[colon...].contains("]") {
            host = rest[..<colon]
            let digits = rest[rest.index(after: colon)...]
            guard digits.isEmpty || Int(digits) != nil else {
                throw .failed("invalid port in DCS URL \"\(Redaction.redactURL(url))\"")
            }
            port = Int(digits)
        }
        let kind = scheme ?? defaultPortsByScheme.first { $0.port == port }?.scheme ?? "etcd"
        guard let known = defaultPortsByScheme.first(where: { $0.scheme == kind }) else {
            throw .failed("Unknown dcs scheme: \(kind)")
        }
        var result = tree
        for (scheme, _) in defaultPortsByScheme { result[scheme] = nil }
        result["embedded"] = nil
        let (name, number) = (host.isEmpty ? "localhost" : String(host), port ?? known.port)
        let address = JSON.string("\(name):\(number)")
        result[kind] =
            switch kind {
            case "exhibitor": ["hosts": [.string(name)], "port": .int(Int64(number))]
            case "zookeeper": ["hosts": [address]]
            default: ["host": address]
            }
        if namespace.contains(where: { $0 != "/" && $0 != " " }) { result["namespace"] = .string(String(namespace)) }
        return result
    }
}
