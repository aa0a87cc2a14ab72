// Parses a member's REST API address, such as `http://host:port/patroni`.

/// The scheme, host and port of a member's REST API. The caller supplies the path.
package struct MemberURL: Sendable, Hashable {
    package let scheme: String
    package let host: String
    package let port: Int

    /// Returns nil if the text is not an HTTP or HTTPS URL.
    package init?(_ text: String) {
        guard let mark = text.firstRange(of: "://") else { return nil }
        scheme = text[..<mark.lowerBound].lowercased()
        guard scheme == "http" || scheme == "https" else { return nil }
        var authority = text[mark.upperBound...].prefix { $0 != "/" && $0 != "?" && $0 != "#" }
        if let at = authority.lastIndex(of: "@") { authority = authority[authority.index(after: at)...] }
        guard let parts = Endpoint.splitHostAndPort(String(authority), defaultPort: scheme == "https" ? 443 : 80) else {
            return nil
        }
        (host, port) = parts
    }

    /// Returns the URL of the failsafe endpoint for a member's REST API address.
    package static func failsafeURL(_ address: String) -> String {
        MemberURL(address)?.url(path: "failsafe") ?? address
    }

    package func url(path: String) -> String { "\(scheme)://\(Endpoint(host: host, port: port))/\(path)" }
}
