// Where a request goes: the server, and what its first line asks for.

import PatroniClusterModel
import PatroniSupport

/// Requests to the same server can share a connection.
struct Origin: Hashable, Sendable {
    let isSecure: Bool
    let host: String
    let port: Int
}

struct RequestAddress: Sendable {
    let origin: Origin
    /// As the `Host` header has it.
    let authority: String
    /// With its query.
    let path: String

    /// Nil when the text is no address of `http` or `https`. User and password in it are left out; a fragment never leaves the
    /// client.
    init?(_ url: String) {
        guard let mark = url.firstRange(of: "://") else { return nil }
        let scheme = url[..<mark.lowerBound].lowercased()
        guard scheme == "http" || scheme == "https" else { return nil }
        let rest = url[mark.upperBound...]
        let place = rest.prefix { !"/?#".contains($0) }
        let server = place.lastIndex(of: "@").map { place[place.index(after: $0)...] } ?? place
        let usual = scheme == "https" ? 443 : 80
        guard let (host, port) = Endpoint.split(String(server), defaultPort: usual),
            server.utf8.allSatisfy(Self.isPrintable)
        else { return nil }
        origin = Origin(isSecure: scheme == "https", host: host, port: port)
        let name = host.contains(":") ? "[\(host)]" : host
        authority = port == usual ? name : "\(name):\(port)"
        path = Self.path(rest[place.endIndex...].prefix { $0 != "#" })
    }

    /// A space or a line break in a path would end the request's first line.
    private static func path(_ text: Substring) -> String {
        let start = text.hasPrefix("/") ? "" : "/"
        if text.utf8.allSatisfy(isPrintable) { return start + text }
        var out = start
        for byte in text.utf8 {
            if isPrintable(byte) {
                out.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                out += "%" + byte.padded(2, radix: 16, uppercase: true)
            }
        }
        return out
    }

    private static func isPrintable(_ byte: UInt8) -> Bool { byte > 0x20 && byte < 0x7F }
}
