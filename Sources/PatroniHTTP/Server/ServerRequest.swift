// A request as passed to the handler: complete, limited in size, and independent of SwiftNIO types.

/// A request with its whole body.
package struct ServerRequest: Sendable {
    /// The method in uppercase, such as `GET`.
    package var method: String
    /// The path as sent, without the query. It is never decoded, because API-192 matches on the raw path.
    package var path: String
    /// The decoded query parameters in order. Parameters with empty values are omitted, as in Patroni (API-014).
    package var query: [(name: String, value: String)]
    /// The query parameters that have no value, such as `?text`.
    package var valuelessQueryParameters: Set<String>
    package var headers: [(name: String, value: String)]
    package var body: [UInt8]
    /// The client's IP address in text form.
    package var clientAddress: String
    package var isTLS: Bool
    /// Whether the client presented a certificate that is signed by a configured CA.
    package var hasClientCertificate: Bool

    package init(
        method: String, target: String, headers: [(name: String, value: String)] = [], body: [UInt8] = [],
        clientAddress: String = "127.0.0.1", isTLS: Bool = false, hasClientCertificate: Bool = false
    ) {
        self.method = method
        let parts = Self.split(target: target)
        path = parts.path
        query = parts.query
        valuelessQueryParameters = parts.flags
        self.headers = headers
        self.body = body
        self.clientAddress = clientAddress
        self.isTLS = isTLS
        self.hasClientCertificate = hasClientCertificate
    }

    /// Returns the first header with this name, compared case-insensitively.
    package func header(_ name: String) -> String? {
        headers.first { $0.name.utf8.elementsEqual(name.utf8) { $0 | 0x20 == $1 | 0x20 } }?.value
    }

    /// The first value of `name` (API-014).
    package func queryValue(_ name: String) -> String? { query.first { $0.name == name }?.value }

    private typealias Parts = (path: String, query: [(name: String, value: String)], flags: Set<String>)

    private static func split(target: String) -> Parts {
        var rest = Substring(target)
        if let fragment = rest.utf8.firstIndex(of: UInt8(ascii: "#")) { rest = rest[..<fragment] }
        // Accept the absolute form that proxies send.
        if !rest.hasPrefix("/"), let scheme = rest.firstRange(of: "://") {
            rest = rest[scheme.upperBound...].drop { $0 != "/" }
        }
        // Leading slashes collapse into one, as in Patroni.
        if rest.hasPrefix("//") { rest = "/" + rest.drop { $0 == "/" } }
        guard let mark = rest.utf8.firstIndex(of: UInt8(ascii: "?")) else { return (String(rest), [], []) }
        let words = rest[rest.index(after: mark)...].split(separator: "&")
        let pairs = words.compactMap { item in
            let parts = item.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2, !parts[1].isEmpty else { return nil as (name: String, value: String)? }
            return (percentDecoded(parts[0]), percentDecoded(parts[1]))
        }
        return (String(rest[..<mark]), pairs, Set(words.filter { !$0.contains("=") }.map(percentDecoded)))
    }

    private static func percentDecoded(_ text: Substring) -> String {
        var out: [UInt8] = []
        var rest = text.utf8[...]
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "%"), rest.count >= 2,
                let value = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16),
                rest.first != UInt8(ascii: "+")
            {
                out.append(value)
                rest = rest.dropFirst(2)
            } else {
                out.append(byte == UInt8(ascii: "+") ? 0x20 : byte)
            }
        }
        return String(decoding: out, as: UTF8.self)
    }
}
