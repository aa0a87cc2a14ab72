// A member's REST address taken apart: `http://host:port/patroni`.

/// Scheme, host and port; the caller chooses the path.
package struct MemberURL: Sendable, Hashable {
    package let scheme: String
    package let host: String
    package let port: Int

    /// Nil when the text is no HTTP address.
    package init?(_ text: String) {
        guard let mark = text.firstRange(of: "://") else { return nil }
        scheme = text[..<mark.lowerBound].lowercased()
        guard scheme == "http" || scheme == "https" else { return nil }
        var authority = text[mark.upperBound...].prefix { $0 != "/" && $0 != "?" && $0 != "#" }
        if let at = authority.lastIndex(of: "@") { authority = authority[authority.index(after: at)...] }
        guard let parts = Endpoint.split(String(authority), defaultPort: scheme == "https" ? 443 : 80) else {
            return nil
        }
        (host, port) = parts
    }

    /// Where the member of this address is asked about failsafe mode.
    package static func failsafe(_ address: String) -> String { MemberURL(address)?.url(path: "failsafe") ?? address }

    package func url(path: String) -> String { "\(scheme)://\(Endpoint(host: host, port: port))/\(path)" }
}
