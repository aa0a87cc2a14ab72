// Builds the libpq connection strings with which the local server and its tools connect to another server.

import PatroniClusterModel
import PatroniConfiguration

/// The address of another server: a member, or the remote source of a standby cluster, which can have several hosts.
package struct ServerAddress: Sendable, Hashable, CustomStringConvertible {
    package var host: String?
    package var port: String?
    package var database: String?

    package init(_ endpoint: Endpoint) {
        host = endpoint.host
        port = String(endpoint.port)
        database = endpoint.database
    }

    package init(host: String, port: String) {
        self.host = host
        self.port = port
    }

    /// Returns nil if the remote source is only a WAL archive.
    package init?(_ remote: StandbyClusterSource) {
        guard remote.hasRemoteServer else { return nil }
        host = remote.hosts.map(Self.normalizedList)
        port = remote.ports.map(Self.normalizedList)
    }

    /// Removes spaces and brackets from a comma-separated list, because libpq treats them as part of the name.
    private static func normalizedList(_ text: String) -> String {
        text.split(separator: ",").map { item in
            let item = item.trimmed
            return item.hasPrefix("[") && item.hasSuffix("]") ? String(item.dropFirst().dropLast()) : item
        }
        .joined(separator: ",")
    }

    /// This address split into one address per host.
    var individualAddresses: [ServerAddress] {
        guard let hosts = host?.split(separator: ",").map(String.init), hosts.count > 1 else { return [self] }
        let ports = (port ?? "5432").split(separator: ",").map(String.init)
        return hosts.enumerated().map { index, host in
            ServerAddress(host: host, port: ports.count == hosts.count ? ports[index] : ports.first ?? "5432")
        }
    }

    /// Returns the same hosts with `first` moved to the front.
    package func movingToFront(_ first: ServerAddress?) -> ServerAddress {
        let each = individualAddresses
        guard let first, each.count > 1, each[0] != first, each.contains(first) else { return self }
        let sorted = [first] + each.filter { $0 != first }
        var result = self
        result.host = sorted.compactMap(\.host).joined(separator: ",")
        result.port = sorted.compactMap(\.port).joined(separator: ",")
        return result
    }

    package var description: String { "\(host ?? "localhost"):\(port ?? "5432")" }
}

extension ConnectionString {
    /// The PostgreSQL version that introduced each keyword.
    private static let minimumVersionByKeyword = [
        "gssencmode": 120_000, "channel_binding": 130_000, "sslpassword": 130_000, "sslcrldir": 140_000,
        "sslnegotiation": 170_000,
    ]

    /// Creates a connection string for `endpoint` and `user`. The endpoint's database takes precedence over `database`.
    package init(to endpoint: Endpoint, as user: PostgresUser, database: String? = nil) {
        self.init(to: ServerAddress(endpoint), as: user, database: database)
    }

    package init(to address: ServerAddress, as user: PostgresUser, database: String? = nil) {
        self.init(user.connectionOptions)
        self["host"] = address.host
        self["port"] = address.port
        self["dbname"] = address.database ?? database
        self["user"] = user.username.isEmpty ? nil : user.username
        self["password"] = user.password
        // Without `connect_timeout`, the tools wait for an unresponsive host until the kernel's TCP timeout.
        if address.host?.contains(",") == true { setDefault("connect_timeout", "10") }
    }

    /// Sets the keyword unless it already has a value.
    mutating func setDefault(_ keyword: String, _ value: String) {
        if self[keyword] == nil { self[keyword] = value }
    }

    /// Returns the connection string without the keywords that PostgreSQL `version` does not support. The password is
    /// omitted if a passfile is set.
    package func text(version: Int) -> String {
        var known = self
        for (keyword, since) in Self.minimumVersionByKeyword where version < since { known[keyword] = nil }
        if known["passfile"] != nil { known["password"] = nil }
        return known.text
    }

    /// Returns a copy without the password, for use on a command line together with a passfile.
    package func withoutPassword() -> ConnectionString {
        var copy = self
        copy["password"] = nil
        return copy
    }

    /// Parses a `keyword = value` string or a `postgresql://` URI. Returns nil if the text is neither.
    init?(parsing text: String) {
        if text.hasPrefix("postgres://") || text.hasPrefix("postgresql://") {
            guard let values = Self.parse(url: text) else { return nil }
            self.init(values)
        } else {
            self.init(text)
        }
    }

    private static func parse(url text: String) -> [String: String]? {
        guard let scheme = text.firstRange(of: "://") else { return nil }
        var rest = text[scheme.upperBound...]
        var result: [String: String] = [:]
        if let mark = rest.firstIndex(of: "?") {
            for pair in rest[rest.index(after: mark)...].split(separator: "&") {
                let parts = pair.split(separator: "=", maxSplits: 1)
                guard parts.count == 2 else { return nil }
                result[percentDecode(parts[0])] = percentDecode(parts[1])
            }
            rest = rest[..<mark]
        }
        if let slash = rest.firstIndex(of: "/") {
            let name = rest[rest.index(after: slash)...]
            if !name.isEmpty { result["dbname"] = percentDecode(name) }
            rest = rest[..<slash]
        }
        if let at = rest.lastIndex(of: "@") {
            let login = rest[..<at].split(separator: ":", maxSplits: 1)
            if let user = login.first { result["user"] = percentDecode(user) }
            if login.count == 2 { result["password"] = percentDecode(login[1]) }
            rest = rest[rest.index(after: at)...]
        }
        let addresses = rest.split(separator: ",").compactMap {
            Endpoint.splitHostAndPort(String($0), defaultPort: 5432)
        }
        if !addresses.isEmpty {
            result["host"] = addresses.map(\.host).joined(separator: ",")
            result["port"] = addresses.map { String($0.port) }.joined(separator: ",")
        }
        return result
    }

    private static func percentDecode(_ text: Substring) -> String {
        var bytes: [UInt8] = []
        var rest = text.utf8[...]
        while let byte = rest.popFirst() {
            let digits = String(decoding: Array(rest.prefix(2)), as: UTF8.self)
            if byte == UInt8(ascii: "%"), digits.utf8.count == 2, let code = UInt8(digits, radix: 16) {
                bytes.append(code)
                rest = rest.dropFirst(2)
            } else {
                bytes.append(byte)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
