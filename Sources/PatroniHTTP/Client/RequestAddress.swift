// Splits a URL into the server and the request target.

import PatroniClusterModel
import PatroniSupport

/// The scheme, host and port of a server. Requests with the same origin can share a connection.
struct Origin: Hashable, Sendable {
    let isSecure: Bool
    let host: String
    let port: Int
}

struct RequestAddress: Sendable {
    let origin: Origin
    /// The value of the `Host` header.
    let hostHeaderValue: String
    /// The path, including the query.
    let path: String

    /// Fails if the text is not a valid `http` or `https` URL. The user information and the fragment are dropped.
    init?(_ url: String) {
        guard let mark = url.firstRange(of: "://") else { return nil }
        let scheme = url[..<mark.lowerBound].lowercased()
        guard scheme == "http" || scheme == "https" else { return nil }
        let rest = url[mark.upperBound...]
        let place = rest.prefix { !"/?#".contains($0) }
        let server = place.lastIndex(of: "@").map { place[place.index(after: $0)...] } ?? place
        let usual = scheme == "https" ? 443 : 80
        guard let (host, port) = Endpoint.splitHostAndPort(String(server), defaultPort: usual),
            server.utf8.allSatisfy(Self.isPrintable)
        else { return nil }
        origin = Origin(isSecure: scheme == "https", host: host, port: port)
        let name = host.contains(":") ? "[\(host)]" : host
        hostHeaderValue = port == usual ? name : "\(name):\(port)"
        path = Self.path(rest[place.endIndex...].prefix { $0 != "#" })
    }

    /// Percent-encodes unprintable bytes, because a space or a newline would corrupt the request line.
    private static func path(_ text: Substring) -> String {
        let start = text.hasPrefix("/") ? "" : "/"
        if text.utf8.allSatisfy(isPrintable) { return start + text }
        var out = start
        for byte in text.utf8 {
            if isPrintable(byte) {
                out.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                out += "%" + byte.zeroPadded(2, radix: 16, uppercase: true)
            }
        }
        return out
    }

    private static func isPrintable(_ byte: UInt8) -> Bool { byte > 0x20 && byte < 0x7F }
}
